package postgres

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	surveyEvery = 2 * time.Second // how often a primary looks for what is not replicated
	surveyShare = 100             // but it lists its files for at most 1/surveyShare of the time
	surveyNames = 2               // of each kind, since a warning is short
)

// survey finds what a primary has and its replicas lack, and warns of it (docs/internals/rules.md#r5). It fails no
// step: after an error, the last warning stays. Temporary tables and temporary slots do not count.
func (s *server) survey(ctx context.Context) {
	began := time.Now()
	if began.Before(s.surveyDue) {
		return
	}
	suspects := s.suspects()
	s.surveyDue = began.Add(max(surveyEvery, surveyShare*time.Since(began)))
	if !suspects.any() {
		s.warnings.setUnreplicated("")
		return
	}
	// A session sees only the tables of its own database. Of the others, the files tell enough.
	oids := literal("{" + strings.Join(suspects.databases, ",") + "}")
	rows, err := s.query(ctx, `WITH unlogged AS (SELECT datname FROM pg_database WHERE oid::text = ANY(`+oids+`))
		SELECT slot_type || ' slot', slot_name::text FROM pg_replication_slots
			WHERE NOT temporary AND slot_name <> '`+walSlot+`'
		UNION ALL SELECT 'tablespace', spcname FROM pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')
		UNION ALL SELECT CASE relkind WHEN 'S' THEN 'unlogged sequence' ELSE 'unlogged table' END, relname FROM pg_class
			WHERE relpersistence = 'u' AND relkind IN ('r', 'S') AND current_database() IN (TABLE unlogged)
		UNION ALL SELECT 'unlogged tables in database', datname FROM unlogged WHERE datname <> current_database()
		ORDER BY 1, 2`)
	if err == nil {
		s.warnings.setUnreplicated(describe(rows))
	}
}

// suspects is what the files of a server say about things that are not replicated. Most servers have none, and so
// need no query.
type suspects struct {
	slots, tablespaces bool
	databases          []string // the oids of those with an unlogged relation
}

func (x suspects) any() bool { return x.slots || x.tablespaces || len(x.databases) > 0 }

func (s *server) suspects() suspects {
	data := os.DirFS(s.data)
	find := func(pattern string) []string {
		found, _ := fs.Glob(data, pattern) // only a bad pattern is an error
		return found
	}
	isForeign := func(slot string) bool { return path.Base(slot) != walSlot }
	x := suspects{
		slots:       slices.ContainsFunc(find("pg_replslot/*"), isForeign),
		tablespaces: len(find("pg_tblspc/*")) > 0,
	}
	// Only an unlogged relation has a fork with this name.
	for _, fork := range append(find("base/*/*_init"), find("pg_tblspc/*/*/*/*_init")...) {
		x.databases = append(x.databases, path.Base(path.Dir(fork)))
	}
	x.databases = slices.Compact(x.databases)
	return x
}

// describe lists things in words. Each row has a kind and a name, and they are sorted.
func describe(rows []row) string {
	var parts []string
	for len(rows) > 0 {
		kind := rows[0][0]
		var names []string
		for len(rows) > 0 && rows[0][0] == kind {
			names = append(names, strings.ReplaceAll(rows[0][1], ";", "?")) // that would end the warning
			rows = rows[1:]
		}
		part := kind + " " + strings.Join(names[:min(len(names), surveyNames)], " and ")
		if more := len(names) - surveyNames; more > 0 {
			part += fmt.Sprintf(" and %d more", more)
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}

// dropIdleSlots drops the slots of a replica that would keep its WAL for ever. A logical one is of no use any more,
// because the new primary removes catalog rows that it needs. A physical one may belong to a tool that returns, so
// it stays until it is max_wal_size behind. A slot that is in use stays.
func (s *server) dropIdleSlots(ctx context.Context) {
	if slots, _ := os.ReadDir(filepath.Join(s.data, "pg_replslot")); len(slots) == 0 {
		return
	}
	rows, err := s.query(ctx, `SELECT slot_type || ' slot', slot_name, pg_drop_replication_slot(slot_name) FROM (
		SELECT * FROM pg_replication_slots WHERE NOT active AND (slot_type = 'logical' OR
			pg_last_wal_replay_lsn() - restart_lsn > pg_size_bytes(current_setting('max_wal_size')))
		ORDER BY slot_type, slot_name) AS idle`)
	if err != nil {
		s.warnings.condition("cannot drop the slots that keep WAL on this replica: " + err.Error())
		return
	}
	if len(rows) > 0 {
		s.warnings.event("dropped what would keep WAL on this replica for ever: " + describe(rows) +
			"; its consumer needs a new slot on the primary, and has missed writes")
	}
}
