package kit

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// ReadWithUnits makes package units the parser of every number, duration and boolean flag of a
// command and its subcommands. Variables and files of settings go through the flags.
func ReadWithUnits(cmd *cobra.Command) {
	cmd.Flags().VisitAll(ReadFlagWithUnits)
	cmd.PersistentFlags().VisitAll(ReadFlagWithUnits)
	for _, c := range cmd.Commands() {
		ReadWithUnits(c)
	}
}

// ReadFlagWithUnits is [ReadWithUnits] for one flag.
func ReadFlagWithUnits(f *pflag.Flag) {
	if _, done := f.Value.(unitsValue); done {
		return
	}
	switch f.Value.Type() {
	case "bool":
		f.Value = unitsValue{f.Value, canonical(units.ParseBool)}
	case "int", "int64":
		f.Value = unitsValue{f.Value, canonical(units.ParseInt)}
	case "uint", "uint64":
		f.Value = unitsValue{f.Value, canonical(units.ParseUint)}
	case "float64":
		f.Value = unitsValue{f.Value, canonical(units.ParseFraction)}
	case "duration":
		f.Value = unitsValue{f.Value, canonical(units.ParseDuration)}
	}
}

// canonical returns a function that rewrites text as Go formats its value.
func canonical[T any](parse func(string) (T, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		value, err := parse(text)
		return fmt.Sprint(value), err
	}
}

// unitsValue is the value of a flag whose text is rewritten before it is set.
type unitsValue struct {
	pflag.Value
	rewrite func(string) (string, error)
}

// Set implements pflag.Value. What only the flag itself can read, such as 0x10, remains valid.
func (v unitsValue) Set(text string) error {
	plain, err := v.rewrite(text)
	if err == nil {
		return v.Value.Set(plain)
	}
	if v.Value.Set(text) == nil {
		return nil
	}
	return err
}

// BytesValue is the value of a flag for a number of bytes. 0 is shown as nothing.
type BytesValue int64

// Set implements pflag.Value.
func (b *BytesValue) Set(text string) error {
	n, err := units.ParseSize(text)
	*b = BytesValue(n)
	return err
}

// String implements pflag.Value.
func (b *BytesValue) String() string {
	if *b == 0 {
		return ""
	}
	return strings.Replace(strings.Replace(FormatBytes(int64(*b)), ".0 ", " ", 1), " ", "", 1)
}

// Type implements pflag.Value.
func (b *BytesValue) Type() string { return "bytes" }

// RateValue is the value of a flag for a number of bytes per second.
type RateValue struct{ *BytesValue }

// Set implements pflag.Value.
func (r RateValue) Set(text string) error {
	n, err := units.ParseRate(text)
	*r.BytesValue = BytesValue(n)
	return err
}

// TimeValue is the value of a flag for a time, in a form that servers of every version read: RFC
// 3339, or a duration ago. A duration stays one, so that the server's clock counts. -3s is
// 3s ago, too.
type TimeValue string

// Set implements pflag.Value.
func (t *TimeValue) Set(text string) error {
	if text == "" {
		*t = ""
		return nil
	}
	if ago, ok := units.ParseAgo(strings.TrimPrefix(text, "-")); ok {
		*t = TimeValue(units.FormatDurationExact(ago))
		return nil
	}
	at, err := units.ParseTime(text, time.Now())
	*t = TimeValue(at.UTC().Format(time.RFC3339Nano))
	return err
}

// String implements pflag.Value.
func (t *TimeValue) String() string { return string(*t) }

// Type implements pflag.Value.
func (t *TimeValue) Type() string { return "string" }

// AgeValue is the value of a flag for how long ago something was. It also takes the time.
type AgeValue time.Duration

// Set implements pflag.Value.
func (a *AgeValue) Set(text string) error {
	now := time.Now()
	at, err := units.ParseTime(strings.TrimPrefix(text, "-"), now)
	*a = AgeValue(now.Sub(at))
	return err
}

// String implements pflag.Value.
func (a *AgeValue) String() string { return time.Duration(*a).String() }

// Type implements pflag.Value.
func (a *AgeValue) Type() string { return "duration" }

// Variable returns the name of a flag's environment variable.
func Variable(flag string) string {
	return "HOLDFAST_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// BadValue returns the error of an invalid value of a flag, or nil for other errors.
func BadValue(err error) *pflag.InvalidValueError {
	bad, _ := errors.AsType[*pflag.InvalidValueError](err)
	return bad
}

// InWords replaces the parser's error about a value by a readable one. The caller adds the
// name of the flag or variable.
func InWords(err error) error {
	bad := BadValue(err)
	if bad == nil {
		return err
	}
	switch bad.GetFlag().Value.(type) {
	case unitsValue, *BytesValue, RateValue, *TimeValue, *AgeValue: // their errors quote the value
		return bad.Unwrap()
	}
	return fmt.Errorf("%q: %w", bad.GetValue(), bad.Unwrap())
}
