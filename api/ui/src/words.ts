// What the page says, in whole sentences.
import { Overview, Status } from './api';
import { exposureOf } from './film';
import { Via } from './live';
import { Chain, Counts, Film, Node, World } from './model';

const numbers = new Intl.NumberFormat('en');

export const num = (n: number) => numbers.format(n);

export const plural = (n: number, one: string, many = one + 's') => `${num(n)} ${n === 1 ? one : many}`;

/** list joins names, and counts those after the first few. */
export function list(names: string[], max = 4, and = 'and'): string {
  if (names.length > max) return `${names.slice(0, max - 1).join(', ')} ${and} ${num(names.length - max + 1)} more`;
  if (names.length < 2) return names.join('');
  return `${names.slice(0, -1).join(', ')} ${and} ${names.at(-1)}`;
}

/** span says how long a time is. */
export function span(ms: number): string {
  const s = Math.max(0, ms) / 1000;
  if (s < 10) return `${s.toFixed(s < 0.095 ? 2 : 1)} s`;
  if (s < 90) return `${Math.round(s)} s`;
  const whole = Math.round(s), h = Math.floor(whole / 3600), m = Math.floor((whole % 3600) / 60);
  if (h >= 48) return plural(Math.round(h / 24), 'day');
  if (h) return `${h} h ${m} min`;
  return `${m} min` + (whole % 60 ? ` ${whole % 60} s` : '');
}

/** sentence makes one of a text of the API. */
export const sentence = (text: string) => text && `${text[0].toUpperCase()}${text.slice(1)}.`;

const two = (n: number) => String(n).padStart(2, '0');

/** clock returns the local time of day, with tenths of a second if wanted. */
export function clock(t: number, tenths = false): string {
  const d = new Date(t), text = `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}`;
  return tenths ? `${text}.${Math.floor(d.getMilliseconds() / 100)}` : text;
}

/** day returns the date, unless it is today's. */
export function day(t: number, now: number): string {
  const d = new Date(t);
  if (d.toDateString() === new Date(now).toDateString()) return '';
  return d.toLocaleDateString('en', { day: 'numeric', month: 'short' }) + ' ';
}

export type Tone = 'well' | 'short' | 'gone' | 'blind';

export interface Head {
  tone: Tone;
  title: string;
  more: string;
}

const ids = (all: { id: string }[]) => all.map((x) => x.id);

/** machines names nodes, or says how many they are and where. */
export function machines(nodes: { id: string; zone: string }[]): string {
  if (nodes.length <= 4) return list(ids(nodes));
  const zone = nodes[0].zone, same = zone && nodes.every((n) => n.zone === zone);
  return `${num(nodes.length)} machines${same ? ` of zone ${zone}` : ''}`;
}

/** disconnected says that the page has lost its node. */
export function disconnected(via: Via): Head {
  return {
    tone: 'blind', title: `${via.node} has stopped answering this page.`,
    more: `The last answer is ${span(Date.now() - via.since)} old. ` + (via.alone ? 'No other node can be reached from here either: check your network, then the nodes.'
      : 'The cluster may well be fine: asking the other nodes.'),
  };
}

/** headline says the worst thing that is true. */
export function headline(f: Film, w: World): Head {
  const head = health(f, w);
  if (!w.past && w.leader && f.replicas?.advice) return differing(f.replicas);
  if (!w.past && w.leader && f.over && head.tone === 'well' && !f.freeze) return overCapacity(f.over);
  if (!w.past && w.leader && f.exposure && head.tone === 'well' && !f.freeze) return exposed(f.exposure);
  if (w.past || !f.freeze || !w.leader) return head;
  const more = `Nothing is moved or repaired while the cluster is frozen, by ${f.freeze.actor}${f.freeze.reason && `: “${f.freeze.reason}”`}.`;
  return head.tone === 'well' ? { tone: 'short', title: 'The cluster is frozen.', more: more.replace('the cluster', 'it') } : { ...head, more };
}

/** overCapacity names a node that holds more than it has room for. */
function overCapacity(o: NonNullable<Film['over']>): Head {
  return { tone: 'short', title: `${o.node} is over its capacity of ${o.resource}.`, more: 'To see the numbers, and what helps: holdfast status' };
}

type Exposure = NonNullable<Film['exposure']>;

/** exposed says how many chains have too many copies in one zone or rack, and why. */
function exposed(e: Exposure): Head {
  const title = e.risk === 'exposed' ? `${plural(e.chains, 'chain')} would not survive the loss of a ${e.domain}.`
    : `${plural(e.chains, 'chain has', 'chains have')} too many copies in one ${e.domain}.`;
  const r = e.reasons[0];
  return { tone: 'short', title, more: r ? `${e.chains > 1 ? 'For example ' : ''}${r.example}: ${r.why}. ${sentence(r.advice ?? '')}` : '' };
}

