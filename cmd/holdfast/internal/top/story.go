package top

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// story returns what had happened by the time that is shown, the newest first. The server words it.
func (w *world) story() []api.Episode {
	if w.Story == nil {
		return w.plainStory()
	}
	if !w.past {
		return w.Story.Episodes
	}
	later := func(h api.Happening) bool { return h.Time.After(w.Overview.Time) }
	var out []api.Episode
	for _, e := range w.Story.Episodes {
		if !later(e.Happening) {
			e.Effects = slices.DeleteFunc(slices.Clone(e.Effects), later)
			out = append(out, e)
		}
	}
	return out
}

// leaderless reports whether the history says that nobody led at a time.
func (s *State) leaderless(t time.Time) bool {
	return s.Story != nil && slices.ContainsFunc(s.Story.Episodes, func(e api.Episode) bool {
		return e.Kind == api.HappeningNoLeader && t.After(e.Time) && (e.Until == nil || t.Before(*e.Until))
	})
}

// decided returns the line of a decision. An older server sends no words, only fields.
func decided(d *api.Decision) api.Happening {
	h := api.Happening{Time: d.WallTime, Until: &d.WallTime, Title: d.Title, Detail: d.Detail}
	if d.Title == "" {
		h.Title = d.Kind + " " + strings.Join(nodesOf(d), " to ")
		h.Detail = d.Reason
	}
	return h
}

func nodesOf(d *api.Decision) []string {
	return slices.DeleteFunc([]string{string(d.From), string(d.To)}, func(id string) bool { return id == "" })
}
