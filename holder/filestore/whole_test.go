package filestore

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

// A content that cannot be opened because the process has too many open files is not damaged: the
// scrub must report the limit, and keep the copy.
func TestScrubWithoutFileDescriptors(t *testing.T) {
	b, c := content(1, 300)
	s := openStore(t, t.TempDir(), Config{ScrubRate: 1 << 40})
	receive(t, s, Upload{Chain: "x", Epoch: 40}, b)
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	none := limit
	none.Cur = 0
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &none); err != nil {
		t.Fatal(err)
	}
	scrubbed := s.Scrub(t.Context())
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if scrubbed == nil || !strings.Contains(scrubbed.Error(), "raise the limit on open files") {
		t.Errorf("the scrub returned %v", scrubbed)
	}
	wantHeld(t, s, copyLine("x", 40, c))
	wantBytes(t, s, "x", c, b)
}

// If the volume is unmounted under an open store, the store must fail its checks, write nothing to
// the mount point, and have all copies when the volume is back.
func TestVolumeVanishes(t *testing.T) {
	small, smallContent := content(1, 300)
	large, largeContent := content(2, 2*SmallBytes)
	dir := t.TempDir() + "/volume"
	s := openStore(t, dir, Config{ScrubRate: 1 << 40, ShareSmall: func() bool { return true }})
	receive(t, s, Upload{Chain: "small", Epoch: 40}, small)
	receive(t, s, Upload{Chain: "tall", Epoch: 41}, large)
	if err := errors.Join(os.Rename(dir, dir+"-away"), os.Mkdir(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	for what, err := range map[string]error{"CheckDisk": s.CheckDisk(), "Scrub": s.Scrub(t.Context())} {
		if err == nil || !strings.Contains(err.Error(), "is mounted") {
			t.Errorf("%s returned %v", what, err)
		}
	}
	if err := errors.Join(os.Remove(dir), os.Rename(dir+"-away", dir)); err != nil {
		t.Fatal(err)
	}
	wantHeld(t, s, copyLine("small", 40, smallContent), copyLine("tall", 41, largeContent))
	wantBytes(t, s, "small", smallContent, small)
}
