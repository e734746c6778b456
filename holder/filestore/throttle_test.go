package filestore

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// While other transfers have all turns, large uploads and pulls wait. Small ones do not.
func TestLargeTransfersTakeTurns(t *testing.T) {
	large, version := content(1, 2*syncBytesMin)
	for _, step := range []string{"hash", "write", "sync"} {
		synctest.Test(t, func(t *testing.T) {
			s := openStore(t, t.TempDir(), Config{Fetch: &sources{bytes: map[placement.NodeID][]byte{"n2": large}}})
			taken := map[string]turns{"hash": s.throttle.hashes, "write": s.throttle.writes, "sync": s.throttle.syncs}[step][0]
			for range cap(taken) {
				taken <- struct{}{}
			}
			ended := make(chan error, 2)
			go func() { ended <- s.Pull(t.Context(), assignment("pulled", 1, version, "n2")) }()
			go func() {
				_, err := s.Receive(t.Context(), Upload{Chain: "put", Epoch: 1, Size: version.Size}, bytes.NewReader(large))
				ended <- err
			}()
			synctest.Wait()
			if len(ended) > 0 {
				t.Errorf("%d large transfers did not wait to %s", len(ended), step)
			}
			receive(t, s, Upload{Chain: "small", Epoch: 1}, large[:4096])
			<-time.After(2 * s.cfg.StallAfter) // the source is not to blame for this wait
			<-taken
			for range cap(ended) {
				if err := <-ended; err != nil {
					t.Error(err)
				}
			}
			wantBytes(t, s, "pulled", version, large)
			wantBytes(t, s, "put", version, large)
		})
	}
}

// An upload passes all pulls that wait for the disk, except those that are next.
func TestUploadsGoBeforePulls(t *testing.T) {
	piece, version := content(1, SmallBytes+1)
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, t.TempDir(), Config{Fetch: &sources{bytes: map[placement.NodeID][]byte{"n2": piece}}})
		disk := s.throttle.writes[0]
		for range cap(disk) {
			disk <- struct{}{}
		}
		var all sync.WaitGroup
		for i := range cap(disk) + 10 {
			all.Go(func() {
				if err := s.Pull(t.Context(), assignment(placement.ChainID(fmt.Sprint("c", i)), 1, version, "n2")); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		all.Go(func() { receive(t, s, Upload{Chain: "put", Epoch: 1}, piece) })
		synctest.Wait()
		all.Go(func() { disk <- struct{}{} }) // stops the disk again after the upload
		synctest.Wait()
		<-disk
		synctest.Wait()
		wantBytes(t, s, "put", version, piece)
		if pulled := len(s.all()) - 1; pulled != cap(disk) {
			t.Errorf("%d pulls went before the upload, want %d", pulled, cap(disk))
		}
		<-disk
		all.Wait()
	})
}

// Senders that stop in the middle must not keep a turn.
func TestStalledSendersDelayNobody(t *testing.T) {
	large, version := content(1, 2*bufferBytes)
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, t.TempDir(), Config{})
		silent, hangUp := io.Pipe()
		var senders sync.WaitGroup
		for range cap(s.throttle.hashes[0]) + syncsMax {
			senders.Go(func() {
				body := io.MultiReader(bytes.NewReader(large), silent)
				if _, err := s.Receive(t.Context(), Upload{Chain: "stalled", Epoch: 1, Size: 2 * version.Size}, body); err == nil {
					t.Error("half of an upload was stored")
				}
			})
		}
		synctest.Wait()
		receive(t, s, Upload{Chain: "other", Epoch: 1}, large)
		hangUp.Close()
		senders.Wait()
	})
}
