package redis

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
)

// clientRules are the rights of clients. They cannot pose as replicas, change the server's role, or replace
// the function that holds the token.
const clientRules = "~* &* +@all -@admin -function -migrate +role"

// defaultSettings apply unless the operator's file has a line with the same name. They have these reasons:
//
//   - save limits what a power cut loses.
//   - The two settings for a diskless sync let a full sync start at once.
//   - With repl-timeout and the period of pings, a broken full sync delays a seal by only 10 s.
//   - After busy-reply-threshold, a slow script can be killed, and other clients get BUSY.
//   - With the interval for events, a server that loads data tells its progress.
//   - With sanitize-dump-payload, a damaged value in RESTORE crashes no server.
const defaultSettings = `save 60 1
repl-diskless-sync yes
repl-diskless-sync-delay 0
repl-timeout 10
repl-ping-replica-period 3
busy-reply-threshold 500
loading-process-events-interval-bytes 262144
sanitize-dump-payload clients
`

// defaultMaxClients is that of Redis.
const defaultMaxClients = 10000

// trailingComment matches a line in which a word that begins with # follows a value, outside of quotes.
var trailingComment = regexp.MustCompile(`^\S+(?:\s+(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[^\s"']+))+\s+#`)

// fixed is a setting that must have one value.
type fixed struct {
	name, value string
	why         string
	alters      bool // another value lets a replica's data differ from that of its primary
}

// checkedSettings returns the fixed settings that can change while a server runs. Every step checks them.
func checkedSettings() []fixed {
	return []fixed{
		{"appendonly", "no", "the append-only file has no replication offset; use save", false},
		{"repl-diskless-load", "swapdb", "a full sync that breaks off must leave the old data", false},
		{"repl-backlog-ttl", "0", "without a backlog, writes do not move the offset", false},
		{"replica-read-only", "yes", "a replica must have only its primary's writes", true},
		{"replica-ignore-maxmemory", "yes", "a replica must not evict keys that it has confirmed", true},
		{"propagation-error-behavior", "panic-on-replicas", "a replica must not confirm a write that failed", false},
		{"replica-serve-stale-data", "yes", "a sealed copy must tell its position", false},
		{"min-replicas-to-write", "0", "a primary writes its token before it has replicas; use WAIT", false},
		{"stop-writes-on-bgsave-error", "no", "a full disk must not stop a failover", false},
	}
}

// fixedSettings returns all fixed settings.
func fixedSettings() []fixed {
	return append(checkedSettings(),
		fixed{name: "dbfilename", value: dumpFile, why: "the adapter looks for the data there"},
		fixed{name: "logfile", value: logFile, why: "the adapter reads the log"},
		fixed{name: "rdbchecksum", value: "yes", why: "damaged data must not keep its position"},
		fixed{name: "daemonize", value: "no", why: "the adapter must be able to kill the server"},
		fixed{name: "supervised", value: "no", why: "the adapter supervises the server"},
		fixed{name: "cluster-enabled", value: "no", why: "Holdfast chooses the primary"},
		fixed{name: "protected-mode", value: "no", why: "the adapter requires passwords by itself"},
	)
}

// whyRefused returns why a setting may have no value at all, or "".
func whyRefused(name string) string {
	switch name {
	case "bind", "bind-source-addr", "port", "tls-port", "tls-replication", "unixsocket":
		return "a server listens at the adapter's HOST, and at the port in its chain's label"
	case "dir", "pidfile":
		return "each copy has a directory of its own"
	case "replicaof", "masteruser", "masterauth", "replica-announce-ip":
		return "the adapter connects the replicas"
	case "requirepass", "aclfile":
		return "the adapter must be able to lock clients out; set REDIS_PASSWORD"
	case "rename-command":
		return `the adapter needs the commands; take one from clients in the line "user default"`
	case "include":
		return "the adapter must check every setting; put them all in this file"
	case "loadmodule":
		return "a module can write what is not replicated"
	}
	return ""
}

// settings are the operator's.
type settings struct {
	lines      []string // that Redis gets as they are
	names      []string // of those lines
	denied     []string // ACL rules that take more commands from clients
	maxClients uint64
}

