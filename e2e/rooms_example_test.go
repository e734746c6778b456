//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"github.com/holdfast-cluster/holdfast/api"
)

// roomMessage is what examples/rooms sends.
type roomMessage struct {
	From, Text string
	Token      uint64
	Number     int
}

// visitor chats in a room as the example's page does: it connects again when its socket closes, and repeats
// what has not come back.
type visitor struct {
	t          *testing.T
	name, room string

	mu    sync.Mutex
	last  roomMessage
	heard map[string]uint64 // by sender: the token of its last message
}

func (v *visitor) chat(ctx context.Context, proxy string) {
	for said := 0; ctx.Err() == nil; {
		socket, err := websocket.Dial(fmt.Sprintf("ws://%s/rooms/%s/socket?name=%s", proxy, v.room, v.name), "", "http://"+proxy)
		if err != nil {
			v.t.Errorf("%s cannot connect: %v", v.name, err)
			return
		}
		stop := context.AfterFunc(ctx, func() { socket.Close() })
		for v.say(socket, strconv.Itoa(said)) == nil {
			said++
			<-time.After(10 * time.Millisecond)
		}
		stop()
		socket.Close()
	}
}

// say sends a text, and reads until it comes back. All messages must be in the room's one order.
func (v *visitor) say(socket *websocket.Conn, text string) error {
	err := websocket.Message.Send(socket, text)
	for m := (roomMessage{}); err == nil && (m.From != v.name || m.Text != text); {
		if err = websocket.JSON.Receive(socket, &m); err != nil {
			break
		}
		v.mu.Lock()
		if m.Token < v.last.Token || m.Token == v.last.Token && m.Number <= v.last.Number || !strings.HasPrefix(m.From, v.room) {
			v.t.Errorf("%s got %+v after %+v", v.name, m, v.last)
		}
		v.last, v.heard[m.From] = m, m.Token
		v.mu.Unlock()
	}
	return err
}

// hears returns from how many visitors it has heard under a token.
func (v *visitor) hears(token uint64) (count int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, at := range v.heard {
		if at == token {
			count++
		}
	}
	return count
}

// TestRoomsExample: the workers of examples/rooms are replaced one by one while visitors chat through the
// proxy. No attempt to connect may fail, and after each step all visitors of a room must hear each other at
// its owner. Empty rooms must be deleted, and open again with a larger token.
func TestRoomsExample(t *testing.T) {
	t.Parallel()
	const workers, rooms, perRoom = 3, 6, 3
	p := bootProxied(t, 1, "../examples/rooms", "rooms", api.PoolPut{OnDemand: true}, "-idle", "500ms")
	p.addWorkers(workers)
	var (
		visitors []*visitor
		chats    sync.WaitGroup
	)
	for i := range rooms * perRoom {
		room := fmt.Sprint("r", i%rooms)
		visitors = append(visitors, &visitor{t: t, room: room, name: fmt.Sprint(room, "-", i), heard: map[string]uint64{}})
	}
	t.Cleanup(chats.Wait)
	arrive := func() (leave func()) {
		ctx, cancel := context.WithCancel(t.Context())
		for _, v := range visitors {
			chats.Go(func() { v.chat(ctx, p.front) })
		}
		return func() { cancel(); chats.Wait() }
	}
	c := p.any()
	together := func() error {
		for _, v := range visitors {
			at, err := c.Lookup(t.Context(), "rooms", v.room)
			if err != nil || at.Owner == nil {
				return fmt.Errorf("room %s has no owner: %w", v.room, err)
			}
			if n := v.hears(at.Owner.Token); n != perRoom {
				return fmt.Errorf("%s hears %d visitors", v.name, n)
			}
		}
		return nil
	}

	leave := arrive()
	p.eventually(time.Minute, "the visitors hear each other", together)
	for range workers {
		p.addWorkers(1)
		p.stopWorkers(1)
		p.eventually(time.Minute, "the visitors hear each other after a worker was replaced", together)
	}
	leave()
	p.awaitPool("the empty rooms are deleted", func(pool *api.Pool) bool { return pool.Chains == 0 })
	defer arrive()()
	p.eventually(time.Minute, "the rooms open again", together)

	resp, err := http.Get("http://" + p.front + "/rooms/blue")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if page, _ := io.ReadAll(resp.Body); !strings.Contains(string(page), "new WebSocket") {
		t.Errorf("the page of a room is %s: %.100s", resp.Status, page)
	}
}
