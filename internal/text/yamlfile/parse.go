package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
)

// Parse reads a file. The lists or mappings of its documents are joined, and empty documents are
// skipped. A file without any content gives a value that is [Value.Null].
func Parse(data []byte) (*Value, error) {
	if len(data) > BytesMax {
		return nil, errBytes
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	if countMarks(text) > ValuesMax {
		return nil, errValues
	}
	if line := findLine(text, 0, isTagDirective); line > 0 { // the parser's time and memory for these have no bound
		return nil, fmt.Errorf("line %d: %%TAG directives are not supported", line)
	}
	text = tidyLines(text)
	var total size
	var all *Value
	b := builder{anchored: map[*yaml.Node]*Value{}}
	for dec, number := yaml.NewDecoder(bytes.NewReader(text)), 0; ; number++ {
		var document yaml.Node
		if err := dec.Decode(&document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, syntaxError(err, text)
		}
		if err := total.check(document.Content[0]); err != nil {
			return nil, err
		}
		v, err := b.value(document.Content[0])
		if err == nil {
			all, err = join(all, v, number)
		}
		if err != nil {
			return nil, err
		}
	}
	if all == nil {
		return &Value{Kind: Scalar, Line: 1, Plain: true}, nil
	}
	return all, checkKeys(all.Fields)
}

// tidyLines removes what the parser refuses although it means nothing: tabs in empty lines and before
// comments, the byte order marks of files that were joined, and the version of YAML.
func tidyLines(text []byte) []byte {
	tidy := make([]byte, 0, len(text))
	for line := range bytes.Lines(text) {
		line = bytes.TrimPrefix(line, []byte("\ufeff"))
		if bytes.HasPrefix(line, []byte("%YAML 1.2")) {
			line = append([]byte("#"), line...)
		}
		rest := bytes.TrimLeft(line, " \t")
		if bytes.HasPrefix(line, []byte("\t")) && (len(bytes.TrimSpace(rest)) == 0 || rest[0] == '#') {
			line = rest
		}
		tidy = append(tidy, line...)
	}
	return tidy
}

// join adds a document to those before it, which are nil if all were empty. number counts from 0.
func join(all, next *Value, number int) (*Value, error) {
	switch {
	case next.Null():
		return all, nil
	case all == nil:
		all = &Value{Kind: next.Kind, Line: next.Line, Text: next.Text, Plain: next.Plain}
	case all.Kind != next.Kind || next.Kind == Scalar:
		return nil, fmt.Errorf(`line %d: the document after "---" is %v, and cannot continue the one above, which is %v`,
			next.Line, next.Kind, all.Kind)
	}
	all.Items = append(all.Items, next.Items...)
	for _, f := range next.Fields {
		f.Document = number
		all.Fields = append(all.Fields, f)
	}
	return all, nil
}

// builder turns the parser's nodes into values. Aliases share the value of their anchor.
type builder struct{ anchored map[*yaml.Node]*Value }

func (b builder) value(n *yaml.Node) (v *Value, err error) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if known := b.anchored[n]; known != nil {
		return known, nil
	}
	tagged := n.Style&yaml.TaggedStyle != 0
	if tagged && !slices.Contains([]string{"!!str", "!!int", "!!float", "!!bool", "!!null", "!!seq", "!!map"}, n.Tag) {
		return nil, fmt.Errorf(`line %d: unknown tag %.40q: put text that begins with "!" in quotes`, n.Line, n.Tag)
	}
	v = &Value{Line: n.Line}
	switch n.Kind {
	case yaml.SequenceNode:
		v.Kind, v.Items = List, make([]*Value, len(n.Content))
		for i := 0; i < len(n.Content) && err == nil; i++ {
			v.Items[i], err = b.value(n.Content[i])
		}
	case yaml.MappingNode:
		v.Kind = Mapping
		v.Fields, err = b.fields(n.Content)
	default:
		v.Kind, v.Text, v.Plain = Scalar, n.Value, n.Style == 0 || tagged && n.Tag != "!!str"
	}
	if n.Anchor != "" {
		b.anchored[n] = v
	}
	return v, err
}

// fields returns the fields of a mapping, whose nodes are keys and values in turn.
func (b builder) fields(nodes []*yaml.Node) ([]Field, error) {
	var own []Field
	var merged []*Value
	for pair := range slices.Chunk(nodes, 2) {
		key, err := b.value(pair[0])
		if err != nil {
			return nil, err
		}
		value, err := b.value(pair[1])
		switch {
		case err != nil:
			return nil, err
		case key.Kind != Scalar:
			return nil, fmt.Errorf(`line %d: a key is %v: put text with "{" or "[" in quotes`, key.Line, key.Kind)
		case key.Text != "<<" || !key.Plain:
			own = append(own, Field{Key: key.Text, Line: pair[0].Line, Value: value})
		case value.Kind == List:
			merged = append(merged, value.Items...)
		default:
			merged = append(merged, value)
		}
	}
	if err := checkKeys(own); err != nil || merged == nil {
		return own, err
	}
	return merge(own, merged)
}

