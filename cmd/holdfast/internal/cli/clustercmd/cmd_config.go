package clustercmd

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
)

// ConfigCommand returns the command `holdfast config`.
func ConfigCommand(a *kit.Access) *cobra.Command {
	cmd := kit.Group("config", "Show and change the cluster's configuration",
		"  holdfast config show\n  holdfast config set cooldown=10m balance_moves_max=8")
	cmd.AddCommand(configShowCommand(a), configSetCommand(a), configResetCommand(a))
	return cmd
}

func configShowCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Show the configuration",
		Example: "  holdfast config show",
	}
	at := kit.ConsistencyFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, _ []string) error {
		c, err := s.Config(cmd.Context(), at())
		if err != nil {
			return err
		}
		return printConfig(s, c, func(string) bool { return true })
	})
	return cmd
}

func configSetCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set KEY=VALUE…",
		Short:   "Change the configuration",
		Long:    "Change the configuration. \"holdfast config show\" prints the present values.\n\nKeys:\n" + configKeys(),
		Example: "  holdfast config set cooldown=10m balance_moves_max=8 --reason \"fewer moves at night\"\n  holdfast config set balance_resources=load,bytes,copies disk_full=0.9",
	}
	why := kit.ReasonFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		keys := map[string]any{}
		for _, word := range args {
			key, value, ok := strings.Cut(word, "=")
			if !ok || key == "" {
				return kit.Usage("%q is not KEY=VALUE; holdfast config set --help lists the keys", word)
			}
			key = configKey(key)
			var err error
			if keys[key], err = configValue(key, value); err != nil {
				return kit.Usage("%s: %w", key, err)
			}
		}
		return patchConfig(s, cmd, keys, *why)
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
	return strings.TrimSuffix(kit.Layout(table.String(), kit.WidthPiped, true), "\n")
}

func configResetCommand(a *kit.Access) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "reset KEY…",
		Short:   "Return to the defaults",
		Example: "  holdfast config reset cooldown --reason \"as before\"",
	}
	why := kit.ReasonFlag(cmd)
	cmd.RunE = a.Run(func(s *kit.Session, cmd *cobra.Command, args []string) error {
		keys := map[string]any{}
		for _, key := range args {
			keys[configKey(key)] = nil
		}
		return patchConfig(s, cmd, keys, *why)
	})
	return cmd
}

// configKey returns the key that a name such as score-floor stands for.
func configKey(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "_")) }

// IsBytes reports whether the value of a key is a number of bytes.
func IsBytes(key string) bool {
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
		case IsBytes(key):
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
func patchConfig(s *kit.Session, cmd *cobra.Command, keys map[string]any, why string) error {
	c, err := s.PatchConfig(cmd.Context(), keys, client.Because(why))
	if err != nil {
		return err
	}
	defer warnOfVoters(cmd.Context(), s, keys, c)
	defer warnOfUnknownResources(cmd.Context(), s, keys)
	return printConfig(s, c, func(key string) bool { _, changed := keys[key]; return changed })
}

// printConfig lists the wanted keys.
func printConfig(s *kit.Session, c *api.Config, wanted func(key string) bool) error {
	return s.Print(func(w io.Writer) {
		fields := reflect.ValueOf(c).Elem()
		for i := range fields.NumField() {
			key, _, optional := strings.Cut(fields.Type().Field(i).Tag.Get("json"), ",")
			if !wanted(key) || optional && fields.Field(i).IsZero() { // an older server does not know it
				continue
			}
			text := fmt.Sprint(fields.Field(i).Interface())
			if n, ok := fields.Field(i).Interface().(int64); ok && IsBytes(key) && n > 0 {
				text = kit.FormatBytes(n)
			}
			fmt.Fprintf(w, "%s\t%s\n", key, text)
		}
	})
}
