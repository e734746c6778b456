package kvfile

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
	"github.com/holdfast-cluster/holdfast/internal/testing/filelimit"
)

// Trim frees the space of deleted entries without a second file. The other entries stay, whichever
// meta page is lost afterwards.
func TestTrim(t *testing.T) {
	const count, size = 40, 30_000
	for lost := range int64(2) {
		path := filepath.Join(t.TempDir(), "db")
		db := open(t, path)
		db.room = errors.New("no room")
		must(t, db.Write(puts(0, count, size)...))
		must(t, db.Write(deletes(count/4, 3*count/4)...))
		taken := func() int64 {
			info, err := os.Stat(path)
			must(t, err)
			return allocated(info)
		}
		before, spare, want := taken(), db.Spare(), entries(t, db)
		err := db.Trim()
		if errors.Is(err, errors.ErrUnsupported) {
			t.Skip(err)
		}
		must(t, err)
		if freed := before - taken(); spare < count/2*size || freed < count/2*size || db.Spare() > size {
			t.Errorf("of %d spare bytes, %d were freed and %d are left", spare, freed, db.Spare())
		}
		must(t, db.Close())
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(t, err)
		_, err = file.WriteAt(make([]byte, 64), lost*int64(os.Getpagesize()))
		must(t, errors.Join(err, file.Close()))
		if got := entries(t, open(t, path)); !maps.Equal(got, want) {
			t.Errorf("without meta page %d: %d entries, want %d", lost, len(got), len(want))
		}
	}
}

// A file that cannot grow is not damaged, although bbolt passes on only the text of that error.
func TestFileCannotGrow(t *testing.T) {
	filelimit.Run(t, 3<<20, func() {
		db := open(t, filepath.Join(t.TempDir(), "db"))
		must(t, db.Write(puts(0, 20, 50_000)...))
		if err := db.Write(puts(20, 80, 50_000)...); !diskerr.Full(err) || errors.Is(err, ErrDamaged) {
			t.Fatalf("a write beyond the limit: %v", err)
		}
		must(t, db.Write(puts(20, 21, 50_000)...))
		if got := len(entries(t, db)); got != 21 || len(db.aside) > 0 {
			t.Errorf("%d entries, set aside: %v", got, db.aside)
		}
	})
}