/** differing says which servers have different states. */
function differing(r: NonNullable<Status['replicas']>): Head {
  const title = r.undecided.length ? "The servers' states differ." : `The state on ${list(r.differ)} differs from the majority's.`;
  return { tone: 'gone', title, more: 'What is shown here may be wrong. To see what to do: holdfast status' };
}

function health(f: Film, w: World): Head {
  if (!w.past && !w.leader) return leaderless(w);
  if (f.counts) return summary(f, f.counts, w);
  if (!w.chains.length) {
    return {
      tone: 'well', title: `${plural(w.nodes.length, 'node')}, and nothing to hold yet.`,
      more: 'Give it a file, and watch where its copies go.',
    };
  }
  if (w.down.length) return missing(f, w);
  if (w.gone.length) {
    return { tone: 'gone', title: `${list(ids(w.gone))} cannot be read.`, more: 'The nodes are back, and count what they have.' };
  }
  if (w.short.length) {
    return {
      tone: 'short', title: `${plural(w.short.length, 'chain waits', 'chains wait')} for a copy.`,
      more: w.moving.length ? `${plural(w.moving.length, 'copy is', 'copies are')} on the way.` : 'No node can take one now.',
    };
  }
  const fresh = unmade(w);
  if (fresh) return { tone: 'short', title: fresh, more: w.moving.length ? `${plural(w.moving.length, 'copy is', 'copies are')} on the way.` : 'No copy is on the way.' };
  if (w.vacant.length && !w.past) {
    const why = w.vacant[0].vacant;
    return { tone: 'short', title: `${w.vacant.length > 3 ? num(w.vacant.length) + ' chains' : list(ids(w.vacant))} ${w.vacant.length === 1 ? 'has' : 'have'} no owner.`, more: sentence(why) };
  }
  const rest = w.moving.length ? `${plural(w.moving.length, 'is', 'are')} on the way to a better node.` : 'Nothing needs to move.';
  return {
    tone: 'well', title: 'All is well.',
    more: `${plural(w.chains.length, 'chain')} on ${plural(w.nodes.length, 'node')}, each with all its copies. ${rest}`,
  };
}

/** unmade says how many new chains have not had all their copies yet, or nothing. */
function unmade(w: World): string {
  const n = w.chains.filter((c) => c.state === 'new').length;
  return n ? `${plural(n, 'new chain waits for its copies', 'new chains wait for their copies')}.` : '';
}

/** summary is the headline for so many chains that only their numbers are known. */
function summary(f: Film, c: Counts, w: World): Head {
  const who = w.down.length ? `${machines(w.down)} ${w.down.length === 1 ? 'does' : 'do'} not answer. ` : '';
  if (w.past) {
    const copies = w.nodes.reduce((sum, n) => sum + n.copies, 0);
    return { tone: who ? 'short' : 'well', title: who || 'Every machine answers.', more: `About ${num(copies)} copies on ${plural(w.nodes.length, 'node')}.` };
  }
  const lack = c.under + c.unplaceable, moving = c.moving ? ` ${plural(c.moving, 'copy is', 'copies are')} on the way.` : '';
  const more = lack ? `${num(lack)} of ${num(c.total)} chains lack a copy.${moving}` : `${num(c.total)} chains on ${plural(w.nodes.length, 'node')}.${moving}`;
  if (c.unavailable) return { tone: 'gone', title: `${who}${c.unavailable > 3 ? `${num(c.unavailable)} chains` : list(f.unavailable)} cannot be read.`, more };
  if (who) return { tone: 'short', title: who + 'All data can be read.', more };
  if (lack) return { tone: 'short', title: `${plural(lack, 'chain waits', 'chains wait')} for a copy.`, more };
  return { tone: 'well', title: 'All is well.', more };
}

