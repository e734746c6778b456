package redis

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/placement"
)

// proof says whether the end of a server's data is its position (docs/internals/rules.md#r6).
type proof struct {
	mark    *mark // that may be on disk
	adopted bool  // the data that the server has loaded was compared with the mark
	blank   bool  // it was empty outside of the members, and has had no token since

	// doubted says that the copy may lack writes that it has confirmed. Such a copy gets a history that no
	// primary knows, so that only a full sync fills it. A partial one would pass through positions that are
	// too low.
	doubted bool
	history string // that one; "" = it has none yet
}

// mark says where a sealed copy was when it began to save. It is written before the data, and holds only for
// data that ends exactly there. So a save that fails or is lost leaves no position.
type mark struct {
	Token   placement.Token `json:"token"`
	Offset  uint64          `json:"offset"`
	History string          `json:"history"`
}

// position returns the position of the copy, or nil.
func (p *proof) position(v view) *placement.Position {
	switch {
	case v.end == nil && p.blank && !v.hasKeys():
		return &placement.Position{}
	case p.doubted:
		return nil
	}
	return v.end
}

// adopt judges the data with which a server has started.
func (p *proof) adopt(v view) {
	m := p.mark
	p.adopted = true
	p.blank = m != nil && m.Token == 0
	p.doubted = m == nil || !v.hasToken(m.Token) || v.end.Offset != m.Offset || v.history() != m.History
}

// doubt takes the position away until the next full sync.
func (p *proof) doubt() {
	p.doubted = true
	p.history = ""
}

// settle brings the proof up to date. It returns a newer view if it has changed the server.
func (s *server) settle(ctx context.Context, v view) (view, error) {
	if !s.adopted {
		s.adopt(v)
	}
	if v.end != nil {
		s.blank = false
	}
	switch {
	case s.doubted && s.history == "":
		return s.disown(ctx, v)
	case s.doubted && v.history() != s.history: // by a full sync, or by a promotion
		s.doubted = false
	}
	return v, nil
}

// disown seals the server under a new history. Redis makes one up whenever it becomes a primary.
func (s *server) disown(ctx context.Context, v view) (view, error) {
	if err := s.seal(ctx); err != nil {
		return v, err
	}
	if err := s.link.tell(ctx, v.withoutLimit(words("REPLICAOF NO ONE"), s.followNobody())...); err != nil {
		return v, err
	}
	v, err := s.link.look(ctx)
	s.history = v.history()
	return v, err
}

// readMark reads the mark before a server starts. One that cannot be understood proves nothing. Neither does
// one that another adapter has ignored.
func (s *server) readMark() error {
	text, err := os.ReadFile(s.path(markFile))
	if errors.Is(err, fs.ErrNotExist) {
		return datadir.SyncDir(s.dir) // the last adapter may have ended within unmark
	}
	if err != nil {
		return err
	}
	s.mark = new(mark)
	config, _ := os.ReadFile(s.path(configFile))
	if json.Unmarshal(text, s.mark) != nil || s.mark.History == "" || !bytes.HasPrefix(config, []byte(configHeader)) {
		return s.unmark()
	}
	return nil
}

// writeMark records the position of a sealed server, if it has one.
func (s *server) writeMark(v view) error {
	at := s.position(v)
	if at == nil {
		return s.unmark()
	}
	s.mark = &mark{Token: at.Token, Offset: at.Offset, History: v.history()}
	text, err := json.Marshal(s.mark)
	if err != nil {
		return err
	}
	return datadir.WriteFile(s.path(markFile), text)
}

// unmark removes the mark durably. It must succeed before the copy follows or leads.
func (s *server) unmark() error {
	if s.mark == nil {
		return nil
	}
	if err := os.Remove(s.path(markFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := datadir.SyncDir(s.dir); err != nil {
		return err
	}
	s.mark = nil
	return nil
}
