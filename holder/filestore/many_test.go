package filestore

import (
	"errors"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Each of many contents is checked as a single one is, and is on disk when the answer comes. One that is refused
// does not affect the others.
func TestStoreMany(t *testing.T) {
	for _, shared := range []bool{true, false} {
		var asked atomic.Int64
		s := openStore(t, t.TempDir(), Config{
			ShareSmall: func() bool { return shared },
			Accept: func(chain placement.ChainID, _ placement.Epoch) (placement.Incarnation, error) {
				if behind := asked.Add(1) <= 3; chain == "other" || behind && shared {
					return 0, errors.New("not mine")
				}
				return 7, nil
			},
		})
		b, c := content(1, 1000)
		_, wrong := content(2, 1000)
		small := func(chain placement.ChainID, sha string, bytes []byte) Small {
			return Small{Upload{Chain: chain, Epoch: 5, Base: 3, Size: c.Size, SHA256: sha}, bytes}
		}
		node := httptest.NewServer(s.Handler())
		t.Cleanup(node.Close)
		for range 2 { // the second time, it has them already
			got, err := Client{HTTP: node.Client()}.StoreMany(t.Context(), node.Listener.Addr().String(), []Small{
				small("a", c.SHA256, b), small("wrong", wrong.SHA256, b), small("short", c.SHA256, b[1:]),
				small("other", c.SHA256, b), small("../up", c.SHA256, b), small("z", c.SHA256, b),
			})
			if err != nil {
				t.Fatal(err)
			}
			for i, want := range []string{"", "has the hash", "received 999 bytes", "not mine", "../up", ""} {
				stored := got[i].Incarnation == 7 && got[i].Epoch == 5 && got[i].Refusal == ""
				if stored != (want == "") || !strings.Contains(got[i].Refusal, want) {
					t.Errorf("content %d: %+v, want the refusal %q", i, got[i], want)
				}
			}
			wantHeld(t, s, copyLine("a", 5, c), copyLine("z", 5, c))
		}
		s = reopen(t, s)
		wantHeld(t, s, copyLine("a", 5, c), copyLine("z", 5, c))
		wantBytes(t, s, "z", c, b)
	}
}

func TestStoreManyWithoutSpace(t *testing.T) {
	volume := func() (int64, int64, error) { return 1500, 1 << 30, nil }
	s := openStore(t, t.TempDir(), Config{Reserve: 1000, Volume: volume})
	b, c := content(1, 1000)
	got := s.ReceiveMany(t.Context(), []Small{{Upload{Chain: "a", Epoch: 5, Size: c.Size, SHA256: c.SHA256}, b}})
	if !strings.Contains(got[0].Refusal, "--disk-reserve") {
		t.Errorf("got %+v", got)
	}
	wantHeld(t, s)
}
