package redis

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// info has the fields of a reply to INFO.
type info map[string]string

func infoCommand() command { return words("INFO clients memory persistence replication keyspace") }

func parseInfo(reply any) info {
	text := textOf(reply)
	fields := info{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields
}

// number returns a field, or 0 if it is missing.
func (i info) number(name string) uint64 {
	n, _ := strconv.ParseUint(i[name], 10, 64)
	return n
}

func (i info) leads() bool { return i["role"] == "master" }

func (i info) loading() bool { return i["loading"] == "1" || i["async_loading"] == "1" }

// history returns the id of the stream of writes to which the offset refers.
func (i info) history() string { return i["master_replid"] }

func (i info) hasKeys() bool {
	for name, value := range i {
		if strings.HasPrefix(name, "db") && strings.HasPrefix(value, "keys=") {
			return true
		}
	}
	return false
}

// view is what a server said about itself at one moment.
type view struct {
	info
	end *placement.Position // of its data; nil = that has no token
}

// hasToken reports whether t is the last token in the data.
func (v view) hasToken(t placement.Token) bool { return v.end != nil && v.end.Token == t }

// writeToken returns the command that stores a token.
func writeToken(t placement.Token) command {
	code := fmt.Sprintf("#!lua name=holdfast\nredis.register_function('token_%d', function() end)", t)
	return words("FUNCTION LOAD REPLACE", code)
}

// parseToken returns the token in a reply to FUNCTION LIST, or 0.
func parseToken(reply any) placement.Token {
	_, rest, _ := strings.Cut(fmt.Sprintf("%s", reply), " token_")
	digits, _, _ := strings.Cut(rest, " ")
	token, _ := strconv.ParseUint(digits, 10, 64)
	return token
}

// look reads the token before and after the offset. If it is the same, both are of one moment. A
// transaction would be refused when the memory is full.
func (l *link) look(ctx context.Context) (view, error) {
	list := words("FUNCTION LIST LIBRARYNAME holdfast")
	for {
		replies, err := l.ask(ctx, list, infoCommand(), list)
		if err != nil {
			return view{}, err
		}
		token := parseToken(replies[0])
		if token != parseToken(replies[2]) {
			continue
		}
		v := view{info: parseInfo(replies[1])}
		offset, err := strconv.ParseUint(v.info["master_repl_offset"], 10, 64)
		if err != nil {
			return view{}, fmt.Errorf("redis-server tells no offset: %w", err)
		}
		if token != 0 {
			v.end = &placement.Position{Token: token, Offset: offset}
		}
		return v, nil
	}
}

// info works also while the server loads data.
func (l *link) info(ctx context.Context) (info, error) {
	replies, err := l.ask(ctx, infoCommand())
	if err != nil {
		return nil, err
	}
	return parseInfo(replies[0]), nil
}

// withoutLimit returns commands so that maxmemory neither refuses them, nor evicts keys between them.
// Clients must be locked out.
func (i info) withoutLimit(commands ...command) []command {
	if i.number("maxmemory") == 0 {
		return commands
	}
	out := []command{words("CONFIG SET maxmemory 0")}
	out = append(out, commands...)
	return append(out, words("CONFIG SET maxmemory", i["maxmemory"]))
}
