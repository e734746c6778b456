//go:build !nextlevel

package fsm

// Level is the highest feature level that this build supports (docs/internals/rules.md#s19). What a
// new level adds is defined in this file, so that a test build with the tag nextlevel can
// be one level ahead.
//
// Level 5 changes nothing in the log. From it on, nodes keep small contents in a file that
// older builds do not read. Level 6 is [VersionsLevel], level 7 is [placement.GoalsLevel],
// level 8 is [placement.ConditionsLevel], level 9 is [placement.QuotaLevel], level 10 is
// [placement.PoolsLevel], level 11 is [placement.ReplicationLevel].
const Level = 12

// newestOperation returns the operation that only a build one level ahead knows.
func newestOperation(opKind) (operation, bool) { return operation{}, false }
