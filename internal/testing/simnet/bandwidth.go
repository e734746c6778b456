package simnet

import (
	"slices"
	"time"
)

// Sizes of the pieces of a stream on a link with a bandwidth limit.
const (
	segmentBytes = 16 << 10 // arrive together
	smallBytes   = 1500     // do not wait behind other streams, as with fair queueing
)

// bandwidth is the limit of one direction of a link, which its streams share.
type bandwidth struct {
	bitsPerSecond int
	free          time.Time // when everything that was written has been sent
}

// Throttle limits the streams between a and b to so many bits per second in each direction, for data
// written from now on. 0 removes the limit. As with TCP, a write returns once its data is queued.
func (n *Net) Throttle(a, b string, bitsPerSecond int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	a, b = n.named(a).name, n.named(b).name
	for _, l := range []link{{a, b}, {b, a}} {
		delete(n.limits, l)
		if bitsPerSecond > 0 {
			n.limits[l] = &bandwidth{bitsPerSecond: bitsPerSecond}
		}
	}
}

// reserve queues so many bytes, and returns how long it takes until they are sent. w may be nil.
func (w *bandwidth) reserve(bytes int) time.Duration {
	if w == nil {
		return 0
	}
	takes, now := time.Duration(bytes)*8*time.Second/time.Duration(w.bitsPerSecond), time.Now()
	queued := max(w.free.Sub(now), 0) + takes
	w.free = now.Add(queued)
	if bytes <= smallBytes {
		return takes
	}
	return queued
}

// sendData queues a copy of data at the peer, in segments if the link has a limit.
func (c *conn) sendData(data []byte) {
	size := max(len(data), 1)
	if c.net.limits[link{c.host.name, c.peer.host.name}] != nil {
		size = segmentBytes
	}
	for segment := range slices.Chunk(data, size) {
		c.send(chunkData, slices.Clone(segment))
	}
}
