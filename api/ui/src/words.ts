// What the page says, in whole sentences. The node judges the present: see internal/findings.
import { Overview, Statement } from './api';
import { Via } from './live';
import { Chain, Film, World, cooldownEnd } from './model';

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

const TONES: Record<string, Tone> = { critical: 'gone', warning: 'short', notice: 'short' };

export const toneOf = (severity: string | null): Tone => (severity ? TONES[severity] ?? 'short' : 'well');

const headOf = (s: Statement): Head => ({ tone: toneOf(s.severity), title: s.title, more: s.detail });

/** headline is what the node says of the present: its worst finding. */
export function headline(o: Overview): Head {
  if (o.summary) return headOf(o.summary.headline);
  return { tone: 'blind', title: `${o.status.node} runs an older version.`, more: 'It does not tell this page how the cluster is. Ask: holdfast status' };
}

export interface Answer extends Head {
  question: string;
}

/** answers is what the node answers to the three questions. */
export const answers = ({ summary: s }: Overview): Answer[] => (!s ? [] : [
  { question: 'Is my data safe?', ...headOf(s.safe) },
  { question: 'May I stop a machine?', ...headOf(s.stop) },
  { question: 'What is it doing?', ...headOf(s.doing) },
]);

/** headlineThen describes a moment of the past. The history knows only of machines and copies. */
export function headlineThen(f: Film, w: World): Head {
  const who = w.down.length ? `${machines(w.down)} ${w.down.length === 1 ? 'does' : 'do'} not answer. ` : '';
  if (w.stale) return { tone: 'gone', title: 'Nobody leads.', more: 'Nothing is recorded meanwhile, so this is the last state before.' };
  if (f.counts) {
    const copies = w.nodes.reduce((sum, n) => sum + n.copies, 0);
    return { tone: who ? 'short' : 'well', title: who || 'Every machine answers.', more: `About ${num(copies)} copies on ${plural(w.nodes.length, 'node')}.` };
  }
  const lack = w.chains.filter((c) => c.state === 'short' || c.state === 'new').length;
  const more = lack ? `${plural(lack, 'chain has', 'chains have')} fewer copies than wanted.` : '';
  if (w.gone.length) return { tone: 'gone', title: `${who}${list(ids(w.gone))} cannot be read.`, more };
  if (who || more) return { tone: 'short', title: who || more, more: who && more };
  if (!w.chains.length && f.pools.length) return { tone: 'well', title: 'Every machine answers.', more: 'The list below tells what happened in the pools.' };
  return { tone: 'well', title: 'All is well.', more: `${plural(w.chains.length, 'chain')} on ${plural(w.nodes.length, 'node')}, each with all its copies.` };
}

/** What is due. Every timer is in the log, so the time line has a future. */
export interface Due {
  t: number;
  lines: string[];
}

export function due(f: Film, w: World): Due | null {
  if (w.stale || w.past || f.halted) return null;
  const d = w.down.find((n) => n.eligibility !== 'maintenance');
  const hasFreeNode = (c: Chain) => w.nodes.some((m) => m.up && m.eligibility === 'eligible' && !c.copies.has(m.id));
  const n = w.short.filter((c) => hasFreeNode(c) && ![...c.copies.values()].some((k) => k.pulling)).length;
  if (d && n && d.since + f.settings.repairDelay > w.t) {
    // The page knows nothing of constraints and room, so it cannot promise a copy.
    return { t: d.since + f.settings.repairDelay, lines: [`${plural(n, 'repair')} due`, `unless ${d.id} is back`] };
  }
  const ends = w.chains.map((c) => cooldownEnd(f, c)).filter((t) => t > w.t);
  return ends.length ? { t: Math.min(...ends), lines: ['a cooldown ends', ends.length > 1 ? `the first of ${ends.length}` : ''] } : null;
}

/** answersThen answers the three questions for a moment of the past. */
export function answersThen(f: Film, w: World): Answer[] {
  if (f.counts || w.stale || !w.chains.length) return [];
  const thin = w.chains.filter((c) => c.live === 1), lack = w.short.length + w.gone.length;
  const ok = w.nodes.filter((n) => n.up && !thin.some((c) => c.copies.get(n.id)?.live));
  const coming = w.moving.flatMap((c) => [...c.copies.values()].filter((k) => k.pulling)).length;
  return [{
    question: 'Was my data safe?', tone: w.gone.length ? 'gone' : 'well', title: w.gone.length ? `Not ${list(ids(w.gone))}.` : 'Yes.',
    more: thin.length ? `${list(ids(thin))} had one copy.` : '',
  }, {
    question: 'Could I have stopped a machine?', tone: lack ? 'short' : 'well', title: lack || !ok.length ? 'No.' : `${ok.length > 1 ? 'One of ' : ''}${list(ids(ok), 6, 'or')}.`,
    more: lack ? `${plural(lack, 'chain')} had copies missing.` : '',
  }, {
    question: 'What was it doing?', tone: 'well', more: '',
    title: coming ? `Making ${plural(coming, 'copy', 'copies')}.` : lack ? `Waiting for ${w.down[0]?.id ?? 'a node that could take a copy'}.` : 'Nothing.',
  }];
}
