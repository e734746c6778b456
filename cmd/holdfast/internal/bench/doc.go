// Package bench measures how fast Holdfast is on this machine. It compares each figure with a
// fixed limit, or with a baseline measured in the same run.
//
// The benchmarks run the product's own code. They use only loopback addresses and one
// temporary directory, which they remove at the end.
//
// Plan changes GOMAXPROCS while it runs, so a process must run one benchmark at a time. All
// functions wait for the goroutines that they start.
//
// The tests run each benchmark at a tiny size and check what it reports, never how fast it
// was.
package bench
