//go:build !nextlevel

package fsm

import "github.com/holdfast-cluster/holdfast/internal/feature"

// Level is the highest feature level that this build supports (docs/internals/rules.md#s19). What a
// new level adds is defined in this file, so that a test build with the tag nextlevel can
// be one level ahead.
//
// Package internal/feature lists what each level adds.
const Level = feature.Latest

// nextLevelOperation returns the operation that only a build one level ahead knows.
func nextLevelOperation(opKind) (operation, bool) { return operation{}, false }
