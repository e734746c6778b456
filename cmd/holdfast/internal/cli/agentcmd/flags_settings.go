package agentcmd

import (
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/near"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// configFlag is the flag that names the file of settings.
const configFlag = "config"

// settle sets each flag that is not on the command line from its environment variable
// HOLDFAST_<FLAG> or else from the file that --config names.
func settle(p *kit.Program, flags *pflag.FlagSet) error {
	file, err := readSettings(p, flags)
	if err != nil {
		return err
	}
	var firstErr error
	flags.VisitAll(func(f *pflag.Flag) {
		if firstErr != nil || f.Changed || f.Name == "help" {
			return
		}
		if value, ok := p.Env(kit.Variable(f.Name)); ok {
			if err := flags.Set(f.Name, value); err != nil {
				firstErr = kit.Usage("%s: %w", kit.Variable(f.Name), kit.InWords(err))
			}
			return
		}
		if field, ok := file.fields[f.Name]; ok {
			if err := setFlag(flags, f, field); err != nil {
				firstErr = kit.Usage("%s: line %d: %s: %w", file.path, field.Line, f.Name, kit.InWords(err))
			}
		}
	})
	return firstErr
}

// setFlag sets a flag to a value of a file.
func setFlag(flags *pflag.FlagSet, f *pflag.Flag, field yamlfile.Field) error {
	if field.Value.Null() && (field.Value.Text != "~" || !kit.IsPath(f)) {
		return errMissing(field.Value)
	}
	values, err := words(f, field.Value)
	if err != nil {
		return err
	}
	if l, ok := f.Value.(pflag.SliceValue); ok {
		f.Changed = true
		return l.Replace(values)
	}
	if len(values) != 1 {
		return errors.New("expected one value, not a list")
	}
	if f.Value.Type() != "string" {
		return flags.Set(f.Name, yamlfile.Decimal(values[0]))
	}
	noteMisread(f, field)
	return flags.Set(f.Name, values[0])
}

func errMissing(v *yamlfile.Value) error {
	if v.Empty() {
		return errors.New("a value is missing")
	}
	return fmt.Errorf("a value is missing; if you mean the text, write %q with the quotes", v.Text)
}

// settings is a file with the values of flags.
type settings struct {
	path   string
	fields map[string]yamlfile.Field
}

// readSettings reads the file that --config or HOLDFAST_CONFIG names, if any. Each key must
// be a flag.
func readSettings(p *kit.Program, flags *pflag.FlagSet) (settings, error) {
	if value, ok := p.Env(kit.Variable(configFlag)); ok && !flags.Changed(configFlag) {
		if err := flags.Set(configFlag, value); err != nil {
			return settings{}, kit.Usage("%s: %w", kit.Variable(configFlag), kit.InWords(err))
		}
	}
	path, _ := flags.GetString(configFlag)
	if path == "" {
		return settings{}, nil
	}
	text, err := yamlfile.ReadFile(path)
	if err != nil {
		return settings{}, kit.Usage("--config: %w", err)
	}
	file, err := yamlfile.Parse(text)
	if err != nil {
		return settings{}, kit.Usage("--config: %s: %w", path, err)
	}
	if file.Kind != yamlfile.Mapping && !file.Null() {
		return settings{}, kit.Usage(`--config: %s is not a mapping of flags to values: write lines such as "zone: a"`, path)
	}
	s := settings{path: path, fields: map[string]yamlfile.Field{}}
	for _, field := range file.Fields {
		if key := field.Key; flags.Lookup(key) == nil || key == configFlag || key == "help" {
			return settings{}, kit.Usage("--config: %s: line %d: %.80q is not a flag of this command%s",
				path, field.Line, key, near.Hint(key, kit.FlagNames(flags, "")))
		}
		s.fields[field.Key] = field
	}
	return s, nil
}

// words returns a value of a file as the values of a flag. A mapping becomes KEY=VALUE words.
func words(f *pflag.Flag, v *yamlfile.Value) ([]string, error) {
	if v.Empty() {
		return nil, errMissing(v)
	}
	if v.Kind == yamlfile.Scalar {
		return splitList(f, v.Text), nil
	}
	var all []string
	for _, item := range v.Items {
		if len(item.Items) > 1 {
			return nil, errors.New("expected a list of simple values")
		}
		if !item.Plain && strings.Contains(item.Text, ",") { // an item in quotes stays whole
			all = append(all, item.Text)
			continue
		}
		some, err := words(f, item)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	for _, field := range v.Fields {
		switch {
		case field.Value.Kind != yamlfile.Scalar:
			return nil, fmt.Errorf("%.80q: expected one value", field.Key)
		case field.Value.Empty():
			return nil, fmt.Errorf("%.80q: a value is missing; write KEY: VALUE, and put a value with a comma in quotes", field.Key)
		}
		all = append(all, field.Key+"="+mappedValue(f, field.Value))
	}
	if v.Kind == yamlfile.Mapping {
		slices.Sort(all)
	}
	return all, nil
}

// mappedValue returns a value of a mapping as it is written after KEY= on the command line.
func mappedValue(f *pflag.Flag, v *yamlfile.Value) string {
	if f.Name != "capability" && f.Name != "resource" {
		return v.Text
	}
	if v.Misread() != v.Text { // perhaps a number that only YAML knows
		return yamlfile.Decimal(v.Text)
	}
	if f.Name == "resource" || v.Plain {
		return v.Text
	}
	// Quotes make a text of what may be a version or a name. Templates also put them around counts and
	// sizes, as in "8" and "16GiB", which stay numbers.
	c, err := placement.ParseCapability("k=" + v.Text)
	if _, notDecimal := strconv.ParseFloat(v.Text, 64); err == nil && c.IsNumber &&
		(c.Text != "" || notDecimal == nil && strings.Contains(v.Text, ".")) {
		return strconv.Quote(v.Text)
	}
	return v.Text
}

// splitList splits text at commas, as a repeatable flag does. In "note=a,b", where no KEY=VALUE
// follows the comma, it is part of the value.
func splitList(f *pflag.Flag, text string) []string {
	if _, repeatable := f.Value.(pflag.SliceValue); !repeatable {
		return []string{text}
	}
	r := csv.NewReader(strings.NewReader(text))
	r.LazyQuotes, r.FieldsPerRecord = true, -1
	lines, err := r.ReadAll()
	if err != nil {
		return []string{text}
	}
	var all []string
	for _, line := range lines {
		for len(line) > 0 {
			end, pair := 1, strings.Contains(line[0], "=")
			for pair && end < len(line) && !strings.Contains(line[end], "=") {
				end++
			}
			if word := strings.TrimSpace(strings.Join(line[:end], ",")); word != "" {
				all = append(all, word)
			}
			line = line[end:]
		}
	}
	return all
}
