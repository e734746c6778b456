// Package scoring has what the scheduler needs for scores that come from users: the lookup in pushed
// tables ([Pushed]), and the record of the calls that a pass makes to a user's scorer ([Watch]).
//
// The package starts no goroutine and reads no clock. Package guard does both, to keep a scorer that
// hangs or panics from stopping its caller.
package scoring
