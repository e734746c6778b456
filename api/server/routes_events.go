package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/internal/text/story"
	"github.com/holdfast-cluster/holdfast/placement"
)

// heartbeat is the interval of comments in an idle stream, which let both ends detect a dead
// connection.
const heartbeat = 15 * time.Second

// eventsLagMax is how long this node has to catch up with the client's last event. After that, the
// event counts as unknown.
const eventsLagMax = 5 * time.Second

// leaderlessMax is how long a stream stays open while this node knows no leader. It outlasts an election.
const leaderlessMax = 3 * time.Second

// streamPause, for each open stream, is how long a stream gathers events before it sends
// them. So the streams together never keep the machine from answering writes.
const streamPause = 100 * time.Microsecond

// stream is the event stream of one client.
type stream struct {
	s       *Server
	w       http.ResponseWriter
	control *http.ResponseController
	sel     chainFilter
	lineage string
	at      placement.Revision // the last revision sent
	late    bool               // eventsLagMax has passed
	written bool               // since the last flush
}

// getEvents streams the changes of this node's state, from now on or after Last-Event-ID. If that
// event is no longer known or belongs to another lineage, the stream starts with a reset
// (docs/internals/rules.md#s21). With ?prefix=, it leaves out the chains whose id begins otherwise; with
// ?pool=, all that is not about that pool. It ends if this node stays without a leader, unless it has
// ?consistency=stale, because the client could not tell that from a cluster in which nothing happens.
func (s *Server) getEvents(w http.ResponseWriter, r *http.Request) error {
	x := exchangeOf(r.Context())
	v, err := s.own(x)
	if err != nil {
		return err
	}
	sel, err := selectChains(r.URL.Query().Get("prefix"), r.URL.Query().Get("pool"))
	if err != nil {
		return err
	}
	st := &stream{s: s, w: w, control: http.NewResponseController(w), sel: sel, lineage: v.Lineage, at: v.Revision, written: true}
	last := r.Header.Get(api.HeaderLastEventID)
	lineage, at, err := readEventID(last)
	if err != nil {
		return err
	}
	s.stamp(x, v)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // else nginx holds events back until its buffer is full
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return nil
	}
	if last != "" {
		if st.at = at; lineage != v.Lineage {
			st.lineage = "" // causes a reset
		}
	} else {
		st.writePosition()
	}
	s.streams.Add(1)
	defer func() {
		if s.streams.Add(-1) == 0 {
			s.events.forget()
		}
	}()
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	lag := time.NewTimer(eventsLagMax)
	defer lag.Stop()
	var news <-chan struct{}
	var leaderless <-chan time.Time
	if x.level != api.Stale {
		news, leaderless = s.timeLeaderless(nil)
	}
	for {
		leave := s.gate.enter(r.Context(), x)
		if leave == nil {
			return nil
		}
		v = s.cfg.State.View()
		err := st.send(v)
		leave()
		if err != nil {
			return nil //nolint:nilerr // the client is gone
		}
		select {
		case <-v.Next():
			_ = sleep.For(r.Context(), min(time.Duration(s.streams.Load())*streamPause, time.Second))
		case <-news:
			news, leaderless = s.timeLeaderless(leaderless)
		case <-leaderless:
			if s.cfg.Leadership.Status().Leader == nil {
				return nil
			}
			leaderless = nil
		case <-lag.C:
			st.late = true
		case <-beat.C:
			if s.authorize(x) != nil {
				return nil // the token was revoked; the client gets the reason when it reconnects
			}
			st.writePosition()
		case <-r.Context().Done():
			return nil
		}
	}
}

// timeLeaderless returns a channel for the next change of the leader and, while this node knows none, a timer
// of leaderlessMax. It keeps the timer that is running, if any.
func (s *Server) timeLeaderless(running <-chan time.Time) (news <-chan struct{}, timer <-chan time.Time) {
	news = s.cfg.Leadership.LeaderChanged()
	switch {
	case s.cfg.Leadership.Status().Leader != nil:
		return news, nil
	case running != nil:
		return news, running
	}
	return news, time.After(leaderlessMax)
}

// readEventID splits "<lineage>-<revision>". A lineage may contain dashes.
func readEventID(id string) (string, placement.Revision, error) {
	if id == "" {
		return "", 0, nil
	}
	i := strings.LastIndexByte(id, '-')
	if i > 0 {
		if n, err := strconv.ParseUint(id[i+1:], 10, 64); err == nil {
			return id[:i], placement.Revision(n), nil
		}
	}
	return "", 0, api.InvalidField(api.HeaderLastEventID, "%s: %.80q is not of the form <lineage>-<revision>", api.HeaderLastEventID, id)
}

// send writes all events up to v and flushes them.
func (st *stream) send(v *fsm.View) error {
	switch {
	case v.Lineage != st.lineage:
		st.reset(v)
	case st.at > v.Revision && (st.late || st.s.cfg.Leadership.Status().IsLeader):
		st.reset(v) // there is no such revision
	case st.at > v.Revision: // this node is behind the client
	default:
		known := v.ChangedSince(st.at, func(c fsm.Change) bool {
			if st.sel.concerns(c) {
				st.write(st.s.events.of(st.s, v, c))
			}
			st.at = c.Revision
			return true
		})
		if !known {
			st.reset(v)
		}
	}
	if !st.written {
		return nil
	}
	st.written = false
	return st.control.Flush()
}

