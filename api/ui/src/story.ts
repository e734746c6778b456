// What happened, and what followed from it. The node words it: see internal/text/story.
import { Happening, Story } from './api';
import { Event } from './film';
import { clock, day, span, toneOf } from './words';

/** eventsOf returns the events of a story, newest first. */
export const eventsOf = (s: Story | null, now: number): Event[] => (s?.episodes ?? []).map((e) => eventOf(e, e.effects, now));

function eventOf(h: Happening, effects: Happening[], now: number): Event {
  const t = Date.parse(h.time), until = h.until ? Date.parse(h.until) : now;
  const kids = effects.map((k) => eventOf(k, [], now)), outage = h.kind === 'no-leader';
  let took = until - t >= 10 ? span(until - t) : '';
  if (!h.until) took = 'going on';
  else if (outage) took = `until ${day(until, now)}${clock(until)}`;
  return {
    t, end: outage ? until : Math.max(until, ...kids.map((k) => k.end)), outage, election: h.kind === 'election', took, kids,
    title: h.title, why: h.detail, tag: h.tag, tone: h.severity ? toneOf(h.severity) : '', chains: h.chains, nodes: h.nodes,
    pool: h.pool,
  };
}
