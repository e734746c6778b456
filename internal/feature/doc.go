// Package feature names the feature levels (docs/internals/rules.md#s19).
//
// A cluster uses a feature once its level is at least that of the feature. Levels are stored in logs
// and snapshots, so a number never changes, and the code for lower levels stays to replay old logs.
//
// The package has only constants. They are untyped, because exported constants refer to them.
package feature