// merge adds the fields of the mappings of a merge key. The first field with a key wins.
func merge(fields []Field, mappings []*Value) ([]Field, error) {
	has := map[string]bool{}
	for _, f := range fields {
		has[f.Key] = true
	}
	for _, m := range mappings {
		if m.Kind != Mapping {
			return nil, fmt.Errorf("line %d: <<: want a mapping, got %v", m.Line, m.Kind)
		}
		for _, f := range m.Fields {
			if !has[f.Key] {
				fields, has[f.Key] = append(fields, f), true
			}
		}
	}
	return fields, nil
}

func checkKeys(fields []Field) error {
	lines := map[string]int{}
	for _, f := range fields {
		if line, twice := lines[f.Key]; twice {
			return repeated(f, line)
		}
		lines[f.Key] = f.Line
	}
	return nil
}

func repeated(f Field, first int) error {
	return fmt.Errorf("line %d: key %.80q already set in line %d: give it once", f.Line, f.Key, first)
}

var (
	parserError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)
	// For these problems, the parser counts lines from 0, and names the start of the list or mapping.
	inCollection = regexp.MustCompile(`^did not find expected (key|node content|'-'|',' or|<document start>)`)
	hasTag       = regexp.MustCompile(`^[^#"']*(("[^"]*"|'[^']*')[^#"']*)*[\s\[{,]![^!\s]*[\]},]`) // [!spot]
	unknownAlias = regexp.MustCompile(`^unknown anchor '(.*)' referenced`)
)

// syntaxError rewords an error of the parser.
func syntaxError(err error, text []byte) error {
	parts := parserError.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(parts[1]) // 0 if there is none
	problem := parts[2]
	if strings.HasPrefix(problem, "exceeded max depth") {
		return fmt.Errorf("line %d: %w", max(line, 1), errDepth)
	}
	if alias := unknownAlias.FindStringSubmatch(problem); alias != nil {
		line = findLine(text, 0, func(l string) bool { return strings.Contains(l, "*"+alias[1]) })
		return fmt.Errorf(`line %d: alias without an anchor: put text that begins with "*" in quotes`, line)
	}
	if strings.HasPrefix(problem, "control characters") {
		line = findLine(text, 0, func(l string) bool { return strings.ContainsFunc(l, isControl) })
	}
	tab := findLine(text, line, func(l string) bool { return strings.HasPrefix(strings.TrimLeft(l, " -"), "\t") })
	blank := findLine(text, line-1, func(l string) bool { return strings.Contains(l, "\u00a0") })
	switch {
	case blank > 0 && blank <= line+1:
		return fmt.Errorf("line %d has a no-break space, as in text from a web page: replace it by a space", blank)
	case findLine(text, line, func(l string) bool { return strings.HasPrefix(l, "```") }) == max(line, 1):
		return fmt.Errorf("line %d is Markdown, not YAML: remove the lines with ```", max(line, 1))
	case tab > 0 && (tab == max(line, 1) || strings.Contains(problem, "tab character")):
		return fmt.Errorf("line %d is indented with a tab: YAML allows only spaces", tab)
	case strings.HasPrefix(problem, "did not find expected") && findLine(text, line, hasTag.MatchString) > 0:
		return fmt.Errorf(`line %d: put text that begins with "!" in quotes, as in ["!spot"]`, findLine(text, line, hasTag.MatchString))
	case inCollection.MatchString(problem):
		return fmt.Errorf("line %d or below: invalid YAML: %s", line+1, problem)
	}
	return fmt.Errorf("line %d: invalid YAML: %s", max(line, 1), problem)
}

func isTagDirective(line string) bool {
	return strings.Contains(line, "%TAG ") || strings.Contains(line, "%TAG\t")
}

func isControl(r rune) bool {
	return r < ' ' && r != '\t' && r != '\r' && r != '\n' || r >= 0x7f && r < 0xa0 && r != 0x85
}

// findLine returns the number of the first line that matches, starting at line from, or 0.
func findLine(text []byte, from int, match func(string) bool) int {
	number := 0
	for line := range strings.Lines(string(text)) {
		if number++; number >= from && match(line) {
			return number
		}
	}
	return 0
}
