package clustercmd

import (
	"context"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// stateSize returns the size of the state and its quota, from which a preview reserves its new chains.
func stateSize(ctx context.Context, s *kit.Session) (fsm.Size, error) {
	status, err := s.Status(ctx)
	if err != nil {
		return fsm.Size{}, fmt.Errorf("cannot read the quota: %w", err)
	}
	z := status.State
	if z == nil { // an older server has no quota
		return fsm.Size{}, nil
	}
	return fsm.Size{
		Bytes: z.Bytes, KeptBytes: z.KeptBytes, QuotaBytes: z.QuotaBytes,
		Enforced: z.Enforced, Server: placement.NodeID(z.Server),
	}, nil
}
