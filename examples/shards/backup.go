package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
)

// entry is a line of a saved file. It has no position, because tokens mean nothing in another cluster.
type entry struct{ Key, Value []byte }

// pageBytes ends a page of entries, because a hand-over waits for open requests.
const pageBytes = 1 << 20

func shardInPath(r *http.Request) string { return r.PathValue("shard") }

// list answers with the entries of a shard that follow the key in ?after=. An empty page is the last.
func (s *service) list(w http.ResponseWriter, r *http.Request) {
	_, sent, _ := r.BasicAuth()
	matches := func(secret string) bool { return subtle.ConstantTimeCompare([]byte(sent), []byte(secret)) == 1 }
	if len(s.secrets) > 0 && !slices.ContainsFunc(s.secrets, matches) {
		http.Error(w, "wrong secret: set SHARDS_SECRETS", http.StatusForbidden)
		return
	}
	var page []entry
	err := use(r, (*file).read, func(s *store) error {
		return s.db.View(func(tx *bbolt.Tx) error {
			values := tx.Bucket(valuesBucket).Cursor()
			key, stored := values.Seek([]byte(r.FormValue("after") + "\x00"))
			for size := 0; key != nil && size < pageBytes; key, stored = values.Next() {
				page = append(page, entry{bytes.Clone(key), bytes.Clone(stored[numberBytes:])})
				size += len(key) + len(stored)
			}
			return nil
		})
	})
	body, _ := json.Marshal(page) // bytes always have an encoding
	answer(w, body, err)
}

// remote is a client of the running service.
type remote struct {
	url       string
	secrets   []string
	transport http.RoundTripper // nil = the default
}

// save writes all entries to a file. The checksum of gzip lets load notice if the file is damaged.
func (c remote) save(ctx context.Context, path string) error {
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(c.writeEntries(ctx, w)) }()
	return writeFile(path, r)
}

func (c remote) writeEntries(ctx context.Context, w io.Writer) error {
	zipped := gzip.NewWriter(w)
	out := json.NewEncoder(zipped)
	for _, shard := range slots.Chains() {
		for after := ""; ; {
			body, err := c.ask(ctx, http.MethodGet, "/shards/"+shard+"?after="+url.QueryEscape(after), nil)
			if err != nil {
				return err
			}
			var page []entry
			if err := json.Unmarshal(body, &page); err != nil {
				return err
			}
			if len(page) == 0 {
				break
			}
			for _, e := range page {
				if err := out.Encode(e); err != nil {
					return err
				}
				after = string(e.Key)
			}
		}
	}
	return zipped.Close()
}

// load writes the entries of a saved file as any client would, unless the file is damaged. It can be repeated.
func (c remote) load(ctx context.Context, path string) error {
	if err := readEntries(path, func(entry) error { return ctx.Err() }); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return readEntries(path, func(e entry) error {
		key := strings.ReplaceAll(url.PathEscape(string(e.Key)), ".", "%2E") // ".." is a key, too
		_, err := c.ask(ctx, http.MethodPut, "/keys/"+key, e.Value)
		return err
	})
}

func readEntries(path string, visit func(entry) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for in := json.NewDecoder(unzipped); ; {
		var e entry
		switch err := in.Decode(&e); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		if err := visit(e); err != nil {
			return err
		}
	}
}

// ask returns the answer to a request. It waits up to a minute for the shard to have a primary.
func (c remote) ask(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		req, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		if len(c.secrets) > 0 {
			req.SetBasicAuth("", c.secrets[0])
		}
		resp, err := (&http.Client{Transport: c.transport}).Do(req)
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			return text, err
		}
		if resp.StatusCode < http.StatusInternalServerError || !sleep(ctx, time.Second) {
			return nil, fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(text))
		}
	}
}
