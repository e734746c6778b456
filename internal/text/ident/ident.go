// Package ident has the one syntax that the ids of chains, nodes, pools and sources of scores share.
package ident

import "fmt"

// Check returns an error unless s is 1 to limit of A-Z a-z 0-9 . _ -, and begins with a letter or digit. The error
// calls s what, such as "node id".
func Check(what, s string, limit int) error {
	if s == "" {
		return fmt.Errorf("%s is empty: give 1 to %d of A-Z a-z 0-9 . _ -", what, limit)
	}
	if len(s) > limit {
		return fmt.Errorf("%s %.20q… has %d characters: at most %d are allowed", what, s, len(s), limit)
	}
	for i, c := range s {
		alnum := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !alnum && (i == 0 || c != '.' && c != '_' && c != '-') {
			return fmt.Errorf("%s %q: character %q at %d is not allowed; use A-Z a-z 0-9 . _ - "+
				"and begin with a letter or digit", what, s, c, i+1)
		}
	}
	return nil
}
