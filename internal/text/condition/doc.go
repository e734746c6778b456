// Package condition reads the conditions of a spec as people write them, and explains those that
// have no effect.
//
// The state has conditions in the small grammar of [placement.CheckExpression], which never changes,
// so that a stored condition keeps its meaning. This package translates new input into that grammar
// or refuses it. The state machine must not use it.
//
// The package is pure. Its types are not safe for concurrent use.
package condition
