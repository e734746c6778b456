// Replicas causes faults among replicated Redis or PostgreSQL servers, and checks that no confirmed write
// is lost, that two primaries never confirm writes at once, and that every tenant recovers by itself.
// It measures Holdfast with its built-in adapters, and Redis Sentinel and Patroni in the same way.
// Run it with `make replicas`.
//
// It needs Linux and root. A run has namespaces of its own for the network, processes and mounts, so it
// reaches nothing outside, several can run at once, and no process outlives it. Writes that were not
// synced survive a power-off, except with -lossy. The nodes always see a low load average.
//
// It has a module of its own, so that Holdfast does not depend on the clients of the stores.
package main
