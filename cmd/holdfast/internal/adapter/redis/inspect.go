package redis

import (
	"context"
	"net"
	"slices"
)

// inspect looks at the server, and undoes what somebody with the adapter's login has changed.
func (s *server) inspect(ctx context.Context) (view, error) {
	v, err := s.link.look(ctx)
	if err != nil {
		return v, err
	}
	if v.loading() {
		return v, errLoading
	}
	if err := s.checkSettings(ctx, v); err != nil {
		return v, err
	}
	if !s.hasItsRole(v) {
		s.warn("the server had a role or a token that no step gave it, so its data has no position")
		s.doubt()
	}
	return s.settle(ctx, v)
}

// hasItsRole reports whether the server is sealed, or leads or follows as a step has said.
func (s *server) hasItsRole(v view) bool {
	if v.leads() {
		return v.hasToken(s.led)
	}
	port := v.info["master_port"]
	return port == "0" || net.JoinHostPort(v.info["master_host"], port) == s.source.address
}

func (s *server) checkSettings(ctx context.Context, v view) error {
	checked := append(checkedSettings(), fixed{
		name:  "replica-announce-ip",
		value: string(s.Node),
		why:   "a primary knows its replicas by it",
	})
	// The adapter's connection would outlast a change of these, which keeps every new client out.
	host, port, _ := net.SplitHostPort(s.address) // the adapter has made it
	checked = append(checked,
		fixed{name: "bind", value: host, why: "clients connect there"},
		fixed{name: "port", value: port, why: "clients connect there"},
	)
	get := words("CONFIG GET")
	for _, f := range checked {
		get = append(get, f.name)
	}
	replies, err := s.link.ask(ctx, get)
	if err != nil {
		return err
	}
	values := map[string]string{}
	for pair := range slices.Chunk(texts(replies[0]), 2) {
		values[pair[0]] = pair[len(pair)-1]
	}
	var changes []command
	for _, f := range checked {
		if values[f.name] == f.value {
			continue
		}
		s.warn("%s was %.40q, and is %s again: %s", f.name, values[f.name], f.value, f.why)
		changes = append(changes, words("CONFIG SET", f.name, f.value))
		if f.alters && !v.leads() {
			s.doubt()
		}
	}
	return s.link.tell(ctx, changes...)
}
