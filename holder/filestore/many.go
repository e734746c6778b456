package filestore

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"github.com/holdfast-cluster/holdfast/holder/filestore/internal/kvfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// manyPath is where [Client.StoreMany] sends its request. That and the answer are CBOR.
const manyPath = "/pull/v1/contents"

// manyBytesMax limits the request and the answer.
const manyBytesMax = 16 << 20

// Small is an upload of at most [SmallBytes], with its content.
type Small struct {
	Upload
	Bytes []byte
}

// Receipt is what has become of a [Small].
type Receipt struct {
	Stored
	Refusal string // why it was not stored; "" = it was
}

// ReceiveMany is [Store.Receive] for small contents whose hashes are known. Those that are new to the store share
// one transaction, and cannot be abandoned.
func (s *Store) ReceiveMany(ctx context.Context, all []Small) []Receipt {
	receipts := make([]Receipt, len(all))
	together := s.receiveTogether(ctx, all)
	for i, one := range all {
		stored, ok := together[i]
		err := ctx.Err()
		if !ok && err == nil {
			stored, err = s.Receive(ctx, one.Upload, bytes.NewReader(one.Bytes))
		}
		if receipts[i].Stored = stored; !ok && err != nil {
			receipts[i].Refusal = err.Error()
		}
	}
	return receipts
}

// acceptTries is how often the first of many uploads asks whether this node holds its chain. Each waits a moment
// for the node's state.
const acceptTries = 20

// receiveTogether stores the contents with which nothing is wrong or unusual, and returns them by their index.
// Receive knows what to do with the others, and what to say after an error.
func (s *Store) receiveTogether(ctx context.Context, all []Small) map[int]Stored {
	if !s.cfg.ShareSmall() || s.refresh(ctx) != nil {
		return nil
	}
	accepted, tries, size := map[int]Stored{}, acceptTries, int64(0)
	var chains []placement.ChainID
	for i := 0; i < len(all) && ctx.Err() == nil; i++ {
		one := all[i]
		incarnation, err := s.checkUpload(one.Upload)
		for ; errors.Is(err, ErrNotHolder) && tries > 0; tries-- {
			incarnation, err = s.checkUpload(one.Upload)
		}
		if err == nil && one.Size <= SmallBytes && one.Size == int64(len(one.Bytes)) && s.hashOf(one.Bytes) == one.SHA256 {
			accepted[i] = Stored{Incarnation: incarnation, Epoch: one.Epoch, SHA256: one.SHA256, Size: one.Size}
			chains = append(chains, one.Chain)
			size += one.Size
		}
	}
	claim, err := s.claimSpace(size)
	if err != nil {
		return nil
	}
	defer claim.release()
	release, err := s.acquireMany(ctx, chains)
	if err != nil {
		return nil
	}
	defer release()
	maps.DeleteFunc(accepted, func(i int, _ Stored) bool { return len(s.of(all[i].Chain)) > 0 })
	if len(accepted) == 0 || s.commitTogether(all, slices.Sorted(maps.Keys(accepted))) != nil {
		return nil
	}
	return accepted
}

func (s *Store) hashOf(content []byte) string {
	sum := s.NewHash()
	sum.Write(content)
	return hex.EncodeToString(sum.Sum(nil))
}

// commitTogether stores some of the contents in one transaction. The caller holds their chains' semaphores.
func (s *Store) commitTogether(all []Small, which []int) error {
	var records []record
	var changes []kvfile.Change
	for _, i := range which {
		u := all[i]
		r := record{Chain: u.Chain, Epoch: u.Epoch, SHA256: u.SHA256, Size: u.Size, Staged: true, Base: u.Base, small: true}
		encoded, err := r.encode()
		if err == nil {
			err = s.unmarkForeign(r)
		}
		if err != nil {
			return err
		}
		records = append(records, r)
		changes = append(changes, smallChanges(r, encoded, &draft{bytes: u.Bytes})...)
	}
	if err := s.small.Write(changes...); err != nil {
		return err
	}
	for _, r := range records {
		s.set(r)
	}
	return nil
}

func (s *Store) serveMany(w http.ResponseWriter, r *http.Request) {
	var all []Small
	body := deadlineReader{r.Body, http.NewResponseController(w), s.cfg.StallAfter}
	if err := cbor.NewDecoder(io.LimitReader(body, manyBytesMax)).Decode(&all); err != nil {
		writeJSON(w, http.StatusBadRequest, problem{placement.Invalid, "read the contents: " + err.Error()})
		return
	}
	w.Header().Set("Content-Type", "application/cbor")
	_ = cbor.NewEncoder(w).Encode(s.ReceiveMany(r.Context(), all)) // fails only if the client is gone
}

// StoreMany calls [Store.ReceiveMany] on the node at address, which is named as for [Client.Store].
func (c Client) StoreMany(ctx context.Context, address string, all []Small) ([]Receipt, error) {
	body, err := cbor.Marshal(all)
	if err != nil {
		return nil, err
	}
	to := url.URL{Scheme: "http", Host: address, Path: manyPath}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, responseError(resp)
	}
	var receipts []Receipt
	answer, err := io.ReadAll(io.LimitReader(resp.Body, manyBytesMax))
	if err == nil {
		err = cbor.Unmarshal(answer, &receipts)
	}
	if err != nil {
		return nil, fmt.Errorf("read the response of %s: %w", address, err)
	}
	if len(receipts) != len(all) {
		return nil, fmt.Errorf("%s has answered for %d of %d contents", address, len(receipts), len(all))
	}
	return receipts, nil
}
