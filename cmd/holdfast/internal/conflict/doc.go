// Package conflict repeats a change that somebody else's change has overtaken. Every command that reads
// something, changes it and writes it back does so in [Retry], with a precondition on the write.
//
// It does not repeat requests that got no answer: the client does that, with the same idempotency key.
// It keeps no state.
package conflict
