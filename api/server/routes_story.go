package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/story"
)

type storyRead struct {
	ReadParams
	PeriodParams
	Limit string `query:"limit" doc:"most episodes; default 100"`
}

// storyCache has the last story without a period, so that many open pages cost no more than one.
type storyCache struct {
	mu      sync.Mutex // also held for other stories: one is told at a time
	last    *api.Story
	lineage string
	made    time.Time
	took    time.Duration
}

func (s *Server) addStoryRoute() {
	handle(s, route{
		method: http.MethodGet, path: "/v1/history", id: "get-history", kind: read, stale: true,
		summary: "What happened and what followed from it, in words; up to five seconds old",
	}, s.getStory)
}

func (s *Server) getStory(ctx context.Context, in *storyRead) (*api.Story, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	period, err := in.walk("")
	if err != nil {
		return nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	out := *s.story(v, period.Since, period.Until)
	if e := s.ongoingOutage(v); e != nil && (period.Until.IsZero() || !e.Time.After(period.Until)) {
		out.Episodes = append([]api.Episode{*e}, out.Episodes...)
	}
	if len(out.Episodes) > limit {
		out.Episodes = out.Episodes[:limit]
		if oldest := out.Episodes[limit-1].Time; out.Cut == nil || oldest.After(*out.Cut) {
			out.Cut = &oldest
		}
	}
	return &out, nil
}

// story returns the story of a period, which the caller must not change.
func (s *Server) story(v *fsm.View, since, until time.Time) *api.Story {
	in := &story.Input{View: v, Since: since, Until: until, Walk: func(fsm.Walk) {}}
	if s.cfg.History != nil {
		in.Walk = s.cfg.History.Walk
	}
	c := &s.stories
	c.mu.Lock()
	defer c.mu.Unlock()
	if !since.IsZero() || !until.IsZero() {
		return story.Tell(in)
	}
	age := time.Since(c.made)
	young := c.last != nil && c.lineage == v.Lineage && age < overviewAgeMax
	if young && (c.last.Revision == uint64(v.Revision) || age < overviewShare*c.took) {
		return c.last
	}
	c.made = time.Now()
	c.last = story.Tell(in)
	c.lineage = v.Lineage
	c.took = time.Since(c.made)
	return c.last
}

// ongoingOutage returns the episode of the present time without a leader, or nil.
func (s *Server) ongoingOutage(v *fsm.View) *api.Episode {
	status := s.cfg.Leadership.Status()
	stale := s.staleness(v, &status)
	if stale == nil || status.Leader != nil {
		return nil
	}
	var silent []string
	if g := s.gossip(v, nil); g != nil {
		silent = g.Silent
	}
	return new(story.Ongoing(string(status.Node), stale, silent, time.Now()))
}
