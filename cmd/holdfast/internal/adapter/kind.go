package adapter

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// Kind is the database that an adapter runs.
type Kind string

// The databases of the built-in adapters.
const (
	Postgres Kind = "PostgreSQL"
	Redis    Kind = "Redis"
)

// CheckKind returns an error if a directory has a copy of another database. It changes nothing. What it cannot
// read is left to [Run], which reports that.
func CheckKind(dir string, own Kind) error {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		found := kindOf(filepath.Join(dir, e.Name()))
		if found != "" && found != own {
			return fmt.Errorf("%s holds copies of %s, such as %s: use the adapter for that, or another directory",
				dir, found, e.Name())
		}
	}
	return nil
}

// kindOf returns the database of a copy, or "" if it has none. The adapters in Python have the same files. If a
// copy has those of both, PostgreSQL's count, so that one adapter still starts.
func kindOf(path string) Kind {
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return exists(filepath.Join(path, name)) })
	}
	switch {
	case !has(chainFile):
		return ""
	case has("data/PG_VERSION", "new/PG_VERSION", "side/PG_VERSION", "hba.conf"):
		return Postgres
	case has("redis.conf", "dump.rdb"):
		return Redis
	}
	return ""
}
