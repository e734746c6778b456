package scorefile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/chainlist"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// warningsMax is the number of warnings that a file gets at most.
const warningsMax = 10

// File is the table of a file.
type File struct {
	Rows     []api.ScoreRow // in the order of the file, without repeated ones
	Places   []string       // where each row stands, such as "line 3"
	Warnings []string
}

// reader collects the rows of a file.
type reader struct {
	File
	nodeLabel string
	records   []*record
	columns   []*column
	byHeading map[heading]*column
	undecided map[target]int       // the number of records for which no column counts yet
	hasNodes  bool                 // some series has the label of the node
	seen      map[api.ScoreRow]int // the index of each row, by the row without its score
}

// Read reads a table, and recognises its format from the content. nodeLabel is the label, column or key
// that names the node; "" means node. An error about a row begins with its line or series.
func Read(in io.Reader, nodeLabel string, cluster Cluster) (*File, error) {
	text, err := chainlist.ReadText(in, cellsMax)
	if err != nil {
		return nil, err
	}
	r := &reader{nodeLabel: nodeLabel, byHeading: map[heading]*column{}, seen: map[api.ScoreRow]int{}}
	r.Rows = []api.ScoreRow{} // the server refuses null
	switch content := textfile.Trim(text); {
	case content == "": // most often, the command before the pipe has failed
		err = errors.New(`it is empty; to delete a table, use "holdfast scores clear"`)
	case content[0] == '{' || content[0] == '[':
		err = r.readJSON(text)
	default:
		err = r.readSheet(text)
	}
	if err == nil {
		err = r.addRecords(cluster)
	}
	if err != nil {
		return nil, err
	}
	return &r.File, nil
}

func (r *reader) warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(r.Warnings) < warningsMax && !slices.Contains(r.Warnings, text) {
		r.Warnings = append(r.Warnings, text)
	}
}

// fieldOf returns the field for which the name of a column, key or label stands, or "".
// The chain is not among the fields, because its column depends on the other names and on the values.
func (r *reader) fieldOf(name string) string {
	if r.nodeLabel != "" && strings.EqualFold(name, r.nodeLabel) {
		return "node"
	}
	switch field := stemOf(name); {
	case field == "node" && r.nodeLabel == "", field == "zone", field == "score":
		return field
	}
	return ""
}

// stemOf returns node for names such as Node ID and nodes.
func stemOf(name string) string {
	name = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(name)), "id")
	return strings.TrimSuffix(strings.TrimRight(name, " _-"), "s")
}

// fieldsOf returns the field of each name.
func (r *reader) fieldsOf(names []string) ([]string, error) {
	fields := make([]string, len(names))
	for i, name := range names {
		field := r.fieldOf(name)
		if field != "" && slices.Contains(fields, field) {
			return nil, fmt.Errorf("%s is given twice: keep one", field)
		}
		fields[i] = field
	}
	return fields, nil
}

// add checks a record, and keeps its row unless that repeats an earlier one.
func (r *reader) add(rec *record) error {
	place := rec.place
	key := api.ScoreRow{Chain: cmp.Or(rec.chain, "*"), Node: rec.node, Zone: rec.zone}
	subject := fmt.Sprintf("node %.70q", key.Node)
	switch {
	case key.Node == "" && key.Zone == "":
		return fmt.Errorf("%s: the row names neither a node nor a zone", place)
	case key.Node == "":
		subject = fmt.Sprintf("zone %.70q", key.Zone)
	case key.Zone != "":
		return fmt.Errorf("%s: the row names both a node and a zone: leave one empty", place)
	}
	score, err := parseScore(rec.score)
	if err != nil {
		return fmt.Errorf("%s: %s: %w", place, subject, err)
	}
	if i, repeated := r.seen[key]; repeated {
		if earlier := r.Rows[i].Score; earlier != score {
			return fmt.Errorf("%s: %s %w, %v here and %v in %s",
				place, subject, errTwoScores, score, earlier, r.Places[i])
		}
		return nil
	}
	if len(r.Rows) == api.ScoreRowsMax {
		return fmt.Errorf("%s: a table may have at most %s rows; one row can cover a zone, or all chains with a label",
			place, units.FormatInt(api.ScoreRowsMax))
	}
	r.seen[key] = len(r.Rows)
	row := key
	row.Score = score
	r.Rows = append(r.Rows, row)
	r.Places = append(r.Places, place)
	return nil
}

var (
	errTwoScores = errors.New("has two scores for the same chains")
	errRange     = errors.New("is outside 0 to 1")
)

// parseScore parses a score. No score has thousands, so a comma and a point both mark the decimals.
func parseScore(text string) (float64, error) {
	if text == "" {
		return 0, errors.New("the score is missing")
	}
	score, err := units.DecimalPoint.ParseFraction(strings.Replace(text, ",", ".", 1))
	switch {
	case err != nil && !strings.HasSuffix(text, "Inf"):
		return 0, fmt.Errorf("the score %.40q is not a number from 0 to 1", text)
	case err != nil, score < 0, score > 1:
		return 0, fmt.Errorf("the score %.40s %w", text, errRange)
	}
	return score, nil
}
