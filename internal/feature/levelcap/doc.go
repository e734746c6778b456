// Package levelcap tells which nodes limit the cluster's feature level with --feature-level-max.
//
// Such a node announces its limit as the highest level that it supports, which the leaders of all
// builds respect. It also announces a capability, which tells it from a node with an older build.
// Both fit the log of every level.
//
// The package has no state.
package levelcap
