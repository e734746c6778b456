package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
)

// own serves a tenant while this node owns its chain. Holdfast calls it; see agent.Config.
func (s *service) own(ctx context.Context, o holder.Ownership) error {
	t, err := s.load(ctx, o)
	if err != nil {
		return fmt.Errorf("open the database: %w", err)
	}
	defer t.close()
	serving, stop := context.WithCancel(context.WithValue(ctx, tenantKey{}, t))
	drained := make(chan struct{})
	go func() { // saves must go on meanwhile, because open requests may wait for one
		defer close(drained)
		_ = s.gate.Serve(serving, o) // the loop below looks at ctx itself
	}()
	defer func() {
		stop()
		<-drained
	}()
	yield := drained
	for {
		select {
		case <-ctx.Done(): // another node may own it already, and has read what was saved
			return ctx.Err()
		case <-yield:
			yield = nil
		case <-t.wake:
		}
		last, ok := t.unsaved()
		if ok {
			err := s.upload(ctx, t)
			t.hasSaved(last, err)
			if problem, refused := errors.AsType[*api.Problem](err); refused && problem.Code == api.StaleToken {
				return err
			}
			if err != nil {
				log.Printf("cannot save %s yet: %v", t.chain, err)
				continue
			}
		}
		if yield == nil {
			return nil
		}
	}
}

// tenantKey is the context key under which a request finds its tenant.
type tenantKey struct{}

// load opens what the last owner has saved.
func (s *service) load(ctx context.Context, o holder.Ownership) (*tenant, error) {
	t := &tenant{
		chain: o.Chain, token: o.Token, path: filepath.Join(s.dir, fmt.Sprintf("%s.%d", o.Chain, o.Token)),
		wake: make(chan struct{}, 1), news: make(chan struct{}),
		owned: func() bool { return ctx.Err() == nil },
	}
	// This node knows the state in which it became the owner. Since then, nobody else can save.
	if chain := s.node.Node().View().Chain(o.Chain); chain != nil && chain.Content != nil {
		if err := s.download(ctx, o, t.path); err != nil {
			return nil, err
		}
	}
	var err error
	if t.db, err = openDatabase(t.path); err != nil {
		return nil, err
	}
	return t, nil
}

// download writes the content of a chain to a file.
func (s *service) download(ctx context.Context, o holder.Ownership, path string) error {
	content, err := s.client.Content(ctx, string(o.Chain), client.After(o.Token, 0)) // never an older state
	if err != nil {
		return err
	}
	defer content.Close()
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(f, sum), content); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != content.SHA256 {
		return fmt.Errorf("the content has the SHA-256 %s, not %s", got, content.SHA256)
	}
	return f.Close()
}

// upload makes a copy of the database the content of its chain. Requests go on meanwhile. Holdfast
// refuses it if another node owns the chain by now.
func (s *service) upload(ctx context.Context, t *tenant) error {
	path := t.path + ".copy"
	defer os.Remove(path)
	if err := t.db.copyTo(ctx, path); err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil {
		_, err = s.client.PutContent(ctx, string(t.chain), f, info.Size(), client.AsOwner(t.token))
	}
	return err
}
