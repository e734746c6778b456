// Package boltcheck checks the structure of a bbolt file before bbolt opens it, and reads what
// is left of a damaged one.
//
// bbolt trusts the headers of pages and elements, where a flipped bit can hide entries or crash
// the process. But it packs pages without gaps and uses each page once. So a file is intact if
// the elements of each page fill it, if keys are sorted and within the bounds given by the
// parent page, and if every page is either used or free.
//
// The package does not check values, which need checksums of their own, and never writes. It
// has no goroutines. The tests of its two users, logstore and kvfile, damage real files.
package boltcheck
