package filestore

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// S30: the pull of a ready task records an upload's version, unless the bytes were uploaded again since.
func TestPullRecordsCommit(t *testing.T) {
	for _, size := range []int{100, SmallBytes + 1} {
		for base, wantVersion := range map[placement.Revision]placement.Revision{5: 9, 9: 0, 10: 0} {
			s := openStore(t, t.TempDir(), Config{ShareSmall: func() bool { return true }})
			data, c := content(1, size)
			c.Version = 9
			receive(t, s, Upload{Chain: "a", Epoch: 4, Base: base}, data)
			a := assignment("a", 4, c)
			a.Phase = placement.Ready
			if err := s.Pull(t.Context(), a); err != nil {
				t.Fatal(err)
			}
			s = reopen(t, s)
			got := wantHeld(t, s, copyLine("a", 4, c))[0]
			if got.Version != wantVersion || got.Staged != (wantVersion == 0) {
				t.Errorf("an upload after version %d is held as %+v", base, got)
			}
			wantBytes(t, s, "a", c, data)
		}
	}
}
