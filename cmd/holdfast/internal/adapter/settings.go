package adapter

import (
	"fmt"
	"os"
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
