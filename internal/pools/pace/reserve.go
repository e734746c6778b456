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

// Short reports whether the server has lately had no reserve. used is its processor time so far.
func (r *Reserve) Short(now, used time.Duration, processors int) bool {
	if r.used > 0 && now-r.began < reserveWindow {
		return r.short
	}
	r.short = r.used > 0 && float64(used-r.used) >= reserveShare*float64(processors)*float64(now-r.began)
	r.began = now
	r.used = used
	return r.short
}
