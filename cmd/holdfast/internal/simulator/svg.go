package simulator

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// SVG draws utilisation, open moves and chains without all their copies over time,
// with the scenario's events, as one self-contained picture.
func (r *Result) SVG() []byte {
	p := &picture{end: max(r.SimulatedSeconds, 1)}
	p.put(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 1000 %d" font-family="sans-serif" font-size="12" fill="#333">`, axisY+30)
	p.put(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	p.text(left, 30, `font-size="19" font-weight="bold"`, r.Name)
	p.text(left, 51, `font-size="13"`, fmt.Sprintf("%d nodes, %d chains, %d moves", r.Nodes, r.Chains, r.Moves.Total))
	for i, e := range r.Events {
		x, y := p.x(e.Seconds), panelsTop-30-14*float64(i%3)
		p.text(x, y, `fill="#2e7d32"`, e.Name)
		p.line(x, y, x, axisY, `stroke="#2e7d32" stroke-dasharray="3 3"`)
	}
	open := func(cause placement.Cause, count func(*Counts) int) curve {
		return curve{string(cause), func(s *Sample) float64 { return float64(count(&s.Open)) }}
	}
	p.panel(0, "utilisation, relative to the mean", 0.9, 1.1, r.Samples,
		curve{"emptiest node", func(s *Sample) float64 { return s.Min }},
		curve{"fullest node", func(s *Sample) float64 { return s.Max }})
	p.panel(1, "open moves", 0, 4, r.Samples,
		open(placement.CauseBalance, func(c *Counts) int { return c.Balance }),
		open(placement.CauseRepair, func(c *Counts) int { return c.Repair }),
		open(placement.CauseDrain, func(c *Counts) int { return c.Drain }),
		open(placement.CauseConstraint, func(c *Counts) int { return c.Constraint }))
	p.panel(2, "chains that lack live copies", 0, 4, r.Samples,
		curve{"under desired", func(s *Sample) float64 { return float64(s.Under) }},
		curve{"unavailable", func(s *Sample) float64 { return float64(s.Unavailable) }})
	unit, name := 60.0, "minutes"
	if p.end > 3*3600 {
		unit, name = 3600, "hours"
	}
	for t, step := 0.0, niceStep(p.end/unit/8); t*unit <= p.end; t += step {
		p.text(p.x(t*unit), axisY+19, `text-anchor="middle"`, number(t))
	}
	p.text(right+16, axisY+19, "", name)
	p.put(`</svg>`)
	return p.Bytes()
}

// Measures of the picture.
const (
	left, right = 74, 852
	panelsTop   = 130
	panelHeight = 160
	panelGap    = 26
	axisY       = panelsTop + 3*panelHeight + 2*panelGap
	pointsMax   = 2000 // of a curve: more cannot be told apart
)

type curve struct {
	name  string
	value func(*Sample) float64
}

// picture is the text of the SVG so far.
type picture struct {
	bytes.Buffer
	end float64 // seconds at the right edge
}

func (p *picture) put(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

func (p *picture) text(x, y float64, attributes, text string) {
	var safe strings.Builder
	_ = xml.EscapeText(&safe, []byte(text)) // a Builder takes everything
	p.put(`<text x="%.1f" y="%.1f" %s>%s</text>`, x, y, attributes, safe.String())
}

func (p *picture) line(x1, y1, x2, y2 float64, attributes string) {
	p.put(`<line x1="%.1f" y1="%.1f" x2="%.1f" y2="%.1f" %s/>`, x1, y1, x2, y2, attributes)
}

func (p *picture) x(seconds float64) float64 { return left + (right-left)*seconds/p.end }

// panel draws the n-th graph, whose axis spans at least low to high.
func (p *picture) panel(n int, title string, low, high float64, samples []Sample, curves ...curve) {
	for i := range samples {
		for _, c := range curves {
			low, high = min(low, c.value(&samples[i])), max(high, c.value(&samples[i]))
		}
	}
	top, step := float64(panelsTop+n*(panelHeight+panelGap)), niceStep((high-low)/4)
	low, high = math.Floor(low/step)*step, math.Ceil(high/step)*step
	y := func(v float64) float64 { return top + panelHeight*(high-v)/(high-low) }
	p.text(left, top-7, `font-weight="bold"`, title)
	for v := low; v <= high+step/2; v += step {
		p.line(left, y(v), right, y(v), `stroke="#ddd"`)
		p.text(left-8, y(v)+4, `text-anchor="end"`, number(v))
	}
	for i, c := range curves {
		colour := []string{"#1f77b4", "#d62728", "#9467bd", "#8c564b"}[i]
		var points strings.Builder
		for k := 0; k < len(samples); k += max(len(samples)/pointsMax, 1) {
			fmt.Fprintf(&points, "%.1f,%.1f ", p.x(samples[k].Seconds), y(c.value(&samples[k])))
		}
		p.put(`<polyline fill="none" stroke="%s" stroke-width="1.6" points="%s"/>`, colour, points.String())
		p.text(right+16, top+12+18*float64(i), `fill="`+colour+`"`, c.name)
	}
}

// niceStep returns 1, 2 or 5 times a power of ten, not below about.
func niceStep(about float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(about)))
	for _, f := range []float64{1, 2, 5} {
		if about <= f*power*1.0001 {
			return f * power
		}
	}
	return 10 * power
}

func number(v float64) string { return strconv.FormatFloat(math.Round(v*1000)/1000, 'f', -1, 64) }
