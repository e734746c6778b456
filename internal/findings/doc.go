// Package findings says what is unusual about a cluster, why, and what to do, the worst first. It is
// the only source of these sentences: the API returns them, and holdfast status, holdfast top and the
// page show them. docs/reference/findings.md lists the kinds.
//
// It is pure and gathers nothing. A server fills the [Input] from its state. A client fills it from
// what an older server tells, or from a moment of the past; the causes are then less exact.
package findings
