package postgres

import (
	"slices"
	"strings"
	"testing"
)

// TestSettingsAreRefused: however it is written, a setting that could lose a commit is named with its line.
func TestSettingsAreRefused(t *testing.T) {
	for line, want := range map[string]string{
		"fsync = off":                       "fsync",
		"  FSync 'Of' # faster":             "fsync",
		"fsync=0":                           "fsync",
		"fsync'n'":                          "fsync",
		"full_page_writes = false\r":        "full_page_writes",
		"synchronous_commit = remote_write": "on or remote_apply",
		"synchronous_standby_names = ''":    "must not be set",
		"restore_command = 'cp ''a#'' %p'":  "must not be set",
		"recovery_target_timeline = 1":      "must not be set",
		"restart_after_crash = on":          "must be off",
		"wal_level = minimal":               "replica or logical",
		"wal_receiver_status_interval = 0s": "above 0",
		"max_wal_senders = 2":               "at least 4",
		"superuser_reserved_connections 0":  "at least 1",
		"include 'other.conf'":              "one file",
		"max_connections = many":            "number",
		"work_mem = 'open":                  "syntax",
		"fsync":                             "syntax",
	} {
		_, err := newSettings("# first\n" + line)
		if err == nil || !strings.HasPrefix(err.Error(), "line 2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", line, err, want)
		}
	}
}

// TestSettingsAreRead: the operator's file wins over the defaults, and those over PostgreSQL's.
func TestSettingsAreRead(t *testing.T) {
	s, err := newSettings("#fsync = off\nfsync = true\nmax_wal_senders = '12'\nport = 1\n" +
		"max_replication_slots = 0\nmax_replication_slots = 0x10\n" +
		"wal_receiver_status_interval = 10s\nsynchronous_commit = remote_apply")
	if err != nil {
		t.Fatal(err)
	}
	if s.limits != (limits{30, 8, 12, 0, 64}) || s.commit != "remote_apply" || s.noSlots ||
		!slices.Equal(s.ignored, []string{"port"}) {
		t.Errorf("got limits %v, synchronous_commit %s, and ignored %v", s.limits, s.commit, s.ignored)
	}
}

// TestWithoutUnsafe: only harmless lines stay in postgresql.auto.conf.
func TestWithoutUnsafe(t *testing.T) {
	const harmless = "# Do not edit\nwork_mem = '7MB'\n"
	kept, removed := withoutUnsafe(harmless + "primary_conninfo = 'host=x'\nmax_connections = '5'\nport = '1'\n= =")
	want := []string{"primary_conninfo", "max_connections", "port", "an invalid line"}
	if kept != harmless || !slices.Equal(removed, want) {
		t.Errorf("kept %q, and removed %q", kept, removed)
	}
}