/** inNumbers answers the three questions for very many chains. */
function inNumbers(f: Film, c: Counts, w: World): Answer[] {
  const lack = c.under + c.unplaceable, up = w.nodes.filter((n) => n.up), ok = up.filter((n) => f.stop.get(n.id)?.ok);
  const safe: Answer = { question: 'Is my data safe?', answer: 'Yes.', more: lack ? `${num(c.total - lack - c.unavailable)} chains have all their copies.` : 'Every chain has all its copies.' };
  if (c.unavailable) Object.assign(safe, { answer: 'Not all of it.', tone: 'gone', more: `${list(f.unavailable)} cannot be read.` });
  const stop: Answer = { question: 'May I stop a machine?', answer: ok.length === up.length ? 'Any one of them.' : `${ok.length > 1 ? 'One of' : 'Only'} ${list(ids(ok), 4, 'or')}.`, more: '' };
  const no = up.find((n) => !f.stop.get(n.id)?.ok);
  if (no) stop.more = reason(f, no);
  if (!ok.length) Object.assign(stop, { answer: lack ? 'Not yet.' : 'No.', tone: 'short' });
  const doing: Answer = { question: 'What is it doing?', answer: 'Nothing.', more: 'Nothing could be held better elsewhere.' };
  if (c.moving) Object.assign(doing, { answer: `Making ${plural(c.moving, 'copy', 'copies')} now.`, more: lack ? `${num(lack)} to go.` : 'They go to better nodes.' });
  else if (lack && w.down.length) Object.assign(doing, { answer: `Waiting for ${machines(w.down)}.`, more: 'A machine that is back soon saves copying everything.' });
  return [safe, stop, (!c.moving && halted(f)) || doing];
}

/** halted answers what the cluster is doing if it may not do anything. */
function halted(f: Film): Answer | null {
  const question = 'What is it doing?', tone = 'short';
  if (f.freeze) return { question, tone, answer: 'Nothing: it is frozen.', more: 'To end that: holdfast thaw' };
  if (f.repairPaused) return { question, tone, answer: 'Nothing: repair is paused.', more: 'Many machines were lost at once. To go on: holdfast repair resume' };
  return null;
}

function leaderless(w: World): Head {
  const dead = w.down.filter((n) => n.voter), need = Math.floor(w.voters.length / 2) + 1;
  const missing = need - (w.voters.length - dead.length);
  if (missing <= 0) {
    return { tone: 'blind', title: 'Nobody leads.', more: 'The others are voting. As a rule this takes less than a second.' };
  }
  const who = missing === dead.length ? list(ids(dead)) : `${missing === 1 ? 'one' : missing} of ${list(ids(dead))}`;
  return {
    tone: 'blind', title: `Nobody leads: ${dead.length} of ${w.voters.length} voters do not answer.`,
    more: `Nothing is written or moved until ${who} ${missing === 1 ? 'is' : 'are'} back. Nothing is deleted either.`,
  };
}

/** lackOne reports whether no chain lacks more than one copy. */
export const lackOne = (chains: Chain[]) => chains.every((c) => c.live === c.desired - 1);

/** unplanned returns the first machine that is away without a maintenance. */
const unplanned = (w: World) => w.down.find((n) => n.eligibility !== 'maintenance');

function missing(f: Film, w: World): Head {
  const first = unplanned(w), who = `${machines(w.down)} ${w.down.length === 1 ? 'does' : 'do'} not answer.`;
  const waiting = w.short.filter((c) => ![...c.copies.values()].some((k) => k.pulling));
  let what = unmade(w) || 'Every chain has all its copies again.', more = '';
  if (w.short.length) what = 'All data can be read.';
  if (w.gone.length) what = `${list(ids(w.gone))} cannot be read.`;
  if (w.moving.length) more = `${plural(w.moving.length, 'chain is', 'chains are')} getting a new copy now.`;
  else if (waiting.length) {
    const left = first ? first.since + f.settings.repairDelay - w.t : 0;
    more = `${plural(waiting.length, 'chain has', 'chains have')} ${lackOne(waiting) ? 'one copy fewer' : 'fewer copies'} than wanted. `;
    if (!first) more += `No new ones are made while ${machines(w.down)} ${w.down.length === 1 ? 'is' : 'are'} in maintenance.`;
    else if (f.repairPaused && !w.past) more += 'Repair is paused, except for last copies.';
    else more += 'New ones are made ' + (left > 0 ? `in ${span(left)}, unless ${first.id} is back by then.` : 'as soon as a node can take them.');
  } else if (w.gone.length) {
    const on = list([...w.gone[0].copies.keys()]);
    more = `The only copy of ${w.gone[0].id} is on ${on}. Start that machine again, and it is back. All others are complete.`;
  }
  return { tone: w.gone.length ? 'gone' : w.short.length ? 'short' : 'blind', title: `${who} ${what}`, more };
}

export interface Answer {
  question: string;
  answer: string;
  more: string;
  tone?: Tone;
}

