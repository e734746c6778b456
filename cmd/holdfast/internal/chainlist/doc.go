// Package chainlist reads a list of chains as people and their tools save it: ids, JSON lines, a
// JSON array, or a table with a header (CSV, TSV and others). docs/reference/files.md describes the formats.
//
// [Read] checks the whole list, so that a bad one changes nothing. It keeps only the text, which
// [List.Batches] parses again, because decoded specs need many times as much memory. The package
// does not talk to a cluster.
//
// [ReadSheet] reads the cells of any other table in the same way, and [ReadText] its text.
// [MatchOf] gives such tables the names that a list has for its ids.
package chainlist
