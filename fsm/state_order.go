package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Order ranks the copies of a chain by age; a higher value is newer. Committed content of version v has the
// order 2v, and an upload that was meant to replace that version has 2v+1. 0 means unknown, as for a copy
// that was pulled before feature level 6.
type Order uint64

// orderOfVersion returns the order of a committed content.
func orderOfVersion(version placement.Revision) Order { return 2 * Order(version) }

// orderOf returns the order of a reported copy.
func orderOf(item *placement.ReportItem) Order {
	if item.Staged {
		return orderOfVersion(item.Version) + 1
	}
	return orderOfVersion(item.Version)
}

// firstUploadOrder returns the order of a chain's first upload, which replaces no version. The order comes from
// the copy's epoch, so it is above that of any content of an earlier chain with the same id.
func firstUploadOrder(epoch placement.Epoch) Order {
	return orderOfVersion(placement.Revision(epoch)) + 1
}

// isUpload reports whether the copy came from an upload, which may or may not have been committed.
func (o Order) isUpload() bool { return o%2 == 1 }

// version returns the version of a committed content, or the one that an upload was meant to follow.
func (o Order) version() placement.Revision { return placement.Revision(o / 2) }

func (s UnlistedCopy) versionCopy() VersionCopy { return VersionCopy{s.Node, s.Epoch, s.Order} }

// newerThan reports whether copy c is known to be newer than copy d, which has different bytes. If an Order
// is unknown, the epochs decide: a pulled copy has the content that was current when its epoch was
// assigned.
func (c VersionCopy) newerThan(d VersionCopy) bool {
	switch {
	case c.Order != 0 && d.Order != 0:
		return c.Order > d.Order
	case c.Order.isUpload():
		return max(c.Epoch, placement.Epoch(c.Order.version())) >= d.Epoch
	case d.Order.isUpload():
		return c.Node == d.Node && c.Epoch > d.Epoch
	}
	return c.Epoch > d.Epoch
}

// newestVersion returns the index of the version that is newer than all others, or -1 if that cannot be
// told.
func newestVersion(versions []Version) int {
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
			rivals := x.Order == firstUploadOrder(x.Epoch) && s.Order == firstUploadOrder(s.Epoch)
			return x.SHA256 != s.SHA256 && (x.Order == 0 || x.Order >= s.Order || rivals)
		})
	})
	if i < 0 {
		return UnlistedCopy{}, false
	}
	return all[i], true
}
