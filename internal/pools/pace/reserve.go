package pace

import "time"

// A server has a reserve while it uses less than reserveShare of its processors, over reserveWindow. The workers
// of a lost server need the rest to reach the others in time.
const (
	reserveShare  = 0.6
	reserveWindow = 3 * time.Second
)

// Reserve tells from the processor time of a server whether it could take more work. Lateness cannot: it shows
// only when nothing is left.
type Reserve struct {
	began, used time.Duration // at the start of the present window
	short       bool          // in the one before
}

// Usage returns the processor time of a server so far, and how many processors it may use.
type Usage func() (used time.Duration, processors float64)

// Short reports whether the server has lately had no reserve. It calls usage once for each window.
func (r *Reserve) Short(now time.Duration, usage Usage) bool {
	if r.used > 0 && now-r.began < reserveWindow {
		return r.short
	}
	used, processors := usage()
	r.short = r.used > 0 && float64(used-r.used) >= reserveShare*processors*float64(now-r.began)
	r.began = now
	r.used = used
	return r.short
}