/** answers answers the three questions. */
export function answers(f: Film, w: World): Answer[] {
  const all = byCopies(f, w), e = f.exposure;
  if (!e || w.past || !w.leader) return all;
  if (e.risk === 'exposed' && !all[0].tone) {
    const more = `${plural(e.chains, 'chain has', 'chains have')} all copies in one ${e.domain}. To list them: holdfast chain list --risk exposed`;
    Object.assign(all[0], { tone: 'short', answer: `Not if a ${e.domain} is lost.`, more });
  }
  if (all[2].answer === 'Nothing.') all[2].more = 'Some chains could be spread better, but cannot move now.';
  return all;
}

/** byCopies answers the three questions without regard to zones and racks. */
function byCopies(f: Film, w: World): Answer[] {
  if (!f.counts) return [safe(w), stop(f, w), doing(f, w)];
  if (w.past) return [];
  if (w.leader) return inNumbers(f, f.counts, w);
  const more = 'Only a leader counts which copies are live. Nothing is deleted meanwhile.';
  return [{ question: 'Is my data safe?', tone: 'short', answer: 'Not known.', more }, stop(f, w), doing(f, w)];
}

function safe(w: World): Answer {
  const question = w.past ? 'Was my data safe?' : 'Is my data safe?', survive = w.past ? 'would have survived' : 'survive', real = w.chains.filter((c) => c.state !== 'new' || c.live > 0);
  const thin = real.filter((c) => c.live === 1), rest = real.filter((c) => c.live > 1).length;
  if (!w.leader && !w.past && w.gone.length) {
    return { question, answer: 'Yes, but not all can be read.', more: `${list(ids(w.gone))} ${w.gone.length === 1 ? 'is' : 'are'} only on machines that do not answer.` };
  }
  if (w.gone.length) {
    const others = thin.length ? `${plural(thin.length, 'chain hangs', 'chains hang')} on one copy.` : `${plural(rest, 'other chain ' + (w.past ? survive : 'survives'), 'other chains ' + survive)} the loss of any one machine.`;
    return { question, tone: 'gone', answer: `Not ${list(ids(w.gone))}.`, more: others };
  }
  if (!real.length) return { question, answer: 'There is none yet.', more: unmade(w) };
  if (!thin.length) return { question, answer: 'Yes.', more: `Every chain ${w.past ? survive : 'survives'} the loss of any one machine.` };
  const wanted = thin.every((c) => c.desired === 1);
  return {
    question, tone: wanted ? undefined : 'short', answer: wanted ? 'Yes.' : 'Yes, but thinly.',
    more: `${plural(rest, 'chain ' + (w.past ? survive : 'survives'), 'chains ' + survive)} the loss of any one machine. ` +
      `${list(ids(thin), 3)} ${thin.length === 1 ? 'has' : 'have'} one copy${wanted ? ', as set' : ''}.`,
  };
}

function stop(f: Film, w: World): Answer {
  if (w.past) return stopThen(w);
  const question = 'May I stop a machine?', up = w.nodes.filter((n) => n.up);
  if (!w.leader) {
    const enough = w.down.filter((n) => n.voter).length < w.voters.length / 2;
    return { question, tone: 'short', answer: 'No.', more: enough ? 'Wait until one of them leads.' : 'Start one: it needs no more than its old data directory.' };
  }
  const ok = up.filter((n) => f.stop.get(n.id)?.ok), no = up.filter((n) => !f.stop.get(n.id)?.ok);
  if (ok.length) {
    const why = no.length ? reason(f, no[0]) : 'Each chain would keep a live copy.';
    return { question, answer: ok.length === up.length && up.length > 6 ? 'Any one of them.' : `${ok.length > 1 ? 'One of' : 'Only'} ${list(ids(ok), 6, 'or')}.`, more: why };
  }
  const fewest = Math.min(...w.short.map((c) => c.live));
  if (w.short.length) {
    return { question, tone: 'short', answer: 'Not yet.', more: `${plural(w.short.length, 'chain has', 'chains have')} copies missing, and as few as ${fewest} left. Wait until they are complete.` };
  }
  return { question, tone: 'short', answer: 'No.', more: up.length ? reason(f, up[0]) : '' };
}

const reason = (f: Film, n: Node) => {
  const why = f.stop.get(n.id)?.why;
  return why ? `Not ${n.id}: ${why.replace(/ is here$/, ' is there')}.` : '';
};

