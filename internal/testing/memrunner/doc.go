// Package memrunner is a runner for tests, whose copies have no bytes. It works embedded in a node, or
// as an external runner over the API. A Runner is safe for concurrent use.
package memrunner
