package datadir

import (
	"errors"
	"os"
	"path/filepath"
)

const specsDir = "specs"

// Specs returns the lines that [Dir.SetSpec] has stored, by name. The line of a file that cannot be read is "".
func (d *Dir) Specs() (map[string]string, error) {
	files, err := os.ReadDir(d.filePath(specsDir))
	lines := map[string]string{}
	for _, f := range files {
		lines[f.Name()], _, _ = readCheckedLine(filepath.Join(d.filePath(specsDir), f.Name()))
	}
	if errors.Is(err, os.ErrNotExist) {
		return lines, nil
	}
	return lines, err
}

// SetSpec durably stores the line that describes one copy that an adapter manages. An empty line removes
// the file. It must not be called concurrently.
func (d *Dir) SetSpec(name, line string) error {
	name = filepath.Join(specsDir, name)
	if line == "" {
		return os.RemoveAll(d.filePath(name))
	}
	if _, err := d.Sub(specsDir); err != nil {
		return err
	}
	return d.writeLine(name, line)
}
