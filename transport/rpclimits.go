package transport

import (
	"bufio"
	"container/list"
	"context"
	"encoding/binary"
	"net"
	"sync"
	"time"
)

// Limits of a server of RPCs. A stranger is a peer without this node's cluster id, such as a node that is joining.
// docs/reference/limits.md repeats the values.
const (
	memberStreamsMax   = 16384 // a node keeps fewer than eight streams to another
	strangerStreamsMax = 1024
	rpcHandlersMax     = 256      // concurrent calls of one class; further ones wait
	rpcLargeBody       = 32 << 10 // bytes
)

// memberOf returns the instance at the other end of a stream, or "" if the peer lacks this cluster's id.
func memberOf(conn net.Conn) string {
	peer, _ := PeerOf(conn)
	if peer.ClusterID == "" {
		return ""
	}
	if c, ok := conn.(*Conn); ok && c.mux.identity().ClusterID != peer.ClusterID {
		return ""
	}
	return peer.Instance
}

// openStreams limits the number of open streams. At the limit it closes the oldest stream, so that idle
// streams cannot keep new ones out.
type openStreams struct {
	max int

	mu   sync.Mutex
	ends list.List // for each stream, the func() that closes it; oldest first
}

// add registers a stream, with a function that closes it. The caller must call remove when the stream is
// closed.
func (s *openStreams) add(end func()) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ends.Len() >= s.max {
		endOldest, _ := s.ends.Remove(s.ends.Front()).(func())
		endOldest()
	}
	element := s.ends.PushBack(end)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ends.Remove(element)
	}
}

// callClass identifies the calls that compete for the same slots. Each member has its own slots for each method, so
// neither the size of the cluster nor calls that wait long can delay the renewal of a lease. Strangers count as one
// member. Large requests share their slots across members and methods, which bounds their memory.
type callClass struct {
	stranger bool
	member   string
	method   string
}

// peekCall returns the class and the timeout of the next request, without consuming it.
func peekCall(r *bufio.Reader, member string) (class callClass, timeout time.Duration, err error) {
	const methodAt = 5 // after the timeout and the length of the method
	head, err := r.Peek(methodAt)
	if err != nil {
		return class, 0, err
	}
	sizeAt := methodAt + int(head[methodAt-1])
	head, err = r.Peek(sizeAt + 4)
	if err != nil {
		return class, 0, err
	}
	class.stranger = member == ""
	if binary.BigEndian.Uint32(head[sizeAt:]) < rpcLargeBody {
		class.member = member
		class.method = string(head[methodAt:sizeAt])
	}
	return class, min(time.Duration(binary.BigEndian.Uint32(head))*time.Millisecond, RPCTimeoutMax), nil
}

// callSlots limits the concurrent calls of each class.
type callSlots struct {
	mu      sync.Mutex
	classes map[callClass]*classSlots // only the classes that have running or waiting calls
}

type classSlots struct {
	taken chan struct{}
	calls int // running or waiting
}

// take waits for a slot. It returns nil if ctx ends or the timeout passes first.
func (s *callSlots) take(ctx context.Context, class callClass, timeout time.Duration) (release func()) {
	taken := s.addCalls(class, 1)
	release = func() {
		<-taken
		s.addCalls(class, -1)
	}
	select {
	case taken <- struct{}{}:
		return release
	default:
	}
	select {
	case taken <- struct{}{}:
		return release
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	s.addCalls(class, -1)
	return nil
}

// addCalls adds delta to the number of calls of a class, and returns the class's semaphore.
func (s *callSlots) addCalls(class callClass, delta int) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.classes[class]
	if c == nil {
		c = &classSlots{taken: make(chan struct{}, rpcHandlersMax)}
		s.classes[class] = c
	}
	c.calls += delta
	if c.calls == 0 {
		delete(s.classes, class)
	}
	return c.taken
}
