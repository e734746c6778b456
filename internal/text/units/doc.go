// Package units parses and formats numbers, sizes, durations and times for people. Every flag,
// file and request that has one is read here, and whatever is formatted here can be parsed again.
// Text with two possible meanings is refused. Errors quote the text; the caller adds its place.
//
// Stored data is not read here, because its meaning must not change when this package learns a new
// spelling. All functions are safe for concurrent use.
package units
