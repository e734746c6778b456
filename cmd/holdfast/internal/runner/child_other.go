//go:build !linux

package runner

import (
	"errors"
	"net/netip"
	"os"
)

// Child returns at once: this package starts no process here.
func Child() {}

func supported() error {
	return errors.New("this command needs Linux: no other system lets it find and kill all descendants of a process")
}

func startGuard(Config, *os.File, *os.File) (func() string, error) { return nil, supported() }

func findListener(int, report) (func() bool, error) { return nil, supported() }

func freePlaces(netip.AddrPort) (int, error) { return 0, supported() }

type machine struct{}

func newMachine([]*os.File) *machine { return nil }

func (*machine) connections(int) []connection { return nil }

func (*machine) haltOf(report) string { return "" }
