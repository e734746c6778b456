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

// Limits of a server of RPCs. A non-member is a peer without this node's cluster id, such as a node that is
// joining. docs/reference/limits.md repeats the values.
const (
	memberStreamsMax    = 16384 // open streams from all members; each keeps fewer than eight
	nonMemberStreamsMax = 1024
	rpcHandlersMax      = 256      // concurrent calls per callClass; further calls wait
	rpcLargeBody        = 32 << 10 // a request body of this many bytes or more is large; see callClass
)

// memberInstanceOf returns the instance at the other end of a stream, or "" if the peer lacks this cluster's id.
func memberInstanceOf(conn net.Conn) string {
	peer, _ := PeerOf(conn)
	if peer.ClusterID == "" {
		return ""
	}
	if c, ok := conn.(*Conn); ok && c.mux.identity().ClusterID != peer.ClusterID {
		return ""
	}
	return peer.Instance
}

// streamLimiter limits the number of open streams. At the limit it closes the oldest stream, so that idle
// streams cannot keep new ones out.
type streamLimiter struct {
	max int

	mu         sync.Mutex
	closeFuncs list.List // for each stream, the func() that closes it; oldest first
}

// add registers a stream, with a function that closes it. The caller must call remove when the stream is
// closed.
func (s *streamLimiter) add(end func()) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closeFuncs.Len() >= s.max {
		endOldest, _ := s.closeFuncs.Remove(s.closeFuncs.Front()).(func())
		endOldest()
	}
	element := s.closeFuncs.PushBack(end)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.closeFuncs.Remove(element)
	}
}

// callClass groups the calls that share one concurrency limit. Each member has its own class for each
// method, so other nodes and slow methods cannot delay a lease renewal. All non-members count as one peer.
// Large requests are not separated by member or method, which bounds the memory that they use.
type callClass struct {
	isNonMember  bool
	peerInstance string
	method       string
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
	class.isNonMember = member == ""
	if binary.BigEndian.Uint32(head[sizeAt:]) < rpcLargeBody {
		class.peerInstance = member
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
	semaphore chan struct{}
	callCount int // running or waiting
}

// acquire waits for a slot. It returns nil if ctx ends or the timeout passes first.
func (s *callSlots) acquire(ctx context.Context, class callClass, timeout time.Duration) (release func()) {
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
		c = &classSlots{semaphore: make(chan struct{}, rpcHandlersMax)}
		s.classes[class] = c
	}
	c.callCount += delta
	if c.callCount == 0 {
		delete(s.classes, class)
	}
	return c.semaphore
}
