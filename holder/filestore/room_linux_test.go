package filestore

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// filledStore returns a store whose volume small copies have filled up to the reserve, which is too
// small for a second shared file. The chains in kept are expendable.
func filledStore(t *testing.T, kept *[]record) (s *Store, copies []record) {
	const total, reserve = 4 << 20, 256 << 10
	dir := memoryDir(t)
	s = openStore(t, dir, Config{
		ShareSmall: always, Reserve: reserve,
		Volume: func() (int64, int64, error) {
			var stat syscall.Stat_t
			_ = syscall.Stat(filepath.Join(dir, smallName), &stat) // missing at first
			return total - stat.Blocks*512, total, nil
		},
		Expendable: func(visit func(placement.Kept) bool) {
			for _, r := range *kept {
				visit(placement.Kept{Chain: r.Chain, Epoch: r.Epoch, SHA256: r.SHA256})
			}
		},
	})
	for i := 0; ; i++ {
		if err := tryUpload(t, s, fmt.Sprint("c", i), 60_000); errors.Is(err, holder.ErrNoSpace) {
			all := s.all()
			return s, all
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func tryUpload(t *testing.T, s *Store, chain string, size int) error {
	_, err := s.Receive(t.Context(), Upload{Chain: placement.ChainID(chain), Epoch: 40, Size: int64(size)}, bytes.NewReader(make([]byte, size)))
	return err
}

// The space of small copies that were dropped on a full volume can be used again: by small contents
// also if the file system has no holes, and otherwise by large ones too.
func TestDroppedSmallCopiesMakeRoom(t *testing.T) {
	for _, holes := range []bool{true, false} {
		s, copies := filledStore(t, new([]record))
		s.noHoles.Store(!holes)
		for i := 0; i < len(copies); i += 2 {
			if err := s.Drop(t.Context(), copies[i].copy()); err != nil {
				t.Fatal(err)
			}
		}
		for i := range len(copies) / 8 {
			if err := tryUpload(t, s, fmt.Sprint("new", i), 60_000); err != nil {
				t.Fatalf("holes %v, small content %d: %v", holes, i, err)
			}
		}
		if err := tryUpload(t, s, "large", 1<<20); (err == nil) != holes {
			t.Errorf("holes %v, large content: %v", holes, err)
		}
		for i := 1; i < len(copies); i += 2 {
			if _, err := readAll(s, copies[i].Chain, copies[i].SHA256); err != nil {
				t.Error(err)
			}
		}
	}
}

// S29: small kept versions give way on a full volume, but not many more than are needed.
func TestKeptSmallCopiesGiveWay(t *testing.T) {
	var kept []record
	s, copies := filledStore(t, &kept)
	kept = copies[:len(copies)/2]
	if err := tryUpload(t, s, "large", 200_000); err != nil {
		t.Fatal(err)
	}
	if gone := len(copies) + 1 - len(s.all()); gone < 2 || gone > 8 {
		t.Errorf("%d of %d kept versions gave way", gone, len(kept))
	}
}

// The default reserve is a share of the present size of the volume.
func TestReserveFollowsVolume(t *testing.T) {
	total := int64(100 << 30)
	s := openStore(t, t.TempDir(), Config{Volume: func() (int64, int64, error) { return total, total, nil }})
	total *= 2
	if _, reserve, err := s.Space(); err != nil || reserve != 10<<30 {
		t.Errorf("reserve %d, %v", reserve, err)
	}
}
