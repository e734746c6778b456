package postgres

import (
	"errors"
	"os"
)

// A copy sets space aside, and gives it up in two halves when the volume is full. The first lets the tenant go on.
// Clients may use that up, so the second is only for a seal or a promotion.
const (
	reserveBytes = 6 << 20
	neededBytes  = 2 << 20 // to start a server, to seal it and to promote it
)

// hasRoom reports whether the volume has so many bytes free, or does not tell.
func (s *server) hasRoom(bytes uint64) bool {
	usage, err := s.machine.usage(s.home)
	return err != nil || usage.Free >= bytes
}

// keepReserve sets space aside, if there is plenty.
func (s *server) keepReserve() {
	path := s.file("reserve")
	info, err := os.Stat(path)
	if (err == nil && info.Size() == reserveBytes) || !s.hasRoom(4*reserveBytes) {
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

// useReserve gives up one half of that space, if the volume is full.
func (s *server) useReserve() {
	if s.hasRoom(neededBytes) {
		return
	}
	path := s.file("reserve")
	if info, err := os.Stat(path); err != nil || info.Size() <= reserveBytes/2 {
		os.Remove(path)
		return
	}
	_ = os.Truncate(path, reserveBytes/2) // the write that needs the space reports an error
}

// mayReceive reports whether a replica could still be sealed after WAL has filled its volume.
func (s *server) mayReceive() bool { return exists(s.file("reserve")) || s.hasRoom(reserveBytes) }
