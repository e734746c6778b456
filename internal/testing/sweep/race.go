//go:build race

package sweep

// Race reports whether the race detector is enabled.
const Race = true
