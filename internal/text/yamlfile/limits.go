package yamlfile

import (
	"fmt"
	"io"
	"os"

	"go.yaml.in/yaml/v3"
)

// Limits of a file. An alias counts as much as what it stands for.
const (
	BytesMax  = 4 << 20
	ValuesMax = 250_000 // keys, values, lists and mappings
	DepthMax  = 32      // lists and mappings inside each other
)

var (
	errBytes  = fmt.Errorf("more than %d MiB of text, which is the limit of a YAML file", BytesMax>>20)
	errValues = fmt.Errorf("more than %d keys and values, which is the limit of a YAML file", ValuesMax)
	errDepth  = fmt.Errorf("more than %d levels of nesting, which is the limit of a YAML file", DepthMax)
)

// ReadFile is [ReadAll] for a named file.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f)
}

// ReadAll reads a file for [Parse]. Of one that is too large, it reads only enough for Parse to refuse it.
func ReadAll(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, BytesMax+1)) }

// countMarks estimates the number of values from the punctuation between them, because the parser
// has no limit of its own. It makes at most three nodes for each mark.
func countMarks(text []byte) (marks int) {
	for i, c := range text {
		switch c {
		case ',', '[', '{':
			marks++
		case ':', '-', '?':
			if i+1 == len(text) || text[i+1] <= ' ' || text[i+1] >= 0x80 { // YAML has line ends outside ASCII
				marks++
			}
		}
	}
	return marks
}

// size is how large a file is with its aliases expanded.
type size struct {
	values, bytes int
	at            *yaml.Node // the last node that was added, or the outermost alias that led to it
}

// check adds a document, and returns an error at the first limit. It expands nothing in memory.
func (s *size) check(document *yaml.Node) error {
	err := s.add(document, 0, false)
	switch {
	case err == nil:
		return nil
	case s.at.Kind == yaml.AliasNode:
		return fmt.Errorf("line %d: aliases expand to %w", s.at.Line, err)
	}
	return fmt.Errorf("line %d: %w", s.at.Line, err)
}

func (s *size) add(n *yaml.Node, depth int, inAlias bool) error {
	if !inAlias {
		s.at = n
	}
	if n.Kind == yaml.AliasNode {
		return s.add(n.Alias, depth, true)
	}
	s.values, s.bytes = s.values+1, s.bytes+len(n.Value)
	switch {
	case s.values > ValuesMax:
		return errValues
	case s.bytes > BytesMax:
		return errBytes
	case depth > DepthMax:
		return errDepth
	}
	for _, child := range n.Content {
		if err := s.add(child, depth+1, inAlias); err != nil {
			return err
		}
	}
	return nil
}
