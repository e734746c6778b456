//go:build !unix

package cputime

import "time"

// Used returns 0: only Unix systems are asked.
func Used() time.Duration { return 0 }
