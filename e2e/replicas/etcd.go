package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
)

const (
	etcdPort     = 2379
	etcdPeerPort = 2380
)

// etcd has a server on each of some machines.
type etcd struct {
	members []*machine
	first   atomic.Int32 // the server that is asked first
}

func (e *etcd) boot(m *machine) error {
	program, err := exec.LookPath("etcd")
	if err != nil {
		return fmt.Errorf(`%w: run "apt install etcd-server"`, err)
	}
	var peers []string
	for _, member := range e.members {
		peers = append(peers, member.name+"=http://"+member.address(etcdPeerPort))
	}
	peer, client := "http://"+m.address(etcdPeerPort), "http://"+m.address(etcdPort)
	_, err = m.spawn("etcd", program, "--name", m.name, "--data-dir", filepath.Join(m.dir, "etcd"),
		"--initial-cluster", strings.Join(peers, ","), "--auto-compaction-retention", "1m",
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
		"--listen-client-urls", client, "--advertise-client-urls", client)
	return err
}

// list returns the values of all keys with a prefix, by the rest of the key. After a failure, the next call
// asks another server.
func (e *etcd) list(ctx context.Context, prefix string) (map[string][]byte, error) {
	limited, cancel := context.WithTimeout(ctx, askTimeout/2)
	defer cancel()
	i := e.first.Load()
	request := map[string][]byte{"key": []byte(prefix), "range_end": []byte(prefix + "\xff")}
	var answer struct{ Kvs []struct{ Key, Value []byte } }
	if err := call(limited, e.members[i].address(etcdPort)+"/v3/kv/range", request, &answer); err != nil {
		if ctx.Err() == nil {
			e.first.Store((i + 1) % int32(len(e.members)))
		}
		return nil, err
	}
	values := map[string][]byte{}
	for _, kv := range answer.Kvs {
		values[strings.TrimPrefix(string(kv.Key), prefix)] = kv.Value
	}
	return values, nil
}

func (e *etcd) leader(ctx context.Context) (leader *machine, err error) {
	err = await(ctx, func() error {
		for _, m := range e.members {
			var status struct {
				Leader string
				Header struct {
					Member string `json:"member_id"`
				}
			}
			err := call(ctx, m.address(etcdPort)+"/v3/maintenance/status", struct{}{}, &status)
			if err == nil && status.Leader == status.Header.Member {
				leader = m
				return nil
			}
		}
		return errors.New("etcd has no leader")
	})
	return leader, err
}

// call posts a request as JSON to HOST:PORT/PATH, or gets that if request is nil. answer may be nil.
func call(ctx context.Context, target string, request, answer any) error {
	method, body := http.MethodGet, []byte(nil)
	if request != nil {
		method = http.MethodPost
		body, _ = json.Marshal(request) // it has only strings and bytes
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+target, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err == nil && response.StatusCode != http.StatusOK:
		return fmt.Errorf("%s: %s: %s", target, response.Status, text)
	case err != nil || answer == nil:
		return err
	}
	return json.Unmarshal(text, answer)
}
