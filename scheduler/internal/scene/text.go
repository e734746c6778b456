package scene

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Line adds what one line of text says:
//
//	now 1000s
//	config swap_mode=evict-first moves_max=64 move_horizon=3600s
//	node a state=suspect eligibility=draining zone=z1 labels=disk=ssd capabilities=memory_bytes=64 weight=0.2 capacity_bytes=100
//	node b maintenance=1100s rack=r1 resources=cpu=4 resources=memory=64GiB load_capacity=2
//	chain c1 desired=3 weight=2 size_bytes=10 policy=lazy require=zone=z1 last_rebalance=900s : a b> c! d? e-
//	chain c2 labels=team=red quarantine=1100s backoff=d:1100s return_ban=d:a:900s uses=cpu=1 isolate=zone : a
//	move c1 7 balance a>d waiting mode=evict-first deadline=1000s
//	forced c1 a>d | forced c1 > | forced c1 >d
//	freeze | pause | guard a
//
// Options are the fields of placement.Config, Node, Chain, Spec and Move, in snake
// case, and a few that these lines show. After a holder's node, > is pulling, -
// dropping, ! lost, ? unconfirmed.
func (s *Scene) Line(line string) error {
	head, holders, _ := strings.Cut(line, " : ")
	words := strings.Fields(head)
	if len(words) == 0 {
		return nil
	}
	switch words[0] {
	case "now":
		s.Now = parseTime(words[1])
	case "freeze":
		s.Freeze = &placement.Freeze{Reason: "work on the racks", Since: s.Now}
	case "pause":
		s.RepairPause = &placement.RepairPause{Since: s.Now, Until: s.Now.Add(s.Config.RepairPauseMax)}
	case "guard":
		s.Guard = []placement.NodeID{placement.NodeID(words[1])}
	case "config":
		return setOptions(words[1:], nil, &s.Config)
	case "node":
		n := s.AddNode(placement.NodeID(words[1]))
		return setOptions(words[2:], func(key, value string) bool {
			if key == "maintenance" {
				n.Absence = &placement.Absence{Until: parseTime(value)}
			}
			return key == "maintenance"
		}, n)
	case "chain":
		return s.parseChain(words[1:], holders)
	case "move":
		return s.parseMove(words[1:])
	case "forced":
		from, to, _ := strings.Cut(words[2], ">")
		s.Forced = append(s.Forced, placement.Forced{
			ID: s.Draw(), Chain: placement.ChainID(words[1]), From: placement.NodeID(from), To: placement.NodeID(to),
			Reason: "the operator wants it", Expires: s.Now.Add(s.Config.ForcedTTL),
		})
	default:
		return fmt.Errorf("%q is no line of a scene", line)
	}
	return nil
}

// setOptions stores each key=value option in the first struct that has such a field. Options that the special
// function handles are skipped.
func setOptions(words []string, special func(key, value string) bool, structs ...any) error {
	for _, w := range words {
		key, value, _ := strings.Cut(w, "=")
		if special != nil && special(key, value) {
			continue
		}
		if !slices.ContainsFunc(structs, func(target any) bool { return simcluster.Set(simcluster.Field(target, key), value) }) {
			return fmt.Errorf("%q is no option here", w)
		}
	}
	return nil
}

func (s *Scene) parseChain(words []string, holders string) error {
	c := s.AddChain(placement.ChainID(words[0]), placement.DesiredDefault)
	err := setOptions(words[1:], func(key, value string) bool {
		switch key {
		case "weight":
			c.Spec.Weight = int64(parseNumber(value) * float64(placement.ScoreOne))
		case "quarantine":
			c.Quarantine = &placement.Quarantine{Until: parseTime(value), Failures: 5, Error: "disk on fire"}
		case "backoff":
			node, until, _ := strings.Cut(value, ":")
			c.Backoffs = append(c.Backoffs, placement.Backoff{
				Node: placement.NodeID(node), Failures: 1, Until: parseTime(until),
			})
		case "return_ban":
			words := strings.Split(value, ":")
			c.ReturnBans = append(c.ReturnBans, placement.ReturnBan{
				Node: placement.NodeID(words[0]), Copy: placement.NodeID(words[1]), At: parseTime(words[2]),
			})
		default:
			return false
		}
		return true
	}, c.Spec, c)
	s.parseHolders(c, holders)
	return err
}

func (s *Scene) parseHolders(c *placement.Chain, text string) {
	for _, w := range strings.Fields(text) {
		node := placement.NodeID(strings.TrimRight(w, ">-!?"))
		phase := placement.Ready
		switch marks := w[len(node):]; {
		case strings.Contains(marks, ">"):
			phase = placement.Pulling
		case strings.Contains(marks, "-"):
			phase = placement.Dropping
		}
		s.AddHolder(c, node, phase)
		h := c.Holder(node)
		h.Lost, h.Unconfirmed = strings.Contains(w, "!"), strings.Contains(w, "?")
	}
}

func (s *Scene) parseMove(words []string) error {
	c := s.Chains[placement.ChainID(words[0])]
	from, to, _ := strings.Cut(words[3], ">")
	m := placement.Move{
		ID: placement.MoveID(parseNumber(words[1])), Cause: placement.Cause(words[2]), Mode: placement.PlaceFirst,
		From: placement.NodeID(from), To: placement.NodeID(to), Phase: placement.MovePhase(words[4]),
		Opened: s.Now, ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore,
	}
	if h := c.Holder(m.To); h != nil {
		m.ToEpoch = h.Epoch
	}
	err := setOptions(words[5:], nil, &m)
	c.Moves = append(c.Moves, m)
	return err
}

// parseTime parses a duration as a cluster time. It returns Never for invalid text.
func parseTime(text string) placement.Time {
	d, err := time.ParseDuration(text)
	if err != nil {
		return placement.Never
	}
	return placement.Time(d)
}

// parseNumber parses a float. It returns 0 for invalid text.
func parseNumber(text string) float64 {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0
	}
	return f
}
