package postgres

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
)

// reserveBytes is enough to start a server, to seal it and to promote it.
const reserveBytes = 4 << 20

// replaceFile replaces a file atomically.
func replaceFile(path, text string, durable bool) error {
	file, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.WriteString(text)
	if err == nil && durable {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil || !durable {
		return err
	}
	return datadir.SyncDir(filepath.Dir(path))
}

// removeDurably removes a file, if it exists.
func removeDurably(path string) error {
	err := os.Remove(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return datadir.SyncDir(filepath.Dir(path))
}

// renameDurably renames a file within its directory.
func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return datadir.SyncDir(filepath.Dir(to))
}

// hasRoom reports whether the volume has so many bytes free, or does not tell.
func (s *server) hasRoom(bytes uint64) bool {
	usage, err := s.machine.usage(s.home)
	return err != nil || usage.Free >= bytes
}

// keepReserve sets space aside, if there is plenty.
func (s *server) keepReserve() {
	path := s.file("reserve")
	if exists(path) || !s.hasRoom(4*reserveBytes) {
		return
	}
	file, err := os.Create(path)
	if err != nil {
		return // the next step tries again
	}
	block := make([]byte, 64<<10)
	for written := 0; written < reserveBytes && err == nil; written += len(block) {
		_, err = file.Write(block)
	}
	if errors.Join(err, file.Close()) != nil {
		os.Remove(path)
	}
}

// useReserve gives that space up if the volume is full. A failover needs the copy's seal even then.
func (s *server) useReserve() {
	if !s.hasRoom(reserveBytes) {
		os.Remove(s.file("reserve"))
	}
}
