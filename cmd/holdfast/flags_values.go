package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// readWithUnits makes package units the parser of every number, duration and boolean flag of a
// command and its subcommands. Variables and files of settings go through the flags.
func readWithUnits(cmd *cobra.Command) {
	cmd.Flags().VisitAll(readFlagWithUnits)
	cmd.PersistentFlags().VisitAll(readFlagWithUnits)
	for _, c := range cmd.Commands() {
		readWithUnits(c)
	}
}

func readFlagWithUnits(f *pflag.Flag) {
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

// bytesValue is the value of a flag for a number of bytes. 0 is shown as nothing.
type bytesValue int64

// Set implements pflag.Value.
func (b *bytesValue) Set(text string) error {
	n, err := units.ParseSize(text)
	*b = bytesValue(n)
	return err
}

// String implements pflag.Value.
func (b *bytesValue) String() string {
	if *b == 0 {
		return ""
	}
	return strings.Replace(strings.Replace(formatBytes(int64(*b)), ".0 ", " ", 1), " ", "", 1)
}

// Type implements pflag.Value.
func (b *bytesValue) Type() string { return "bytes" }

// rateValue is the value of a flag for a number of bytes per second.
type rateValue struct{ *bytesValue }

// Set implements pflag.Value.
func (r rateValue) Set(text string) error {
	n, err := units.ParseRate(text)
	*r.bytesValue = bytesValue(n)
	return err
}

// timeValue is the value of a flag for a time, in a form that servers of every version read: RFC
// 3339, or a duration ago. A duration stays one, so that the server's clock counts. -3s is
// 3s ago, too.
type timeValue string

// Set implements pflag.Value.
func (t *timeValue) Set(text string) error {
	if text == "" {
		*t = ""
		return nil
	}
	if ago, ok := units.ParseAgo(strings.TrimPrefix(text, "-")); ok {
		*t = timeValue(units.FormatDurationExact(ago))
		return nil
	}
	at, err := units.ParseTime(text, time.Now())
	*t = timeValue(at.UTC().Format(time.RFC3339Nano))
	return err
}

// String implements pflag.Value.
func (t *timeValue) String() string { return string(*t) }

// Type implements pflag.Value.
func (t *timeValue) Type() string { return "string" }

// ageValue is the value of a flag for how long ago something was. It also takes the time.
type ageValue time.Duration

// Set implements pflag.Value.
func (a *ageValue) Set(text string) error {
	now := time.Now()
	at, err := units.ParseTime(strings.TrimPrefix(text, "-"), now)
	*a = ageValue(now.Sub(at))
	return err
}

// String implements pflag.Value.
func (a *ageValue) String() string { return time.Duration(*a).String() }

// Type implements pflag.Value.
func (a *ageValue) Type() string { return "duration" }
