package redis

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const (
	spareConnections = 1000 // that a server can have beyond maxclients
	surplusMax       = 32   // of those, that clients may hold before they are closed
)

// room keeps clients from using up the connections that the adapter and the replicas need. Redis reserves
// none, so a server starts with a higher limit, and gets it back while a replica cannot connect.
type room struct {
	ceiling uint64 // that the server has started with; 0 = unknown
}

// ceiling returns the maxclients with which a server starts. Redis lowers it if it may open too few files.
func (s *settings) ceiling() uint64 { return max(s.maxClients, defaultMaxClients) + spareConnections }

// makeRoom sets maxclients. If a replica is missing and the server is full, it lifts the limit, and enforces
// it instead by closing the newest connections of clients.
func (s *server) makeRoom(ctx context.Context, i info, missing bool) error {
	now := i.number("maxclients")
	if s.ceiling == 0 {
		s.ceiling = now
	}
	limit := min(s.settings.maxClients, s.ceiling-min(spareConnections, s.ceiling/4))
	used := i.number("connected_clients") + i.number("connected_slaves")
	want := limit
	if missing && used >= limit {
		want = s.ceiling
	}
	if want != now {
		if err := s.link.tell(ctx, command{"CONFIG", "SET", "maxclients", want}); err != nil {
			return err
		}
	}
	if used <= limit+surplusMax {
		return nil
	}
	return s.closeNewest(ctx, used-limit)
}

func (s *server) closeNewest(ctx context.Context, count uint64) error {
	replies, err := s.link.ask(ctx, words("CLIENT LIST TYPE normal"))
	if err != nil {
		return err
	}
	list := textOf(replies[0])
	var ids []uint64 // they grow
	for line := range strings.Lines(list) {
		var id uint64
		if _, err := fmt.Sscanf(line, "id=%d", &id); err == nil && strings.Contains(line, " user="+clientUser+" ") {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	slices.Reverse(ids)
	var kills []command
	for _, id := range ids[:min(count, uint64(len(ids)))] {
		kills = append(kills, command{"CLIENT", "KILL", "ID", id})
	}
	return s.link.tell(ctx, kills...)
}
