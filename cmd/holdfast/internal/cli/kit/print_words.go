package kit

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
)

// Changes lists fields with their values before and after: "weight 1 -> 0.25".
func Changes(before, after map[string]any) string {
	names := slices.Sorted(maps.Keys(after))
	if len(after) == 0 {
		names = slices.Sorted(maps.Keys(before))
	}
	var parts []string
	for _, name := range names {
		was, changed := before[name]
		is, remains := after[name]
		switch {
		case changed && remains && was != nil:
			parts = append(parts, fmt.Sprintf("%s %s -> %s", name, ValueText(was), ValueText(is)))
		case remains:
			parts = append(parts, name+" "+ValueText(is))
		default:
			parts = append(parts, "was "+name+" "+ValueText(was))
		}
	}
	return List(parts)
}

// ValueText returns a decoded JSON value in a short form.
func ValueText(v any) string {
	switch x := v.(type) {
	case nil:
		return "-"
	case float64:
		return strconv.FormatFloat(x, 'f', -1, 64)
	case []any:
		items := make([]string, len(x))
		for i := range x {
			items[i] = ValueText(x[i])
		}
		return "[" + strings.Join(items, ",") + "]"
	case map[string]any:
		var items []string
		for _, key := range slices.Sorted(maps.Keys(x)) {
			items = append(items, key+":"+ValueText(x[key]))
		}
		return "{" + strings.Join(items, ",") + "}"
	}
	return fmt.Sprint(v)
}

// Copies describes a desired number of copies; nil stands for the default.
func Copies(n *int) string {
	switch {
	case n == nil:
		return "the cluster's number of copies"
	case *n == 1:
		return "1 copy"
	}
	return fmt.Sprintf("%d copies", *n)
}

// RaftRole returns the role of a server in raft.
func RaftRole(leader, voter bool) string {
	switch {
	case leader:
		return "leader"
	case voter:
		return "voter"
	}
	return "standby"
}

// Count is a number of things, with their name.
type Count struct {
	N    int
	Name string
}

// Counts lists the numbers that are not 0.
func Counts(all []Count) string {
	var parts []string
	for _, c := range all {
		if c.N > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", c.N, c.Name))
		}
	}
	if parts == nil {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// NodeRole returns the role of a node in raft. A standby that will never vote is a non-voter.
func NodeRole(n *api.Node) string {
	if n.NonVoter && !n.Voter {
		return "non-voter"
	}
	return RaftRole(n.Leader, n.Voter)
}
