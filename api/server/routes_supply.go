package server

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Supplier is a [Content] that stores many small contents at once.
type Supplier interface {
	// Supply sends the contents to their chains' holders, and says in each which have it on disk. It commits
	// nothing. It returns what it has achieved when ctx ends.
	Supply(ctx context.Context, all []*Supply)
}

// Supply is the content that a chain names, but of which it has no live copy.
type Supply struct {
	Chain   placement.ChainID
	Content placement.Content
	Bytes   []byte

	Holders []fsm.StoredCopy
	Refusal string // why one of the others has not stored it; may be ""

	result *api.BatchResult
}

func (s *Server) addSupplyRoute() {
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains:supply", id: "supply-contents",
		summary: "Store many small contents that their chains have lost", kind: write, bodyMax: api.BatchBodyBytesMax,
		doc: routeDoc{
			upload: true,
			text: fmt.Sprintf("The body is a tar archive of up to %d files with up to %d bytes each, named as their chains. ",
				api.SupplyContentsMax, api.SupplyBytesMax) +
				"Only the bytes that a chain names already are stored, so no content changes, and a retry does no harm. " +
				"The answer has a result for each file.",
		},
	}, s.supplyContents)
}

// supplyContents does for many chains at once what a PUT does for one: they share the entries of the log, the
// requests to the holders and their syncs (docs/internals/rules.md#s3).
func (s *Server) supplyContents(ctx context.Context, _ *WriteParams) (*api.BatchResults, error) {
	x := exchangeOf(ctx)
	supplier, ok := s.cfg.Content.(Supplier)
	if !ok {
		return nil, s.withoutStore("stores")
	}
	reason, err := x.reasonOf("")
	if err != nil {
		return nil, err
	}
	all, err := readSupplies(x.body)
	if err != nil {
		return nil, err
	}
	v, err := (&committer{s: s, x: x}).Current(ctx)
	if err == nil {
		err = s.requireLevel(feature.SmallCopies, "supplying contents")
	}
	if err != nil {
		return nil, err
	}
	out := &api.BatchResults{Results: make([]api.BatchResult, len(all))}
	var lacking []*Supply
	for i, one := range all {
		one.result = &out.Results[i]
		one.result.ID = string(one.Chain)
		if one.isLacking(v) {
			lacking = append(lacking, one)
		}
	}
	self := fsm.NodeActor(s.cfg.Leadership.Status().Node)
	lacking, err = s.proposeEach(ctx, lacking, func(one *Supply) fsm.Op {
		return fsm.Op{Actor: self, Reason: "new content arrives", Body: &fsm.AwaitContent{Chain: one.Chain}}
	})
	if err != nil {
		return nil, err
	}
	storing, cancel := context.WithTimeout(ctx, x.timeout/3) // a forwarding node waits for half
	defer cancel()
	supplier.Supply(storing, lacking)
	_, err = s.proposeEach(ctx, lacking, func(one *Supply) fsm.Op {
		return fsm.Op{Actor: actor(ctx), Reason: reason, Body: &fsm.CommitContent{
			Chain: one.Chain, Base: one.Content.Version, SHA256: one.Content.SHA256, Size: one.Content.Size,
			Holders: one.Holders, Lineage: v.Lineage,
		}}
	})
	s.stamp(x, s.cfg.State.View())
	return out, err
}

// readSupplies returns the files of an archive.
func readSupplies(body []byte) (all []*Supply, err error) {
	archive, seen := tar.NewReader(bytes.NewReader(body)), map[placement.ChainID]bool{}
	for {
		file, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && len(all) > 0:
			return all, nil
		case errors.Is(err, io.EOF):
			return nil, api.InvalidField("body", "body: a tar archive with at least one file is required")
		case err != nil:
			return nil, api.InvalidField("body", "body: not a whole, uncompressed tar archive: %v", err)
		case file.Typeflag == tar.TypeDir, file.Typeflag == tar.TypeXGlobalHeader:
			continue
		case file.Typeflag == tar.TypeLink:
			return nil, api.InvalidField("body", "body: %.200q is a hard link: use tar --hard-dereference", file.Name)
		case file.Typeflag != tar.TypeReg:
			return nil, api.InvalidField("body", "body: %.200q is not a regular file", file.Name)
		case len(all) == api.SupplyContentsMax:
			return nil, api.NewProblem(api.TooLarge, "the archive has more than %d files", api.SupplyContentsMax)
		case file.Size > api.SupplyBytesMax:
			return nil, api.NewProblem(api.TooLarge, "%.200q has %d bytes: send a content of more than %d with a PUT",
				file.Name, file.Size, api.SupplyBytesMax)
		}
		one := &Supply{Bytes: make([]byte, file.Size)}
		if one.Chain, err = chainID("body", strings.TrimPrefix(file.Name, "./")); err != nil {
			return nil, err
		}
		if _, err := io.ReadFull(archive, one.Bytes); err != nil {
			return nil, api.InvalidField("body", "body: the archive ends within %s", one.Chain)
		}
		if seen[one.Chain] {
			return nil, api.InvalidField("body", "body: the archive has %s twice", one.Chain)
		}
		seen[one.Chain] = true
		all = append(all, one)
	}
}

// isLacking reports whether the chain needs these bytes. It sets the content, or the result if they are wrong.
func (s *Supply) isLacking(v *fsm.View) bool {
	c, sum := v.Chain(s.Chain), sha256.Sum256(s.Bytes)
	switch {
	case c == nil:
		s.refuse(placement.UnknownChain, detailOf(unknownChain(s.Chain)))
	case !c.MayHaveContent().OK():
		s.refuse(c.MayHaveContent().Code, c.MayHaveContent().Detail)
	case c.SHA256() != hex.EncodeToString(sum[:]):
		s.refuse(placement.StaleContent, "these bytes are not the content that the chain names: replace that with a PUT")
	default:
		s.Content = *c.Content
		s.Refusal = v.Guarded().Detail
		if v.Freeze != nil && v.FeatureLevel < feature.Steady {
			s.Refusal = "the cluster is frozen, so chains get no holders"
		}
		return v.LiveCount(c) == 0
	}
	return false
}

func (s *Supply) refuse(code placement.Code, detail string) {
	if code == placement.TooFewHolders {
		why := cmp.Or(s.Refusal, "a PUT waits longer for holders, and says why the chain has too few")
		detail = fmt.Sprintf("too few disks (%d) have stored the content: %s", len(s.Holders), why)
	}
	s.result.Code = api.NullString(code)
	s.result.Detail = api.NullString(clipped(detail, itemDetailMax))
}

// proposeEach commits an operation for each supply, all in one entry, and returns those that were accepted.
func (s *Server) proposeEach(ctx context.Context, all []*Supply, opOf func(*Supply) fsm.Op) ([]*Supply, error) {
	if len(all) == 0 {
		return nil, nil
	}
	ops := make([]fsm.Op, len(all))
	for i, one := range all {
		ops[i] = opOf(one)
	}
	results, err := s.cfg.Writer.Propose(ctx, ops...)
	if err != nil {
		return nil, err
	}
	var accepted []*Supply
	for i, r := range results {
		if r.OK() {
			accepted = append(accepted, all[i])
		} else {
			all[i].refuse(r.Code, r.Detail)
		}
	}
	return accepted, nil
}