/** The server answers for the present only. */
function stopThen(w: World): Answer {
  const question = 'Could I have stopped a machine?', up = w.nodes.filter((n) => n.up);
  if (w.short.length || w.gone.length) {
    const n = w.short.length + w.gone.length;
    return { question, tone: 'short', answer: 'No.', more: `${plural(n, 'chain')} had copies missing.` };
  }
  const last = up.filter((n) => w.chains.some((c) => c.live === 1 && c.copies.get(n.id)?.live));
  const ok = up.filter((n) => !last.includes(n));
  return {
    question, answer: ok.length ? `${ok.length > 1 ? 'One of ' : ''}${list(ids(ok), 6, 'or')}.` : 'No.',
    more: last.length ? `${list(ids(last))} had the only copy of a chain.` : 'Each chain had copies enough.',
  };
}

function doing(f: Film, w: World): Answer {
  const question = w.past ? 'What was it doing?' : 'What is it doing?';
  if (!w.leader && !w.past) {
    const up = w.voters.length - w.down.filter((n) => n.voter).length;
    const need = Math.floor(w.voters.length / 2) + 1;
    return { question, answer: 'Calling for a vote.', more: up < need ? `It has ${up} of the ${need} voters that it needs.` : `${up} of ${w.voters.length} voters answer, and ${need} are enough.` };
  }
  const copies = w.chains.flatMap((c) => [...c.copies.values()].filter((k) => k.pulling));
  if (copies.length) {
    const to = [...new Set(copies.map((k) => k.node))].sort();
    return { question, answer: `Making ${plural(copies.length, 'copy', 'copies')}.`, more: `${list(to)} ${to.length === 1 ? 'takes' : 'take'} them.` };
  }
  const halt = !w.past && halted(f);
  if (halt) return halt;
  if (w.short.length + w.gone.length && w.down.length) {
    return { question, answer: `Waiting for ${w.down[0].id}.`, more: 'A machine that is back soon saves copying everything.' };
  }
  if (w.short.length || unmade(w)) return { question, answer: 'Waiting for a node that can take a copy.', more: '' };
  const cool = w.chains.filter((c) => c.moved && w.t - c.moved < f.settings.cooldown).length;
  return {
    question, answer: 'Nothing.',
    more: cool ? `${plural(cool, 'chain')} moved in the last ${span(f.settings.cooldown)}, and ${cool === 1 ? 'stays' : 'stay'} there until the cooldown ends.` : 'Nothing could be held better elsewhere.',
  };
}

/** What is due. Every timer is in the log, so the time line has a future. */
export interface Due {
  t: number;
  lines: string[];
}

export function due(f: Film, w: World): Due | null {
  if (!w.leader || w.past || halted(f)) return null;
  const d = unplanned(w), n = w.short.filter((c) => ![...c.copies.values()].some((k) => k.pulling)).length;
  if (d && n && d.since + f.settings.repairDelay > w.t) {
    return { t: d.since + f.settings.repairDelay, lines: [plural(n, 'new copy', 'new copies'), `unless ${d.id} is back`] };
  }
  const ends = w.chains.filter((c) => c.moved && c.moved + f.settings.cooldown > w.t).map((c) => c.moved! + f.settings.cooldown);
  return ends.length ? { t: Math.min(...ends), lines: ['a cooldown ends', ends.length > 1 ? `the first of ${ends.length}` : ''] } : null;
}

/** first says how the cluster is, from the overview alone: it is in the page itself. */
export function first(o: Overview): Head {
  const s = o.status, down = o.nodes.filter((n) => n.state !== 'alive' || n.heard === false);
  if (!s.leader) return { tone: 'blind', title: 'Nobody leads.', more: '' };
  if (s.replicas?.advice) return differing(s.replicas);
  const who = down.length ? `${list(down.map((n) => n.id))} ${down.length === 1 ? 'does' : 'do'} not answer. ` : '';
  if (o.unavailable.length) return { tone: 'gone', title: `${who}${list(o.unavailable)} cannot be read.`, more: '' };
  if (who) return { tone: 'short', title: who + 'All data can be read.', more: '' };
  if (s.chains.under + s.chains.unplaceable) {
    return { tone: 'short', title: `${plural(s.chains.under + s.chains.unplaceable, 'chain waits', 'chains wait')} for a copy.`, more: '' };
  }
  if (s.freeze) return { tone: 'short', title: 'The cluster is frozen.', more: '' };
  if (s.over_capacity?.length) return overCapacity(s.over_capacity[0]);
  const exposure = exposureOf(s);
  if (exposure) return exposed(exposure);
  if (!s.chains.total) return { tone: 'well', title: `${plural(o.nodes.length, 'node')}, and nothing to hold yet.`, more: '' };
  return { tone: 'well', title: 'All is well.', more: `${plural(s.chains.total, 'chain')} on ${plural(o.nodes.length, 'node')}, each with all its copies.` };
}
