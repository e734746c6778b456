package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// eventBytesMax limits a line of the stream and the data of an event.
const eventBytesMax = 4 << 20

// Event is one event of the stream.
type Event struct {
	ID   string          // "<lineage>-<revision>"
	Kind string          // such as [api.EventDecision]
	Data json.RawMessage // the object, an [api.Change] if it no longer exists, or an [api.Reset]
}

// Events iterates over the events after the one with the given id or, if that is empty, from now
// on. It leaves out the chains whose id does not start with prefix. It reconnects automatically and misses no event, unless it yields one of kind reset: then
// list everything again. It ends with ctx or with a permanent error, such as a refused token.
// It keeps trying through a failed TLS check; [Client.Refused] tells the cause. But it ends if the node
// requires TLS and the client uses none.
func (c *Client) Events(ctx context.Context, prefix, after string) iter.Seq2[Event, error] {
	return c.events(ctx, "prefix", prefix, after)
}

// PoolEvents is like [Client.Events], but only for a pool, its workers and its chains.
func (c *Client) PoolEvents(ctx context.Context, pool, after string) iter.Seq2[Event, error] {
	return c.events(ctx, "pool", pool, after)
}

// events iterates over the events that one query parameter selects.
func (c *Client) events(ctx context.Context, filter, value, after string) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		backoff := backoffMin
		for {
			before := after
			err := c.eventStream(ctx, newCall(http.MethodGet, "/v1/events", nil).set(filter, value), &after, yield)
			switch {
			case err == nil:
				return // the caller left the loop
			case ctx.Err() != nil || !retryable(err):
				yield(Event{}, err)
				return
			}
			if after != before {
				backoff = backoffMin
			}
			if sleep.For(ctx, backoff) != nil {
				yield(Event{}, ended(ctx, err))
				return
			}
			backoff = min(2*backoff, backoffMax)
		}
	}
}

// eventStream yields the events of one connection and sets after to the last one. It returns nil
// when the caller leaves the loop.
func (c *Client) eventStream(ctx context.Context, k *call, after *string, yield func(Event, error) bool) error {
	k.header.Set("Accept", "text/event-stream")
	k.follows = true
	if *after != "" {
		k.header.Set(api.HeaderLastEventID, *after)
	}
	resp, err := c.stream(ctx, k, nil, 0)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lineage := resp.Header.Get(api.HeaderLineage)
	if *after == "" && lineage != "" { // servers before 0.5.0 send no id at the start
		*after = lineage + "-" + resp.Header.Get(api.HeaderRevision)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, eventBytesMax)
	var e Event
	for lines.Scan() {
		if len(lines.Bytes()) > 0 {
			if e.field(lines.Bytes()); len(e.Data) > eventBytesMax {
				return fmt.Errorf("an event exceeds %d bytes: check that the address is a Holdfast node", eventBytesMax)
			}
			continue
		}
		if e.ID != "" {
			*after = e.ID
		}
		if e.Kind != "" && !yield(e, nil) {
			return nil
		}
		e = Event{}
	}
	if ctx.Err() == nil {
		c.avoid(k)
	}
	if err := cmp.Or(lines.Err(), ctx.Err()); err != nil {
		return &unanswered{fmt.Errorf("read events: %w", err)}
	}
	c.demote(k.at) // the node stops, or has no leader
	return &unanswered{fmt.Errorf("the event stream ended: %w", io.ErrUnexpectedEOF)}
}

// field adds one line to an event. It ignores comments.
func (e *Event) field(line []byte) {
	name, value, _ := bytes.Cut(line, []byte(":"))
	value = bytes.TrimPrefix(value, []byte(" "))
	switch string(name) {
	case "id":
		e.ID = string(value)
	case "event":
		e.Kind = strings.TrimSpace(string(value))
	case "data":
		e.Data = append(e.Data, value...)
	}
}
