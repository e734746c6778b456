package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"
)

// configFlag is the flag that names the file of settings.
const configFlag = "config"

// settle sets each flag that is not on the command line from its environment variable
// HOLDFAST_<FLAG> or else from the file that --config names.
func (p *program) settle(flags *pflag.FlagSet) error {
	file, err := p.readSettings(flags)
	if err != nil {
		return err
	}
	var firstErr error
	flags.VisitAll(func(f *pflag.Flag) {
		if firstErr != nil || f.Changed || f.Name == "help" {
			return
		}
		if value, ok := p.env(variable(f.Name)); ok {
			if err := flags.Set(f.Name, value); err != nil {
				firstErr = usage("%s: %w", variable(f.Name), inWords(err))
			}
			return
		}
		if values, ok := file.values[f.Name]; ok {
			if err := setFlag(flags, f, values); err != nil {
				firstErr = usage("%s: %s: %w", file.path, f.Name, inWords(err))
			}
		}
	})
	return firstErr
}

// variable returns the name of a flag's environment variable.
func variable(flag string) string {
	return "HOLDFAST_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// badValue returns the error of an invalid value of a flag, or nil for other errors.
func badValue(err error) *pflag.InvalidValueError {
	bad, _ := errors.AsType[*pflag.InvalidValueError](err)
	return bad
}

// inWords replaces the parser's error about a value by a readable one. The caller adds the
// name of the flag or variable.
func inWords(err error) error {
	bad := badValue(err)
	if bad == nil {
		return err
	}
	switch bad.GetFlag().Value.(type) {
	case unitsValue, *bytesValue, rateValue, *timeValue, *ageValue: // their errors quote the value
		return bad.Unwrap()
	}
	return fmt.Errorf("%q: %w", bad.GetValue(), bad.Unwrap())
}

// setFlag sets a flag to values from a file.
func setFlag(flags *pflag.FlagSet, f *pflag.Flag, values []string) error {
	if l, ok := f.Value.(pflag.SliceValue); ok {
		f.Changed = true
		return l.Replace(values)
	}
	if len(values) != 1 {
		return errors.New("expected one value, not a list")
	}
	return flags.Set(f.Name, values[0])
}

// settings is a file with the values of flags.
type settings struct {
	path   string
	values map[string][]string
}

// readSettings reads the file that --config or HOLDFAST_CONFIG names, if any. Each key must
// be a flag.
func (p *program) readSettings(flags *pflag.FlagSet) (settings, error) {
	path, _ := flags.GetString(configFlag)
	if value, ok := p.env(variable(configFlag)); ok && !flags.Changed(configFlag) {
		path = value
	}
	if path == "" {
		return settings{}, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return settings{}, usage("--config: %w", err)
	}
	data, err := yaml.YAMLToJSONStrict(text)
	if err != nil {
		return settings{}, usage("--config: %s: %w", path, err)
	}
	var keys map[string]any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	if err := dec.Decode(&keys); err != nil {
		return settings{}, usage("--config: %s is not a mapping of flags to values", path)
	}
	s := settings{path: path, values: map[string][]string{}}
	for key, value := range keys {
		if flags.Lookup(key) == nil || key == configFlag || key == "help" {
			return settings{}, usage("--config: %s: %q is not a flag of this command", path, key)
		}
		if s.values[key], err = words(value); err != nil {
			return settings{}, usage("--config: %s: %s: %w", path, key, err)
		}
	}
	return s, nil
}

// words returns a value of a file as it would be on the command line. A mapping becomes
// KEY=VALUE words.
func words(value any) ([]string, error) {
	switch v := value.(type) {
	case string:
		return []string{v}, nil
	case json.Number:
		return []string{v.String()}, nil
	case bool:
		return []string{strconv.FormatBool(v)}, nil
	case []any:
		var all []string
		for _, item := range v {
			one, err := words(item)
			if err != nil || len(one) != 1 {
				return nil, errors.New("expected a list of simple values")
			}
			all = append(all, one...)
		}
		return all, nil
	case map[string]any:
		var all []string
		for key, item := range v {
			one, err := words(item)
			if err != nil || len(one) != 1 {
				return nil, fmt.Errorf("%s: expected one value", key)
			}
			all = append(all, key+"="+one[0])
		}
		slices.Sort(all)
		return all, nil
	}
	return nil, errors.New("a value is missing")
}