// readSettings reads a file in the format of redis.conf. path may be "". With [adapter.ErrNoReplicas], it returns
// the settings too.
func readSettings(path string) (settings, error) {
	s := settings{maxClients: defaultMaxClients}
	text, err := adapter.ReadSettings(path)
	if err != nil {
		return s, err
	}
	var noReplicas error
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if err := s.add(line); err != nil {
			return s, fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
		if dualChannel.MatchString(line) {
			noReplicas = fmt.Errorf("%s:%d: dual-channel-replication-enabled must be no, or %w",
				path, i+1, adapter.ErrNoReplicas)
		}
	}
	if s.maxClients == 1 {
		return s, fmt.Errorf("%s: maxclients 1 leaves no connection for a client: "+
			"the adapter takes one, and so does each replica", path)
	}
	return s, noReplicas
}

// dualChannel turns on Valkey's second channel. That needs the command SYNC, which a replica's login may not send.
var dualChannel = regexp.MustCompile(`(?i)^dual-channel-replication-enabled\s+["']?yes`)

// add takes one line, unless it would break what the adapter relies on.
func (s *settings) add(line string) error {
	words := strings.Fields(line)
	name := canonical(words[0])
	value := strings.Trim(strings.Join(words[1:], " "), `"'`)
	if !regexp.MustCompile(`^[a-z0-9_-]+$`).MatchString(name) {
		return fmt.Errorf("%.40q is not the name of a setting", words[0])
	}
	if why := whyRefused(name); why != "" {
		return fmt.Errorf("%s cannot be set: %s", name, why)
	}
	if trailingComment.MatchString(line) {
		return fmt.Errorf("%s has a trailing comment: a comment must be on a line of its own", name)
	}
	for _, f := range fixedSettings() {
		if f.name == name && !strings.EqualFold(value, f.value) {
			return fmt.Errorf("%s must be %s: %s", name, f.value, f.why)
		}
	}
	switch name {
	case "user":
		return s.addUser(words[1:])
	case "maxclients":
		limit, err := strconv.ParseUint(value, 10, 31)
		if err != nil || limit == 0 {
			return fmt.Errorf("maxclients is %.40q, but must be a positive number", value)
		}
		s.maxClients = limit
	default:
		s.lines = append(s.lines, line)
		s.names = append(s.names, name)
	}
	return nil
}

// canonical returns the present name of a setting that has an older one too.
func canonical(name string) string {
	name = strings.ToLower(name)
	if name == "lua-time-limit" {
		return "busy-reply-threshold"
	}
	return strings.ReplaceAll(name, "slave", "replica")
}

// addUser takes the words after "user". They may only take commands from clients.
func (s *settings) addUser(words []string) error {
	if len(words) == 0 || words[0] != "default" {
		return errors.New("the only user can be default: the adapter could not lock another one out")
	}
	want := strings.Fields("default off " + clientRules)
	more := words[min(len(want), len(words)):]
	grants := func(rule string) bool { return !strings.HasPrefix(rule, "-") }
	if !slices.Equal(words[:len(words)-len(more)], want) || slices.ContainsFunc(more, grants) {
		return fmt.Errorf(`this line must be "user default off %s", and may end with rules like -keys`, clientRules)
	}
	s.denied = append(s.denied, more...)
	return nil
}

// rights returns the ACL rules of clients. The debugger for scripts would let one of them halt the server.
func (s *settings) rights() []string {
	return slices.Concat(strings.Fields(clientRules), []string{"-script|debug"}, s.denied)
}

// text returns the lines that all servers of the machine have.
func (s *settings) text() string {
	var b strings.Builder
	for line := range strings.Lines(defaultSettings) {
		if !slices.Contains(s.names, strings.Fields(line)[0]) {
			b.WriteString(line)
		}
	}
	for _, line := range s.lines {
		fmt.Fprintln(&b, line)
	}
	for _, f := range fixedSettings() {
		fmt.Fprintln(&b, f.name, f.value)
	}
	fmt.Fprintln(&b, "user default off", strings.Join(s.rights(), " "))
	return b.String()
}
