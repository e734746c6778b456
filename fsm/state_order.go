package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Order is the place of a copy among the versions of its chain: twice the version of a committed
// content, and one more for an upload that was meant to follow it. 0 = unknown, as for a copy that
// a build before level 6 has pulled.
type Order uint64

// committed returns the order of a committed content.
func committed(version placement.Revision) Order { return 2 * Order(version) }

// orderOf returns the order of a reported copy.
func orderOf(item *placement.ReportItem) Order {
	if item.Staged {
		return committed(item.Version) + 1
	}
	return committed(item.Version)
}

// firstUpload returns the order of an upload that follows no version. It is newer than any content of an earlier
// chain with its id.
func firstUpload(epoch placement.Epoch) Order { return committed(placement.Revision(epoch)) + 1 }

// staged reports whether the copy is an upload. Its node does not record whether it was committed.
func (o Order) staged() bool { return o%2 == 1 }

// version returns the version of a committed content, or the one that an upload was meant to follow.
func (o Order) version() placement.Revision { return placement.Revision(o / 2) }

func (s UnlistedCopy) at() VersionCopy { return VersionCopy{s.Node, s.Epoch, s.Order} }

// newerThan reports whether c is known to be newer than d, which has other bytes. A pulled copy has
// the content that was current when its epoch was assigned, which orders it if nothing else does.
func (c VersionCopy) newerThan(d VersionCopy) bool {
	switch {
	case c.Order != 0 && d.Order != 0:
		return c.Order > d.Order
	case c.Order.staged():
		return max(c.Epoch, placement.Epoch(c.Order.version())) >= d.Epoch
	case d.Order.staged():
		return c.Node == d.Node && c.Epoch > d.Epoch
	}
	return c.Epoch > d.Epoch
}

// newest returns the index of the version that is newer than all others, or -1 if that cannot be
// told.
func newest(versions []Version) int {
	return slices.IndexFunc(versions, func(v Version) bool {
		return !slices.ContainsFunc(versions, func(other Version) bool { return other.SHA256 != v.SHA256 && !v.newerThan(&other) })
	})
}

// newerThan reports whether each copy of w is older than some copy of v.
func (v *Version) newerThan(w *Version) bool {
	return !slices.ContainsFunc(w.Copies, func(d VersionCopy) bool {
		return !slices.ContainsFunc(v.Copies, func(c VersionCopy) bool { return c.newerThan(d) })
	})
}

// newestCopy returns the copy whose order is above that of all copies with other bytes. It returns
// false if there is none, or if the order of any is unknown.
func newestCopy(all []UnlistedCopy) (UnlistedCopy, bool) {
	i := slices.IndexFunc(all, func(s UnlistedCopy) bool {
		return s.Order != 0 && !slices.ContainsFunc(all, func(x UnlistedCopy) bool {
			rivals := x.Order == firstUpload(x.Epoch) && s.Order == firstUpload(s.Epoch)
			return x.SHA256 != s.SHA256 && (x.Order == 0 || x.Order >= s.Order || rivals)
		})
	})
	if i < 0 {
		return UnlistedCopy{}, false
	}
	return all[i], true
}
