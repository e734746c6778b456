package adapter

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
)

// ReadSettings returns the operator's file as UTF-8, with "\n" for every kind of line end. The databases know only
// that one, so a comment would otherwise hide the lines after it. path may be "".
func ReadSettings(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text, err = textfile.Decode(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), nil
}

// ErrNoReplicas is the cause of an error about settings under which a primary serves, but gets no replica.
var ErrNoReplicas = errors.New("no replica would work")

// UnlessInUse returns an error about the settings. If that is [ErrNoReplicas] and the machine has copies, it only
// logs the error: their tenants may be serving with these settings, and an upgrade must not stop them.
func (c Config) UnlessInUse(err error) error {
	if !errors.Is(err, ErrNoReplicas) {
		return err
	}
	entries, _ := os.ReadDir(c.Dir) // a new machine may have no directory
	isCopy := func(e os.DirEntry) bool { return kindOf(filepath.Join(c.Dir, e.Name())) != "" }
	if !slices.ContainsFunc(entries, isCopy) {
		return err
	}
	c.Logger.Warn("correct the settings, and restart the agent", "file", c.Settings, "error", err)
	return nil
}
