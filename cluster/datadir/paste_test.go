package datadir_test

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
)

// The advice to rejoin must name exactly the directory when a shell reads it.
func TestRejoinAdviceCanBePasted(t *testing.T) {
	for _, dir := range paste.Texts() {
		command := paste.From(t, datadir.RejoinAdvice(dir), "holdfast raft")
		paste.Check(t, command, "holdfast", "raft", "recover", "--rejoin", "--data-dir", dir)
	}
}
