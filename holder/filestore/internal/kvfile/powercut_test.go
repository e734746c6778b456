//go:build linux && (amd64 || arm64)

package kvfile

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/powercut"
)

func TestMain(m *testing.M) {
	powercut.Enter()
	powercut.Play(rewriteScenario())
	os.Exit(m.Run())
}

func openIn(dir string) (*DB, error) {
	if err := errors.Join(os.MkdirAll(dir, 0o755), syncDir(filepath.Dir(dir))); err != nil {
		return nil, err
	}
	return Open(filepath.Join(dir, "db"), Config{Room: func(int64) error { return nil }, Intact: uniform, SetAside: func(string, error) {}})
}

// rewriteScenario writes, and has the file replaced twice: by a compaction and by a repair.
func rewriteScenario() powercut.Scenario {
	steps := []func(*DB) error{
		func(db *DB) error { return db.Write(append(puts(0, 5, 3000), puts(5, 6, wasteMin)...)...) },
		func(db *DB) error { return db.Write(deletes(1, 6)...) },
		func(db *DB) error { return errors.Join(db.Compact(context.Background()), db.Write(puts(7, 8, 10)...)) },
		func(db *DB) error {
			if db.size >= wasteMin {
				return errors.New("the file was not compacted")
			}
			return errors.Join(db.Write(), damageMetaPage(db.path), db.Repair(), db.Write(puts(8, 9, 10)...))
		},
	}
	return powercut.Scenario{
		Name: "rewrite", Steps: len(steps),
		Do: func(dir string, n int, done func()) error {
			db, err := openIn(dir)
			if err != nil {
				return err
			}
			defer db.Close()
			for _, step := range steps[:n] {
				if err := step(db); err != nil {
					return err
				}
				done()
			}
			return nil
		},
		State: func(dir string) (state string, err error) {
			db, err := openIn(dir)
			if err != nil {
				return "", err
			}
			defer db.Close()
			err = db.Scan(nil, func(key, value []byte) bool {
				state += fmt.Sprintf("%s %.4x; ", key, sha256.Sum256(value))
				return true
			})
			return state, err
		},
	}
}

func damageMetaPage(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, 100), 0)
	return errors.Join(err, f.Sync(), f.Close())
}

// No acknowledged write is lost, whenever the process is killed or the power fails.
func TestCrashAtEverySync(t *testing.T) { rewriteScenario().Sweep(t) }
