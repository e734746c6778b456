//go:build !linux

package supervise

import (
	"errors"
	"os"
	"time"
)

// Main returns an error: only Linux tells a process when all its descendants have ended.
func Main(string, string) error {
	return errors.New("this system cannot supervise a program: only Linux can")
}

func newAlarm() (*os.File, error) { return nil, Main("", "") }

func setAlarm(*os.File, time.Duration, func() time.Duration) {}

func killSession(int) {}

func killLeft(string) {}
