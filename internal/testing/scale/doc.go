// Package scale tests clusters of hundreds of nodes in simulated time, and measures what they cost their leader.
//
// `make bench-scale` runs the large clusters, which take minutes and gigabytes. Computing takes no simulated time, so
// the tests find limits in the code and count traffic, but do not show whether a real leader keeps up.
package scale
