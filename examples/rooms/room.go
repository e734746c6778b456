package main

import (
	"cmp"
	"context"
	"log"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/worker"
)

// message is what the visitors of a room get. Token and Number put all messages of a room in one order,
// also across its owners.
type message struct {
	From   string `json:"from"`
	Text   string `json:"text"`
	Token  uint64 `json:"token"`
	Number int    `json:"number"`
}

// inbox has the messages for one visitor. The room closes it to send the visitor away.
type inbox chan message

// room is the way to the call of own that has the room's state.
type room struct {
	enter, leave chan inbox
	say          chan message
	closed       chan struct{}
}

// rooms are the rooms that this worker owns.
type rooms struct {
	idle   time.Duration
	gate   worker.Gate
	visits sync.WaitGroup
}

// roomKey is the context key under which a visit finds its room.
type roomKey struct{}

// own runs a room while this worker owns it.
func (all *rooms) own(ctx context.Context, o worker.Ownership) error {
	r := &room{make(chan inbox), make(chan inbox), make(chan message), make(chan struct{})}
	ctx, cancel := context.WithCancel(context.WithValue(ctx, roomKey{}, r))
	var serving sync.WaitGroup
	serving.Go(func() { _ = all.gate.Serve(ctx, o) }) // a room has nothing to save
	visitors := map[inbox]bool{}
	log.Printf("room %q opens, with token %d", o.Key, o.Token)
	defer func() {
		close(r.closed)
		for v := range visitors {
			close(v)
		}
		cancel()
		serving.Wait()
		log.Printf("room %q closes", o.Key)
	}()
	for count := 0; ; {
		var empty <-chan time.Time
		if len(visitors) == 0 {
			empty = time.After(all.idle)
		}
		select {
		case v := <-r.enter:
			visitors[v] = true
		case v := <-r.leave:
			delete(visitors, v)
		case m := <-r.say:
			count++
			m.Token, m.Number = o.Token, count
			for v := range visitors {
				select {
				case v <- m:
				default: // it reads too slowly
					delete(visitors, v)
					close(v)
				}
			}
		case <-empty:
			return worker.ErrIdle // the chain is deleted, and the next visitor creates it again
		case <-o.Yield:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// tell sends a value to a room, and reports whether the room was still open.
func tell[T any](r *room, to chan<- T, value T) bool {
	select {
	case to <- value:
		return true
	case <-r.closed:
		return false
	}
}

// visit connects a websocket to its room.
func (all *rooms) visit(w http.ResponseWriter, req *http.Request) {
	all.visits.Add(1)
	defer all.visits.Done()
	var r *room
	ctx, leave, ok := all.gate.Enter(req.Context(), placement.ChainID(req.Header.Get(api.HeaderChain)))
	if ok {
		defer leave()
		r = ctx.Value(roomKey{}).(*room)
	}
	in := make(inbox, 256)
	if !ok || !tell(r, r.enter, in) {
		http.Error(w, "the room is not here", http.StatusMisdirectedRequest) // the proxy finds it
		return
	}
	defer tell(r, r.leave, in)
	socket, err := websocket.Accept(w, req, nil)
	if err != nil {
		return // Accept has answered
	}
	defer socket.CloseNow()
	name := cmp.Or(req.URL.Query().Get("name"), "guest")
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		for {
			_, text, err := socket.Read(context.Background())
			if err != nil {
				return
			}
			tell(r, r.say, message{From: name, Text: string(text)})
		}
	}()
	for {
		select {
		case <-gone:
			return
		case m, open := <-in:
			if !open {
				// The next owner need not wait until the visitor has heard of it.
				leave()
				_ = socket.Close(websocket.StatusServiceRestart, "connect again") // the visitor may be gone
				return
			}
			if send(socket, m) != nil {
				return
			}
		}
	}
}

func send(socket *websocket.Conn, m message) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return wsjson.Write(ctx, socket, m)
}
