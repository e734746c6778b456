// Package scorefile reads a table of scores for `holdfast scores put`: CSV as spreadsheets save it, JSON,
// or the answer of a Prometheus instant query. docs/reference/files.md describes the formats.
//
// The package opens no file and has no state, so it is safe for concurrent use. It does not check the ids
// of nodes and chains: the cluster refuses invalid ones, and warns of unknown ones.
package scorefile
