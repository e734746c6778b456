package main

import (
	"errors"
	"io"
	"net/http"

	"github.com/holdfast-cluster/holdfast/route"
	"github.com/holdfast-cluster/holdfast/shard"
)

const valueBytesMax = 1 << 20

// slots divides the keys among the shards kv-0 to kv-3. Their number must never change.
var slots = route.Slots("kv", 4)

func shardOf(r *http.Request) string { return slots.Chain(r.PathValue("key")) }

// The handlers run only on the primary of the key's shard. They answer after [shard.Use] has returned, and so after a
// replica has the value.
func get(w http.ResponseWriter, r *http.Request) {
	var value []byte
	err := use(r, (*file).read, func(s *store) (err error) {
		value, err = s.get(r.PathValue("key"))
		return err
	})
	answer(w, value, err)
}

func put(w http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, valueBytesMax))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	err = use(r, (*file).write, func(s *store) error { return s.put(r.PathValue("key"), value) })
	answer(w, nil, err)
}

func (s *service) delete(w http.ResponseWriter, r *http.Request) {
	if s.format < formatFiles {
		http.Error(w, "to delete keys, start all nodes with -format 2", http.StatusMethodNotAllowed)
		return
	}
	err := use(r, (*file).write, func(s *store) error { return s.delete(r.PathValue("key")) })
	answer(w, nil, err)
}

// use calls do with the store of the request's shard. access is [file.read] or [file.write].
func use(r *http.Request, access func(*file, func(*store) error) error, do func(*store) error) error {
	return shard.Use(r.Context(), func(f *file) error { return access(f, do) })
}

func answer(w http.ResponseWriter, value []byte, err error) {
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(value) // the client may be gone
	case errors.Is(err, errNotFound):
		http.Error(w, err.Error(), http.StatusNotFound)
	case errors.Is(err, shard.ErrUnconfirmed):
		http.Error(w, err.Error(), http.StatusBadGateway)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
