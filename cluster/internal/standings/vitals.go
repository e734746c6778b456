package standings

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// vitalsBytes bounds the size of a vitalsRecord in JSON without its warning, and that of an unproven position.
const vitalsBytes = 280

// vitalsRecord is [placement.Vitals] on the wire. Older leaders ignore it.
type vitalsRecord struct {
	Busy        time.Duration   `json:"busy,omitempty"`
	Space       placement.Space `json:"space,omitempty"`
	FreeBytes   *uint64         `json:"free_bytes,omitempty"`
	SizeBytes   *uint64         `json:"size_bytes,omitempty"`
	Applied     *uint64         `json:"applied,omitempty"`
	NotApplying bool            `json:"not_applying,omitempty"`
	Progress    uint64          `json:"progress,omitempty"`
	Warning     string          `json:"warning,omitempty"`
}

// vitalNews reports whether the leader may act on the change of health from a to b.
func vitalNews(a, b *placement.Standing) bool {
	v, w := &a.Vitals, &b.Vitals
	return v.Space != w.Space || v.NotApplying != w.NotApplying || (v.Busy == 0) != (w.Busy == 0) ||
		(b.Sealed != 0 && !equal(a.Unproven, b.Unproven))
}

// sameVitals reports whether nothing of the health has changed from a to b, given that there are no news.
func sameVitals(a, b *placement.Standing) bool {
	v, w := &a.Vitals, &b.Vitals
	return v.Busy == w.Busy && v.Progress == w.Progress && v.Warning == w.Warning && equal(a.Unproven, b.Unproven) &&
		equal(v.FreeBytes, w.FreeBytes) && equal(v.SizeBytes, w.SizeBytes) && equal(v.Applied, w.Applied)
}

// equal reports whether two optional values are the same.
func equal[T comparable](a, b *T) bool { return a == b || (a != nil && b != nil && *a == *b) }
