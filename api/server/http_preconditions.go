package server

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// entityTag is an element of If-Match or If-None-Match (RFC 9110, 8.8.3).
type entityTag struct {
	text string // without the quotes
	weak bool
}

// tagList is the value of If-Match or If-None-Match.
type tagList struct {
	given bool
	star  bool
	tags  []entityTag
}

// parseTags parses all lines of a header. A tag may contain commas.
func parseTags(h http.Header, name string) (tagList, *api.Problem) {
	lines := h.Values(name)
	all := strings.Trim(strings.Join(lines, ", "), " \t,")
	list := tagList{given: len(lines) > 0, star: all == "*"}
	for rest := all; rest != "" && !list.star; rest = strings.TrimLeft(rest, " \t,") {
		var tag entityTag
		var opened, closed bool
		rest, tag.weak = strings.CutPrefix(rest, "W/")
		rest, opened = strings.CutPrefix(rest, `"`)
		tag.text, rest, closed = strings.Cut(rest, `"`)
		rest = strings.TrimLeft(rest, " \t")
		if !opened || !closed || strings.ContainsAny(tag.text, " \t") || rest != "" && rest[0] != ',' {
			return tagList{}, api.InvalidField(name, `%s: %.80s is neither * nor a list of quoted ETags, such as "7", "8"`, name, all)
		}
		list.tags = append(list.tags, tag)
	}
	return list, nil
}

// matches reports whether the list names the present state of r. Weak tags count only if weak is set.
func (l tagList) matches(r resource, weak bool) bool {
	named := func(t entityTag) bool { return t.text == r.tag && (weak || !t.weak) }
	return r.exists && (l.star || r.tag != "" && slices.ContainsFunc(l.tags, named))
}

// resource is what the conditions of a request are about.
type resource struct {
	name       string // in messages
	exists     bool
	tag        string               // the ETag without quotes; "": it has none
	generation placement.Generation // of a chain, a pool or the configuration
	stale      api.Code             // of a condition that does not hold
}

func generationResource(name string, g placement.Generation) resource {
	return resource{name, true, strconv.FormatUint(uint64(g), 10), g, api.StaleGeneration}
}

func configResource(v *fsm.View) resource {
	return generationResource("the configuration", v.ConfigGeneration)
}

// chainResource describes a chain; c is nil if it does not exist.
func chainResource(id placement.ChainID, c *placement.Chain) resource {
	if c == nil {
		return resource{name: "chain " + string(id), stale: api.StaleGeneration}
	}
	return generationResource("chain "+string(id), c.Generation)
}

func contentResource(c *placement.Chain) resource {
	name := "the content of chain " + string(c.ID)
	return resource{name: name, exists: c.Content != nil, tag: c.SHA256(), stale: api.StaleContent}
}

// untagged describes a resource without an ETag, which only * matches.
func untagged(name string) resource {
	return resource{name: name, exists: true, stale: api.StaleGeneration}
}

// etag returns the value of the ETag header.
func (r resource) etag() string { return `"` + r.tag + `"` }

// conditions are the preconditions of a request (RFC 9110, 13.1). Nothing has a Last-Modified, so
// those with dates do not apply.
type conditions struct{ match, noneMatch tagList }

// readConditions parses the conditions. A route without an ETag must not act as if If-Match held.
func (x *exchange) readConditions() (p *api.Problem) {
	if _, open := x.route.requiredRole(); open {
		return nil // probes and files
	}
	if x.conditions.match, p = parseTags(x.r.Header, "If-Match"); p != nil {
		return p
	}
	// A read can ignore a malformed If-None-Match: the whole answer is never wrong.
	if x.conditions.noneMatch, p = parseTags(x.r.Header, "If-None-Match"); p != nil && x.route.method != http.MethodGet {
		return p
	}
	if x.route.tagged() {
		return nil
	}
	return x.conditions.checkMatch(untagged(x.r.URL.Path))
}

// tagged reports whether the resource of a route has an ETag. Its handler then evaluates the conditions.
func (r *route) tagged() bool {
	return r.path == "/v1/chains/{id}" || r.path == contentPath || r.path == "/v1/config" || r.path == poolPath
}

func (c conditions) given() bool { return c.match.given || c.noneMatch.given }

// checkMatch evaluates If-Match, which compares strongly.
func (c conditions) checkMatch(r resource) *api.Problem {
	switch {
	case !c.match.given || c.match.matches(r, false):
		return nil
	case !r.exists:
		return api.NewProblem(r.stale, "%s does not exist, but If-Match requires it", r.name)
	case r.tag == "":
		return api.NewProblem(r.stale, "%.200s has no ETag that If-Match could name: leave the header out", r.name)
	case c.match.matches(r, true):
		return api.NewProblem(r.stale, "a weak ETag never satisfies If-Match: send %s, without the W/ that a compressing proxy adds", r.etag())
	}
	return api.NewProblem(r.stale, "%s has the ETag %s, which If-Match does not name; read it again", r.name, r.etag())
}

// checkRead evaluates the conditions of a GET or HEAD. unchanged reports whether the client has r already.
func (c conditions) checkRead(r resource) (unchanged bool, err error) {
	if p := c.checkMatch(r); p != nil {
		return false, p
	}
	return c.noneMatch.matches(r, true), nil
}

// checkWrite evaluates the conditions of a write.
func (c conditions) checkWrite(r resource) *api.Problem {
	if p := c.checkMatch(r); p != nil || !c.noneMatch.matches(r, true) {
		return p
	}
	why := fmt.Sprintf("has the ETag %s, which If-None-Match excludes", r.etag())
	if c.noneMatch.star {
		why = "exists already"
	}
	return api.NewProblem(r.stale, "%s %s", r.name, why)
}

// createOnly reads the If-None-Match of a batch, which applies to each of its chains.
func (x *exchange) createOnly() (bool, error) {
	if len(x.conditions.noneMatch.tags) > 0 {
		return false, api.InvalidField("If-None-Match", "If-None-Match: a batch supports only *")
	}
	return x.conditions.noneMatch.star, nil
}
