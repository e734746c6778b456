// Package seeds explains why a seed has not brought a node into a cluster: it turns errors into a
// code, a sentence and advice. It does not join, has no state, and is safe for concurrent use.
package seeds
