package main

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

func configCommand(a *access) *cobra.Command {
	cmd := group("config", "Show and change the cluster's configuration", "  holdfast config show\n  holdfast config set cooldown=10m balance_moves_max=8")
	cmd.AddCommand(configShowCommand(a), configSetCommand(a), configResetCommand(a))
	return cmd
}

func configShowCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Show the configuration",
		Example: "  holdfast config show",
	}
	at := level(cmd)
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, _ []string) error {
		c, err := s.Config(cmd.Context(), at())
		if err != nil {
			return err
		}
		return s.printConfig(c, func(string) bool { return true })
	})
	return cmd
}

func configSetCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set KEY=VALUE…",
		Short:   "Change the configuration",
		Long:    "Change the configuration. \"holdfast config show\" prints the present values.\n\nKeys:\n" + configKeys(),
		Example: "  holdfast config set cooldown=10m balance_moves_max=8 --reason \"fewer moves at night\"\n  holdfast config set balance_resources=load,bytes,copies disk_full=0.9",
	}
	why := reason(cmd)
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, args []string) error {
		keys := map[string]any{}
		for _, word := range args {
			key, value, ok := strings.Cut(word, "=")
			if !ok || key == "" {
				return usage("%q is not KEY=VALUE; holdfast config set --help lists the keys", word)
			}
			key = configKey(key)
			var err error
			if keys[key], err = configValue(key, value); err != nil {
				return usage("%s: %w", key, err)
			}
		}
		return s.patchConfig(cmd, keys, *why)
	})
	return cmd
}

// configKeys returns a table of the keys with their meanings.
func configKeys() string {
	var table strings.Builder
	for field := range reflect.TypeFor[api.Config]().Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fmt.Fprintf(&table, "  %s\t%s\n", key, field.Tag.Get("doc"))
	}
	return strings.TrimSuffix(layout(table.String(), widthPiped, true), "\n")
}

func configResetCommand(a *access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "reset KEY…",
		Short:   "Return to the defaults",
		Example: "  holdfast config reset cooldown --reason \"as before\"",
	}
	why := reason(cmd)
	cmd.RunE = a.run(func(s *session, cmd *cobra.Command, args []string) error {
		keys := map[string]any{}
		for _, key := range args {
			keys[configKey(key)] = nil
		}
		return s.patchConfig(cmd, keys, *why)
	})
	return cmd
}

// configKey returns the key that a name such as score-floor stands for.
func configKey(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "_")) }

// isBytes reports whether the value of a key is a number of bytes.
func isBytes(key string) bool {
	return strings.HasSuffix(key, "_size_max") || strings.HasSuffix(key, "_bandwidth")
}

// configValue returns the value of a key in the form that servers of every version read. The server
// judges ranges, and keys that this build does not know.
func configValue(key, text string) (any, error) {
	value, err := typedConfigValue(key, text)
	var n json.Number
	switch {
	case err == nil && value != nil, units.IsAmbiguous(err):
		return value, err
	case json.Unmarshal([]byte(text), &n) == nil && !strings.HasPrefix(text, `"`) && (err == nil || text[0] == '-'):
		return n, nil
	}
	return text, err
}

// typedConfigValue parses text by the type of a key. It returns nil for text and for unknown keys.
func typedConfigValue(key, text string) (any, error) {
	for f := range reflect.TypeFor[api.Config]().Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != key {
			continue
		}
		switch kind := f.Type.Kind(); {
		case f.Type == reflect.TypeFor[api.Names]():
			return strings.Fields(strings.ReplaceAll(text, ",", " ")), nil
		case f.Type == reflect.TypeFor[api.Duration](), f.Type == reflect.TypeFor[api.HalfLife](), key == "evict_after":
			d, err := units.ParseDuration(text)
			return units.FormatDurationExact(d), err
		case isBytes(key):
			return units.ParseRate(text)
		case kind == reflect.Int, kind == reflect.Int64, f.Type == reflect.TypeFor[json.Number]():
			return units.ParseInt(text)
		case kind == reflect.Float64:
			return units.ParseFraction(text)
		}
	}
	return nil, nil
}

// patchConfig changes keys and shows their new values.
func (s *session) patchConfig(cmd *cobra.Command, keys map[string]any, why string) error {
	c, err := s.PatchConfig(cmd.Context(), keys, client.Because(why))
	if err != nil {
		return err
	}
	defer s.warnOfVoters(cmd.Context(), keys, c)
	defer s.warnOfUnknownResources(cmd.Context(), keys)
	return s.printConfig(c, func(key string) bool { _, changed := keys[key]; return changed })
}

// printConfig lists the wanted keys.
func (s *session) printConfig(c *api.Config, wanted func(key string) bool) error {
	return s.print(func(w io.Writer) {
		fields := reflect.ValueOf(c).Elem()
		for i := range fields.NumField() {
			key, _, optional := strings.Cut(fields.Type().Field(i).Tag.Get("json"), ",")
			if !wanted(key) || optional && fields.Field(i).IsZero() { // an older server does not know it
				continue
			}
			text := fmt.Sprint(fields.Field(i).Interface())
			if n, ok := fields.Field(i).Interface().(int64); ok && isBytes(key) && n > 0 {
				text = formatBytes(n)
			}
			fmt.Fprintf(w, "%s\t%s\n", key, text)
		}
	})
}
