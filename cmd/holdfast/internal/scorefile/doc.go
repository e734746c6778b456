// Package scorefile reads a table of scores for `holdfast scores put`: CSV as spreadsheets save it, JSON,
// or the answer of a Prometheus instant query. docs/reference/files.md describes the formats.
//
// The package opens no file and has no state, so it is safe for concurrent use. It does not check the ids
// of nodes and chains: the cluster refuses invalid ones, and warns of unknown ones.
//
// # The column of the chains
//
// An uncertain name, such as customer, project_id or id, gets a warning, and counts only with evidence. The
// strongest evidence comes first:
//
//  1. A cell is the id or a label of an existing chain. This also decides between tenant and shard. Row numbers in
//     a column such as id are no evidence.
//  2. The column tells the rows of one node or zone apart, or has a *.
//  3. A cell repeats a chain of the source's last table, so that the score of a deleted chain does not spread to
//     all chains. holdfast scores clear deletes the last table.
package scorefile
