package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
)

// links says whom a server talks to. The zero value is nobody.
type links struct {
	source   string // conninfo of the primary that it follows
	replicas string // logins that may connect, and whose answers count; sorted, with spaces between them
	acks     int    // so many of them confirm a commit; at least one, unless alone is set
	alone    bool
	clients  bool
}

// logins returns the users that may have a session.
func (l links) logins() []string {
	logins := append(strings.Fields(l.replicas), "postgres")
	if l.clients {
		logins = append(logins, "app")
	}
	return logins
}

// replicaList has "nobody", because an empty list would confirm commits without a replica.
func (l links) replicaList() string {
	return strings.Join(strings.Fields("nobody "+l.replicas), ",")
}

// standbyNames returns the value of synchronous_standby_names.
func (l links) standbyNames() string {
	if l.alone {
		return ""
	}
	return fmt.Sprintf("ANY %d (%s)", max(l.acks, 1), l.replicaList())
}

// configuration returns the text of each file that the adapter writes for the server.
func (s *server) configuration() map[string]string {
	method := "scram-sha-256"
	switch {
	case !s.links.clients:
		method = "reject"
	case s.machine.password == "":
		method = "trust"
	}
	retry := "500ms"
	if s.links.source == "" {
		retry = "1h" // the wait shows that the replay is complete
	}
	return map[string]string{
		"ident.conf": `adapter "` + s.machine.user + "\" postgres\n",
		"hba.conf": "local all,replication postgres peer map=adapter\n" +
			"host postgres,replication " + s.links.replicaList() + " all scram-sha-256\n" +
			"host postgres app all " + method + "\n",
		"postgresql.conf": s.machine.settings.text +
			"synchronous_standby_names = '" + s.links.standbyNames() + "'\n" +
			"primary_conninfo = '" + s.links.source + "'\n" +
			"wal_retrieve_retry_interval = " + retry + "\n" +
			fmt.Sprintf("holdfast.version = %d\n", s.revision),
	}
}

// configure writes the files for new links.
func (s *server) configure(l links) error {
	s.links = l
	s.revision++
	s.linked = false
	s.sealed = false
	s.open = s.open || l.clients
	if l.source != "" {
		if err := removeDurably(s.file(promotingFile)); err != nil {
			return err
		}
	}
	files := s.configuration()
	for _, name := range slices.Sorted(maps.Keys(files)) { // holdfast.version is in the last one
		if err := replaceFile(s.file(name), files[name], false); err != nil {
			return err
		}
	}
	return nil
}

// hasLinks reports whether the server talks to exactly these.
func (s *server) hasLinks(l links) bool { return s.linked && s.links == l }

// link changes whom the server talks to. When it succeeds, all others are disconnected.
func (s *server) link(ctx context.Context, l links) error {
	if s.hasLinks(l) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	if err := s.untilItAnswers(ctx); err != nil {
		return err
	}
	allowed := l.logins()
	isGone := func(login string) bool { return !slices.Contains(allowed, login) }
	narrows := !s.linked || slices.ContainsFunc(s.links.logins(), isGone)
	if !l.clients { // they would use it up
		s.useReserve()
	}
	if err := s.configure(l); err != nil {
		return err
	}
	if err := s.postmaster.Signal(syscall.SIGHUP); err != nil {
		return err
	}
	// The postmaster passes the signal on, and forks nothing until it has read hba.conf.
	reloaded := fmt.Sprintf("SELECT current_setting('holdfast.version') = '%d'", s.revision)
	if err := s.untilTrue(ctx, "postgres to reload", reloaded); err != nil {
		return err
	}
	if narrows {
		if err := s.evict(ctx, allowed); err != nil {
			return err
		}
	}
	s.linked = true
	s.open = l.clients
	return nil
}

// evict ends all sessions but those of some logins. A commit that waits for replicas gets no answer.
// pg_terminate_backend would miss a session that has not logged in yet, and still could.
func (s *server) evict(ctx context.Context, logins []string) error {
	all, err := s.processes()
	if err != nil {
		return err
	}
	rows, err := s.query(ctx, "SELECT pid FROM pg_stat_activity WHERE usesysid IS NULL OR usename = ANY("+
		literal("{"+strings.Join(logins, ",")+"}")+")")
	if err != nil {
		return err
	}
	spared := append(idsIn(rows), s.postmaster.Pid)
	var sessions []int
	for _, p := range all {
		if !slices.Contains(spared, p.id) && !p.ignoresTerm { // the logging collector does, but no session
			sessions = append(sessions, p.id)
		}
	}
	terminateTogether(sessions)
	return s.end(ctx, sessions)
}

// terminateTogether lets no session go on before all have been told to end. A session that ends while its commit
// waits for replicas makes that commit visible. Another one could else find it there, and confirm a retry that
// has nothing left to write.
func terminateTogether(ids []int) {
	var held []int
	for _, id := range ids {
		if readProcess(id).state != "T" { // somebody else has paused that one
			held = append(held, id)
		}
	}
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGTERM, syscall.SIGCONT} {
		for _, id := range held {
			send(id, signal)
		}
	}
}

// end ends sessions. One whose peer does not read its last message needs a second signal.
func (s *server) end(ctx context.Context, ids []int) error {
	return s.until(ctx, "sessions to end", func() (bool, error) {
		ids = slices.DeleteFunc(ids, func(id int) bool { return !send(id, syscall.SIGTERM) })
		return len(ids) == 0, nil
	})
}

// idsIn returns the process ids in the first column.
func idsIn(rows []row) (ids []int) {
	for _, r := range rows {
		if id := int(r.number(0)); id > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}
