package standings

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// vitalsBytesMax bounds the JSON size of a vitalsRecord without its Warning, plus that of record.Unproven.
const vitalsBytesMax = 280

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

// isUrgentVitalsChange reports whether a replica's health has changed in a way that the leader may act on.
func isUrgentVitalsChange(a, b *placement.Standing) bool {
	v, w := &a.Vitals, &b.Vitals
	return v.Space != w.Space || v.NotApplying != w.NotApplying || (v.Busy == 0) != (w.Busy == 0) ||
		(b.Sealed != 0 && !equal(a.Unproven, b.Unproven))
}

// sameVitals reports whether two reports agree in the health fields whose changes are not urgent.
func sameVitals(a, b *placement.Standing) bool {
	v, w := &a.Vitals, &b.Vitals
	return v.Busy == w.Busy && v.Progress == w.Progress && v.Warning == w.Warning && equal(a.Unproven, b.Unproven) &&
		equal(v.FreeBytes, w.FreeBytes) && equal(v.SizeBytes, w.SizeBytes) && equal(v.Applied, w.Applied)
}

// equal reports whether two optional values are the same.
func equal[T comparable](a, b *T) bool { return a == b || (a != nil && b != nil && *a == *b) }
