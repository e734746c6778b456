package server

import (
	"context"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (s *Server) getChains(ctx context.Context, in *chainsRead) (*api.ChainList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	if err := checkRisk(in); err != nil {
		return nil, err
	}
	onlyLow, err := belowFloorOnly(in)
	if err != nil {
		return nil, err
	}
	sel, err := selectChains(in.Prefix, in.Pool)
	if err != nil {
		return nil, err
	}
	if in.At != "" {
		return s.chainsAt(ctx, in, sel, limit)
	}
	if err := checkHealth(in); err != nil {
		return nil, err
	}
	by, owned, err := ownedOnly(in)
	if err != nil {
		return nil, err
	}
	if in.Fields != "" && in.Fields != api.FieldsOwners {
		return nil, api.InvalidField("fields", "fields: %.40q is unknown: use owners, or leave it out", in.Fields)
	}
	if in.Since != "" {
		since, err := number("since", in.Since)
		if err != nil {
			return nil, err
		}
		return s.changedChains(ctx, sel, in.Fields, since, limit)
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	if onlyLow {
		sel.low, err = s.knownCount(ctx, v)
		if err != nil {
			return nil, err
		}
	}
	return listChains(s.present(v), s.known(v), in, sel, limit, by, owned), nil
}

// listChains returns a page of the chains that pass the filters. by and owned are the result of ownedOnly.
func listChains(
	v *fsm.View, known status.Known, in *chainsRead, sel chainFilter, limit int, by placement.NodeID, owned bool,
) *api.ChainList {
	var domains *placement.Domains
	if in.Risk != "" {
		domains = v.Domains()
	}
	out, room, last := emptyList(v), newPageRoom(limit), placement.ChainID("")
	if in.Fields == api.FieldsOwners && in.After == "" && sel.pool == "" {
		v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
			out.Nodes = append(out.Nodes, renderNodeState(v, id, in.Fields))
			return true
		})
	}
	visit := func(c *placement.Chain) bool {
		switch {
		case !strings.HasPrefix(string(c.ID), sel.prefix):
			return false
		case !sel.has(c), in.Health != "" && in.Health != string(v.HealthOf(c)),
			in.Risk != "" && in.Risk != string(domains.ExposureOf(&v.View, c).Risk):
			return true
		case room.full():
			out.Next = api.NullString(last)
			return false
		}
		addChain(out, v, c, in.Fields, known)
		if in.Risk != "" && in.Fields == "" {
			out.Chains[len(out.Chains)-1].Exposure = chainindex.ExposureOf(v, domains, c)
		}
		if sel.low != nil && in.Fields == "" {
			out.Chains[len(out.Chains)-1].BelowFloor = sel.low.copies[c.ID]
		}
		room.take(c, in.Fields)
		last = c.ID
		return true
	}
	switch first := placement.ChainID(firstAfter(sel.prefix, in.After)); {
	case owned && by == "":
		ascendSets(v, vacantSets(v, sel.pool), first, visit)
	case owned:
		ascendSets(v, []placement.ChainSet{v.OwnedOn(by)}, first, visit)
	case sel.pool != "":
		ascendSets(v, []placement.ChainSet{v.MembersOf(sel.pool).Chains}, first, visit)
	default:
		v.Chains.Ascend(first, func(_ placement.ChainID, c *placement.Chain) bool { return visit(c) })
	}
	return out
}

func checkHealth(in *chainsRead) error {
	switch placement.Health(in.Health) {
	case placement.HealthHealthy, placement.HealthUnder, placement.HealthOver,
		placement.HealthUnavailable, placement.HealthUnplaceable, placement.HealthQuarantined:
		if in.Since != "" {
			return api.InvalidField("health", "health: cannot be combined with since")
		}
	case "":
	default:
		return api.InvalidField("health", "health: %.40q is unknown: use healthy, under, over, unavailable, unplaceable or quarantined", in.Health)
	}
	return nil
}

// firstAfter returns the smallest key after the cursor that is not before the prefix.
func firstAfter(prefix, after string) string {
	if after == "" {
		return prefix
	}
	return max(prefix, after+"\x00")
}

// belowFloorOnly reports whether only chains with a copy below the floor are wanted.
func belowFloorOnly(in *chainsRead) (bool, error) {
	if in.BelowFloor == "" {
		return false, nil
	}
	only, err := units.ParseBool(in.BelowFloor)
	switch {
	case err != nil:
		return false, api.InvalidField("below_floor", "below_floor: %.40q is neither true nor false", in.BelowFloor)
	case only && in.Since+in.At != "":
		return false, api.InvalidField("below_floor", "below_floor: cannot be combined with since or at")
	}
	return only, nil
}

func checkRisk(in *chainsRead) error {
	switch risk := placement.Risk(in.Risk); {
	case risk == "":
	case risk != placement.RiskExposed && risk != placement.RiskCrowded:
		return api.InvalidField("risk", "risk: %.40q is unknown: use exposed or crowded", in.Risk)
	case in.Since+in.At != "":
		return api.InvalidField("risk", "risk: cannot be combined with since or at")
	}
	return nil
}
