package top

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// actEvents says what people and programs changed. Chains that were created or deleted together are
// one event.
func actEvents(acts []api.ActRecord) []event {
	var out []event
	last, chains := "", 0 // of the last event: created or deleted, and how many chains
	for i := range acts {
		a := &acts[i]
		e := event{at: a.WallTime, text: actText(a), why: "by " + a.Actor, about: []string{string(a.Target)}}
		if a.Reason != "" {
			e.why += ", “" + a.Reason + "”"
		}
		what, n := "", 1
		switch {
		case a.Act == "delete-chain":
			what = "deleted"
		case strings.HasPrefix(a.Act, "put-chain") && len(a.Before) == 0:
			what = "created"
		}
		const tagMax = 22
		if e.tag, _, _ = strings.Cut(a.Reason, ","); e.tag == "" || len(e.tag) > tagMax {
			e.tag = cmp.Or(what, strings.ReplaceAll(strings.TrimPrefix(a.Act, "put-"), "-", " "))
		}
		if a.Act == "put-chains" { // its target is a number of chains
			n, _ = strconv.Atoi(strings.Fields(string(a.Target) + " 1")[0])
		}
		if newest := len(out) - 1; what != "" && what == last && out[newest].why == e.why && out[newest].at.Sub(e.at) < 5*time.Second {
			n += chains
			e.about = append(e.about, out[newest].about...)
			out = out[:newest]
		}
		if last, chains = what, n; n > 1 {
			e.text = num(n) + " chains " + what
		}
		out = append(out, e)
	}
	return out
}

func actText(a *api.ActRecord) string {
	of := string(a.Target)
	switch a.Act {
	case "set-weight":
		return fmt.Sprintf("Weight of %s set to %v", of, a.After["weight"])
	case "set-eligibility":
		return fmt.Sprintf("%s is %v", of, a.After["eligibility"])
	case "start-maintenance":
		return "Maintenance of " + of + " begins"
	case "end-maintenance":
		return "Maintenance of " + of + " ends"
	case "put-config":
		return "Settings changed"
	case "delete-chain":
		return of + " deleted"
	case "delete-pool":
		return "Pool " + of + " deleted"
	case "put-pool":
		of = "Pool " + of
		fallthrough
	case "put-chain", "put-chains":
		if len(a.Before) > 0 {
			return of + " changed"
		}
		return of + " created"
	}
	words := strings.ReplaceAll(a.Act, "-", " ")
	if words != "" {
		words = strings.ToUpper(words[:1]) + words[1:]
	}
	if of != "" {
		words += ": " + of
	}
	return words
}
