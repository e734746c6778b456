package postgres

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
)

// limits has the values of the settings that must be at least as high on a standby as they were on the primary
// whose WAL it replays. So a standby gets what its data demands, and only a primary gets exactly what the
// operator has set.
type limits [5]int

// limitName is what one of the limits is called.
type limitName struct{ setting, control string }

func limitNames() [len(limits{})]limitName {
	return [...]limitName{
		{"max_connections", "max_connections setting"},
		{"max_worker_processes", "max_worker_processes setting"},
		{"max_wal_senders", "max_wal_senders setting"},
		{"max_prepared_transactions", "max_prepared_xacts setting"},
		{"max_locks_per_transaction", "max_locks_per_xact setting"},
	}
}

// stockLimits returns the defaults of PostgreSQL.
func stockLimits() limits { return limits{100, 8, 10, 0, 64} }

// limitIndex returns the index of a setting among the limits, or -1.
func limitIndex(setting string) int {
	for i, name := range limitNames() {
		if name.setting == setting {
			return i
		}
	}
	return -1
}

// badChecksum is in the warning with which pg_controldata prints the values of a damaged file, and still succeeds.
// Older versions write it to the standard output, and newer ones to the standard error. The locale is always C.
const badChecksum = "CRC checksum does not match"

// control returns the fields of the control file, which needs no running server. It fails if the file is damaged.
func (s *server) control(ctx context.Context) (map[string]string, error) {
	file := filepath.Join(s.data, "global", "pg_control")
	read := func() (string, error) {
		out, err := s.machine.command(ctx, s.version.path("pg_controldata"), s.data).CombinedOutput()
		return string(out), err
	}
	out, err := read()
	// A server may have been writing the file, and only later releases of pg_controldata read it again themselves.
	if strings.Contains(out, badChecksum) {
		out, err = read()
	}
	if strings.Contains(out, badChecksum) {
		return nil, fmt.Errorf("the control file %s is damaged: its checksum is wrong", file)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the control file %s (%w): %s", file, err, oneLine(out))
	}
	fields := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	return fields, nil
}

// raiseLimits raises the limits for the next start to what the data demands, and reports whether any was too low.
// It lowers none, since a restart may replay older WAL again.
func (s *server) raiseLimits(ctx context.Context) (raised bool, err error) {
	fields, err := s.control(ctx)
	if err != nil {
		return false, err
	}
	for i, name := range limitNames() {
		demanded, err := strconv.Atoi(fields[name.control])
		if err != nil {
			return false, fmt.Errorf("the control file in %s has no %s", s.data, name.control)
		}
		if demanded > s.limits[i] {
			s.limits[i] = demanded
			raised = true
		}
	}
	return raised, nil
}
