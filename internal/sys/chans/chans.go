// Package chans uses channels as flags, without blocking. It has no state.
package chans

// Closed reports whether c is closed. Nobody may send on c, because Closed would take the value.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Signal wakes whoever waits on c, which has size 1. Signals that have not been received yet count as one.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
