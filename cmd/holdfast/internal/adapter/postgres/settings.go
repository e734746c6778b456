package postgres

import (
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

//go:embed defaults.conf
var defaults string

// settingLine matches a line of postgresql.conf: nothing or a name and a value, and then perhaps a comment.
var settingLine = regexp.MustCompile(`^\s*(?:([\pL_][\pL\d_.]*)(?:\s*=\s*|\s+|\b)('(?:[^'\\]|\\.|'')*'|[^\s'#=]+))?` +
	`\s*(?:#.*)?$`)

// complaint matches a message of PostgreSQL, and the detail or hint that may follow it.
var complaint = regexp.MustCompile(`(?:LOG|FATAL):  (.*)(?:\n.*(?:DETAIL|HINT):  (.*))?`)

// complaintPlace matches the part of such a message that names a line.
var complaintPlace = regexp.MustCompile(` in file ".*" line (\d+)`)

// setting is a line of postgresql.conf. Both fields are in lower case, and empty if it has no setting.
type setting struct{ name, value string }

func parseSetting(line string) (setting, error) {
	match := settingLine.FindStringSubmatch(strings.ToLower(strings.TrimRight(line, "\r\n")))
	if match == nil {
		return setting{}, errors.New("syntax error: write name = value")
	}
	return setting{match[1], strings.TrimSpace(strings.Trim(match[2], "'"))}, nil
}

// pinned returns the settings that have one safe value. They are on the command line, which no file overrides.
func pinned() []setting {
	return []setting{
		{"fsync", "on"},
		{"full_page_writes", "on"},
		{"hot_standby", "on"},          // the adapter checks a replica with queries
		{"restart_after_crash", "off"}, // it would come back as a primary
		{"data_sync_retry", "off"},
		{"ignore_checksum_failure", "off"},
		{"ignore_invalid_pages", "off"},
		{"zero_damaged_pages", "off"},
	}
}

// check returns an error if the setting could lose a confirmed commit, or keep the adapter from its work.
func (s setting) check() error {
	for _, p := range pinned() {
		if s.name == p.name && boolean(s.value) != p.value {
			return s.mustBe(p.value)
		}
	}
	if strings.HasPrefix(s.name, "recovery_target") {
		return fmt.Errorf("%s must not be set: a replica has to replay all that it has confirmed", s.name)
	}
	switch s.name {
	case "include", "include_dir", "include_if_exists":
		return fmt.Errorf("%s is not supported: put all settings into one file", s.name)
	case "synchronous_standby_names", "primary_conninfo", "primary_slot_name", "promote_trigger_file",
		"restore_command", "recovery_min_apply_delay", "data_directory", "holdfast.version":
		return fmt.Errorf("%s must not be set: the adapter controls replication and the data", s.name)
	case "synchronous_commit":
		if boolean(s.value) != "on" && s.value != "remote_apply" {
			return s.mustBe("on or remote_apply")
		}
	case "wal_level":
		if s.value == "minimal" {
			return s.mustBe("replica or logical")
		}
	case "wal_receiver_status_interval":
		if strings.Trim(s.value, "0. msinhd") == "" {
			return s.mustBe("above 0")
		}
	case "superuser_reserved_connections":
		return s.atLeast(1)
	case "max_wal_senders": // for two replicas and a base backup
		return s.atLeast(4)
	}
	return nil
}

func (s setting) mustBe(what string) error {
	return fmt.Errorf("%s is %q, but must be %s, or a failover could lose commits or fail", s.name, s.value, what)
}

func (s setting) atLeast(least int) error {
	if n, err := strconv.Atoi(s.value); err != nil || n < least {
		return s.mustBe("at least " + strconv.Itoa(least))
	}
	return nil
}

// isOverridden reports whether the adapter has its own value, so that this one does no harm and has no effect.
func (s setting) isOverridden() bool {
	names := []string{
		"listen_addresses", "port", "unix_socket_directories", "hba_file", "ident_file", "wal_retrieve_retry_interval",
	}
	return slices.Contains(names, s.name)
}

// boolean returns "on" or "off" for the ways in which PostgreSQL lets one write those, and else "".
func boolean(value string) string {
	abbreviates := func(word string) bool { return value != "" && strings.HasPrefix(word, value) }
	switch {
	case value == "on", value == "1", abbreviates("true"), abbreviates("yes"):
		return "on"
	case value == "off", value == "of", value == "0", abbreviates("false"), abbreviates("no"):
		return "off"
	}
	return ""
}

// settings are the defaults, followed by the operator's file.
type settings struct {
	text    string
	limits  limits
	commit  string   // the value of synchronous_commit
	ignored []string // names that the adapter overrides
	custom  bool     // the file has a setting that the defaults lack
	noSlots bool     // max_replication_slots is 0
}

// newSettings checks the text of the operator's file.
func newSettings(file string) (settings, error) {
	s := settings{text: defaults + file + "\n", limits: stockLimits(), commit: "on"}
	var stock []setting
	for line := range strings.Lines(defaults) {
		one, _ := parseSetting(line) // every server reads them, so they are valid
		stock = append(stock, one)
		_ = s.add(one)
	}
	for i, line := range strings.Split(file, "\n") {
		one, err := parseSetting(line)
		if err == nil {
			err = s.add(one)
		}
		if err != nil {
			return settings{}, fmt.Errorf("line %d: %w", i+1, err)
		}
		s.custom = s.custom || (one.name != "" && !slices.Contains(stock, one))
	}
	return s, nil
}

// isZero reports whether a number is 0, also in octal or hexadecimal, or with a point.
func isZero(value string) bool { return strings.Trim(value, "+-0x.") == "" }

func (s *settings) add(one setting) (err error) {
	if err := one.check(); err != nil {
		return err
	}
	switch i := limitIndex(one.name); {
	case i >= 0:
		s.limits[i], err = strconv.Atoi(one.value)
		if err != nil {
			return fmt.Errorf("%s is %q, but must be a decimal number", one.name, one.value)
		}
	case one.name == "synchronous_commit":
		s.commit = one.value
	case one.name == "max_replication_slots":
		s.noSlots = isZero(one.value)
	case one.isOverridden():
		s.ignored = append(s.ignored, one.name)
	}
	return nil
}

// blame returns the line of the operator's file at which PostgreSQL's output first complains, and the complaint
// with its hint. The line is 0 if the output names none.
func (s *settings) blame(output string) (line int, why string) {
	for _, found := range complaint.FindAllStringSubmatch(output, -1) {
		why = found[1]
		line = s.lastLineOf(why)
		if place := complaintPlace.FindStringSubmatch(why); place != nil {
			line, _ = strconv.Atoi(place[1])
			why = strings.Replace(why, place[0], "", 1)
		}
		if found[2] != "" {
			why += "; " + strings.TrimSuffix(found[2], ".")
		}
		line -= strings.Count(defaults, "\n")
		if line > 0 {
			return line, why
		}
	}
	return 0, ""
}

// lastLineOf returns the last line of the text that sets a parameter which a message names, or 0. PostgreSQL
// ignores the earlier ones.
func (s *settings) lastLineOf(message string) int {
	message = strings.ToLower(message)
	for i, line := range slices.Backward(strings.Split(s.text, "\n")) {
		one, _ := parseSetting(line) // newSettings has checked it
		if one.name != "" && strings.Contains(message, `parameter "`+one.name+`"`) {
			return i + 1
		}
	}
	return 0
}

// withoutUnsafe returns the lines of a postgresql.auto.conf that may stay, and the names in the others.
func withoutUnsafe(text string) (kept string, removed []string) {
	for line := range strings.Lines(text) {
		one, err := parseSetting(line)
		switch {
		case err != nil:
			removed = append(removed, "an invalid line")
		case one.check() != nil, one.isOverridden(), limitIndex(one.name) >= 0:
			removed = append(removed, one.name)
		default:
			kept += line
		}
	}
	return kept, removed
}
