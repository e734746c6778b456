// Package volume says how large a volume is, and how much of it is free. It has no state.
package volume
