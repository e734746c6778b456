package datadir

import (
	"encoding/json"
	"fmt"
	"path/filepath"
)

// labelFile is in the content directory, not in the data directory.
const labelFile = "label"

// Label identifies a content directory, wherever it is mounted.
type Label struct {
	ID   string `json:"id"`   // random
	Node string `json:"node"` // the node that uses the directory
}

// ReadLabel returns the label of a content directory, or the zero value.
func ReadLabel(contentDir string) (label Label, err error) {
	_, err = readJSON(filepath.Join(contentDir, labelFile), &label)
	return label, err
}

// WriteLabel labels a content directory durably.
func WriteLabel(contentDir string, label Label) error {
	line, err := json.Marshal(label)
	if err == nil {
		err = WriteFile(filepath.Join(contentDir, labelFile), addChecksum(string(line)))
	}
	if err != nil {
		return fmt.Errorf("label the content directory %s: %w", contentDir, err)
	}
	return nil
}

// Content is what a node remembers about its content directory.
type Content struct {
	Label Label  `json:"label"`
	Path  string `json:"path"` // the directory's last known path; only for messages
}

// Content returns what [Dir.SetContent] has stored, or the zero value.
func (d *Dir) Content() (c Content, err error) {
	_, err = readJSON(d.filePath(contentLabelFile), &c)
	return c, err
}

// SetContent stores durably which content directory the node uses.
func (d *Dir) SetContent(c Content) error {
	return d.writeJSON(contentLabelFile, c)
}