func (st *stream) reset(v *fsm.View) {
	st.lineage, st.at = v.Lineage, v.Revision
	t := eventText{s: st.s, lineage: v.Lineage}
	t.write(api.EventReset, v.Revision, api.Reset{Lineage: v.Lineage, Revision: uint64(v.Revision)})
	st.write(t.Bytes())
}

// writePosition writes an id without an event, which only changes the client's last event id.
func (st *stream) writePosition() { st.write(fmt.Appendf(nil, "id: %s-%d\n\n", st.lineage, st.at)) }

func (st *stream) write(text []byte) {
	_, _ = st.w.Write(text) // Flush reports errors
	st.written = true
}

// eventTexts caches the encoded events of one view, because all streams send the same.
type eventTexts struct {
	mu    sync.Mutex
	view  *fsm.View
	texts map[placement.Revision][]byte // by the revision of the change
}

// forget releases the view.
func (e *eventTexts) forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.view, e.texts = nil, nil
}

// of returns the encoded events of one change, with the object's current state.
func (e *eventTexts) of(s *Server, v *fsm.View, c fsm.Change) []byte {
	e.mu.Lock()
	if e.view != v {
		e.view, e.texts = v, map[placement.Revision][]byte{}
	}
	texts := e.texts
	text, known := texts[c.Revision]
	e.mu.Unlock()
	if known {
		return text
	}
	t := eventText{s: s, lineage: v.Lineage}
	t.change(v, c)
	e.mu.Lock()
	defer e.mu.Unlock()
	texts[c.Revision] = t.Bytes()
	return t.Bytes()
}

// eventText is a buffer of encoded events.
type eventText struct {
	bytes.Buffer
	s       *Server
	lineage string
}

// change writes the events of one change.
func (t *eventText) change(v *fsm.View, c fsm.Change) {
	gone := api.Change{ID: c.ID, Revision: uint64(c.Revision), Deleted: true}
	switch c.Kind {
	case fsm.ChangeChain:
		if chain := v.Chain(placement.ChainID(c.ID)); chain != nil && chain.Spec.Pool == c.Pool {
			t.write(api.EventChain, c.Revision, renderChain(t.s.present(v), chain))
		} else {
			t.write(api.EventChain, c.Revision, gone)
		}
	case fsm.ChangeNode:
		if n := v.Node(placement.NodeID(c.ID)); n != nil {
			t.write(api.EventNode, c.Revision, t.s.node(v, n))
		} else {
			t.write(api.EventNode, c.Revision, gone)
		}
	case fsm.ChangePool:
		if p := v.Pool(c.Pool); p != nil {
			t.write(api.EventPool, c.Revision, t.s.renderPool(v, p))
		} else {
			t.write(api.EventPool, c.Revision, gone)
		}
	case fsm.ChangeWorker:
		switch w := v.WorkerAt(placement.NodeID(c.ID)); {
		case c.Deleted:
			t.write(api.EventWorker, c.Revision, gone)
		case w != nil && c.Revision >= w.Revision: // once for all changes of its list, each of which costs as much as the list
			t.write(api.EventWorker, c.Revision, renderWorker(v, w, v.Now))
		}
	case fsm.ChangeConfig:
		t.write(api.EventConfig, c.Revision, renderConfig(&v.Config))
	case fsm.ChangeDecision:
		if r := v.Decision(c.Revision); r != nil {
			t.move(v, r)
			t.write(api.EventDecision, c.Revision, renderDecision(story.Record{Record: r}))
		}
	case fsm.ChangeLoad, fsm.ChangeVersions, fsm.ChangeSize: // nobody waits for them
	}
}

// move writes the event of the move that a decision opened, changed or ended. It has no id and
// precedes the event of the decision, so a client that reconnects between the two gets both.
func (t *eventText) move(v *fsm.View, r *placement.Record) {
	d := &r.Decision
	if r.Verdict != placement.Accepted || d.Kind == placement.KindDrop || d.Cause == placement.CauseOwner {
		return
	}
	if c := v.Chain(d.Chain); c != nil {
		for i := range c.Moves {
			if m := &c.Moves[i]; d.Move == m.ID || d.Move == 0 && m.To == d.To && m.From == d.From {
				t.write(api.EventMove, 0, renderMove(c.ID, m))
				return
			}
		}
	}
	if d.Move != 0 {
		id := strconv.FormatUint(uint64(d.Move), 10)
		t.write(api.EventMove, 0, api.Change{ID: id, Revision: uint64(r.Revision), Deleted: true})
	}
}

// write writes one event, without an id if at is 0.
func (t *eventText) write(kind string, at placement.Revision, data any) {
	text, err := json.Marshal(data)
	if err != nil {
		t.s.cfg.OnError(fmt.Errorf("encode an event: %w", err))
		return
	}
	if at != 0 {
		fmt.Fprintf(t, "id: %s-%d\n", t.lineage, at)
	}
	fmt.Fprintf(t, "event: %s\ndata: %s\n\n", kind, text)
}
