package filestore

import (
	"io"
	"os"
)

// draft is content that is being received: in memory if it is small, otherwise in a file.
type draft struct {
	steadyWriter        // its file is nil for small content
	bytes        []byte // of small content
}

func (d *draft) inMemory() bool { return d.file == nil }

// Write implements io.Writer.
func (d *draft) Write(b []byte) (int, error) {
	if d.inMemory() {
		d.bytes = append(d.bytes, b...)
		return len(b), nil
	}
	return d.steadyWriter.Write(b)
}

// reset empties the draft.
func (d *draft) reset() error {
	if d.inMemory() {
		d.bytes = nil
		return nil
	}
	if err := d.file.Truncate(0); err != nil {
		return err
	}
	_, err := d.file.Seek(0, io.SeekStart)
	return err
}

// close closes the file, which stays.
func (d *draft) close() {
	if !d.inMemory() {
		d.file.Close()
	}
}

// remove removes the file, unless it has been renamed.
func (d *draft) remove() {
	if !d.inMemory() {
		os.Remove(d.file.Name())
	}
}
