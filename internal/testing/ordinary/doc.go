// Package ordinary tests that a cluster gets through ordinary days. Run it with `make ordinary`.
//
// A seed draws a small cluster, its work, and a few everyday events, such as restarts, drains, joins and low
// scores. After each event, the test counts what a user expects: copies, owners, shares and votes.
//
// The fault simulations heal the cluster before they judge it, and accept whatever the product's rules allow. So
// they miss a rule that guards against a rare fault and does harm on a normal day. This test heals nothing, and
// never asks the product why something is as it is. If a seed fails, change the product and not the check.
//
// The test uses only public names of the last release, so that it also runs there. A seed repeats the draws, but
// not the timing of Raft and gossip.
package ordinary
