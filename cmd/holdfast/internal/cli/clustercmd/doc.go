// Package clustercmd has the commands that inspect and change a running cluster through its API, such as
// chain, pool, node and status.
package clustercmd
