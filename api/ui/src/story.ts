// The log, told: what happened to the cluster, and what followed from it.
import { Act, Decision, Film, World, completions, once, opens, terms, worldAt } from './model';
import { Tone, lackOne, list, machines, plural, span } from './words';

/** Something that happened, with what followed from it. */
export interface Event {
  t: number;
  end: number;
  title: string;
  why: string;
  tone?: Tone;
  took?: string;
  chains: string[];
  nodes: string[];
  kids: Event[];
  /** A few words for the time line; without them the event is not marked there. */
  tag?: string;
  /** The chain or node of an act; '': the cluster, or many chains. */
  target?: string;
}

/** Decisions of one cause within this time, in milliseconds, are told as one. */
const TOGETHER = 2000;
/** So many events before a decision may be its cause. */
const RECENT = 50;

/** story returns the events, newest first. */
export const story = once((f): Event[] => {
  const out = [...acts(f), ...nodes(f), ...workers(f), ...elections(f)].sort((a, b) => a.t - b.t);
  const alone: Event[] = [];
  for (const { decisions, parent } of groups(f, out)) {
    const kid = told(f, decisions, parent);
    if (parent) {
      parent.kids.push(kid);
      parent.end = Math.max(parent.end, kid.end);
    } else alone.push(kid);
  }
  return [...out, ...alone].sort((a, b) => b.t - a.t);
});

/** isFirst reports whether a decision makes one of the first copies of a new chain. */
const isFirst = (f: Film, d: Decision) => d.cause === 'repair' && d.t <= (completions(f).get(d.chain) ?? 0);

/**
 * causeOf returns which of the recent events a decision followed from, if one did. For a grant, from is
 * the owner before.
 */
function causeOf(f: Film, recent: Event[], d: Decision, from: string | null): Event | undefined {
  if (isFirst(f, d) || (d.kind === 'grant' && !from)) return recent.findLast((e) => e.tag === 'created' || e.target === d.chain);
  const back = new Set<string>();
  const lost = d.cause === 'repair' && recent.findLast((e) => { // a machine that was still gone
    if (e.tag?.endsWith(' back')) e.nodes.forEach((n) => back.add(n));
    return e.tone && e.nodes.some((n) => !back.has(n));
  });
  const names = d.kind === 'grant' ? [d.chain, from] : [d.chain, from, d.to];
  const named = (e: Event) => names.some((name) => name && (e.target === name || e.nodes.includes(name)));
  const others = recent.filter((e) => e.tag !== 'created');
  return lost || others.findLast(named) || others.findLast((e) => e.target === '' && d.kind !== 'grant');
}

const event = (t: number, title: string, why: string, tag?: string): Event => ({
  t, end: t, title, why, chains: [], nodes: [], kids: [], tag,
});

function acts(f: Film): Event[] {
  const out: Event[] = [];
  let made: { e: Event; n: number } | null = null;
  for (const a of f.acts) {
    if (a.act === 'put-chain' || a.act === 'put-chains') {
      const n = Number(/^(\d+) chains$/.exec(a.target)?.[1] ?? 1), fresh = !Object.keys(a.before).length;
      if (made?.e.tag === 'created' && fresh && a.t - made.e.t < 5000) made.n += n;
      else {
        made = { e: event(a.t, '', by(a), fresh ? 'created' : 'changed'), n };
        out.push(made.e);
      }
      made.e.target = made.n === 1 ? a.target : '';
      made.e.title = `${made.e.target || plural(made.n, 'chain')} ${fresh ? 'created' : 'changed'}`;
      continue;
    }
    made = null;
    const tag = a.reason.split(/[,;.]/)[0];
    const e = event(a.t, titleOf(a), by(a), tag.length > 22 || !tag ? a.act.replace('put-config', 'settings').replace('put-pool', 'pool').replaceAll('-', ' ') : tag);
    out.push({ ...e, target: a.target });
  }
  return out;
}

const by = (a: Act) => `by ${a.actor}${a.reason ? `: “${a.reason}”` : ''}`;

function titleOf(a: Act): string {
  const of = a.target;
  switch (a.act) {
    case 'set-weight':
      return `Weight of ${of} set to ${a.after.weight}`;
    case 'set-eligibility':
      return `${of} is ${a.after.eligibility ?? 'changed'}`;
    case 'start-maintenance':
      return `Maintenance of ${of} begins`;
    case 'end-maintenance':
      return `Maintenance of ${of} ends`;
    case 'put-config':
      return 'Settings: ' + Object.entries(a.after).map(([k, v]) => `${k.replaceAll('_', ' ')} ${v}`).join(', ');
    case 'set-freeze':
      return 'The cluster is frozen';
    case 'put-pool':
      return `Pool ${of} ${Object.keys(a.before).length ? 'changed' : 'created'}`;
    case 'delete-pool':
      return `Pool ${of} deleted`;
    case 'delete-chain':
      return `${of} deleted`;
    default: {
      const words = a.act.replaceAll('-', ' ');
      return words[0].toUpperCase() + words.slice(1) + (of ? `: ${of}` : '');
    }
  }
}

/** The election that followed the failure of a leader, if one did. */
function heir(f: Film, node: string, t: number) {
  const all = terms(f);
  return all.find((l, i) => i > 0 && all[i - 1].node === node && l.node !== node && Math.abs(l.from - t) < 3000);
}

/** Nodes that changed at about the same time. */
interface Together {
  t: number;
  ids: string[];
}

function nodes(f: Film): Event[] {
  const out: Event[] = [], gone: Together[] = [], back: Together[] = [];
  const add = (to: Together[], d: Decision) => {
    const last = to.at(-1);
    if (last && d.t - last.t < 1000) last.ids.push(d.to!);
    else to.push({ t: d.t, ids: [d.to!] });
  };
  for (const d of f.log) {
    if (d.kind !== 'node' || !d.to) continue;
    if (d.reason.endsWith('was alive') && !d.reason.startsWith('left')) add(gone, d);
    else if (/^alive: was (dead|suspect|sick)/.test(d.reason)) add(back, d);
  }
  if (f.activity) out.push(...restarts(f, gone, back));
  for (const { t, ids } of back) {
    const one = ids.length === 1, who = machines(f.members.filter((m) => ids.includes(m.id)));
    out.push({ ...event(t, `${who} ${one ? 'is back with its' : 'are back with their'} data`, '', one ? `${ids[0]} is back` : `${ids.length} are back`), nodes: ids });
  }
  for (const g of gone) out.push(failure(f, g.t, g.ids));
  return out;
}

/** What the log says of a session, in words. */
const SESSIONS: Record<string, string> = { joined: 'joined', stopped: 'left', 'pool-deleted': 'left', 'lease-expired': 'fell silent in' };

/** workers tells of the sessions of a pool that began, or ended in the same way, at about the same time. */
function workers(f: Film): Event[] {
  const all: (Together & { what: string })[] = [], open = new Map<string, Together & { last: number }>();
  for (const d of f.log) {
    if (d.kind !== 'worker' || !d.to) continue;
    const what = `${SESSIONS[d.reason.split(':')[0]] ?? 'ended in'} pool ${d.to.split(':')[0]}`, group = open.get(what);
    if (group && d.t - group.last < TOGETHER) {
      group.ids.push(d.to);
      group.last = d.t;
    } else {
      const first = { what, t: d.t, last: d.t, ids: [d.to] };
      open.set(what, first);
      all.push(first);
    }
  }
  return all.map(({ what, t, ids }) => event(t, `${plural(ids.length, 'worker')} ${what}`, list(ids)));
}

/** A machine that is back within this time, in milliseconds, was restarted. */
const RESTART = 150000;
/** Restarts of a zone belong together unless there is a longer pause between them. */
const PAUSE = 600000;

/** restarts tells machines that were restarted some at a time as one event, and takes them out of the lists. */
function restarts(f: Film, gone: Together[], back: Together[]): Event[] {
  const zones = new Map(f.members.map((m) => [m.id, m.zone])), zone = (g: Together) => zones.get(g.ids[0]);
  const runs: { gone: Together[]; back: Together[] }[] = [];
  for (const g of gone) {
    const b = back.find((x) => x.t > g.t && x.t - g.t < RESTART && x.ids.length === g.ids.length && x.ids.every((id) => g.ids.includes(id)));
    if (!b) continue;
    const run = runs.findLast((r) => zone(r.gone[0]) === zone(g) && g.t - r.back.at(-1)!.t < PAUSE);
    if (run) {
      run.gone.push(g);
      run.back.push(b);
    } else runs.push({ gone: [g], back: [b] });
  }
  return runs.filter((r) => r.gone.length > 2).map((r) => {
    for (const g of r.gone) gone.splice(gone.indexOf(g), 1);
    for (const b of r.back) back.splice(back.indexOf(b), 1);
    const nodes = distinct(r.gone.flatMap((g) => g.ids)), most = Math.max(...r.gone.map((g) => g.ids.length));
    const away = Math.max(...r.gone.map((g, i) => r.back[i].t - g.t)), e = event(r.gone[0].t, '', `each was back within ${span(away)}`, 'restarts');
    e.title = `${machines(f.members.filter((m) => nodes.includes(m.id)))} were restarted, ${most} at a time`;
    e.end = r.back.at(-1)!.t;
    return { ...e, nodes, took: span(e.end - e.t) };
  });
}

function failure(f: Film, t: number, ids: string[]): Event {
  const next = ids.map((id) => heir(f, id, t)).find(Boolean), w = worldAt(f, t);
  const led = next && ids.length === 1 ? ', the leader,' : '';
  const e = event(Math.min(t, next?.from ?? t), `${machines(f.members.filter((m) => ids.includes(m.id)))}${led} stopped answering`, f.counts || t < f.from ? '' : loss(w), ids.length > 1 ? `${ids.length} gone` : `${ids[0]} gone`);
  const why = f.log.find((d) => d.why && d.t === t && d.to === ids[0])?.why;
  e.why = [e.why, why].filter(Boolean).join('; ');
  e.end = t;
  e.nodes = ids;
  e.tone = w.gone.length ? 'gone' : 'short';
  e.chains = [...w.short, ...w.gone].map((c) => c.id);
  if (next) e.kids.push(event(next.from, `${next.node} leads`, `term ${next.term}; it knows every move and cooldown of ${ids.length === 1 ? ids[0] : 'the last leader'}`));
  return e;
}

function loss(w: World): string {
  const short = w.short.length && `${plural(w.short.length, 'chain')} lost ${lackOne(w.short) ? 'one' : 'some'} of ${w.short.length === 1 ? 'its' : 'their'} copies`;
  const gone = w.gone.length && `${list(w.gone.map((c) => c.id))} lost ${w.gone.length === 1 && w.gone[0].desired === 1 ? 'its only one' : 'all'}`;
  return [short, gone].filter(Boolean).join('; ') || 'no chain lost a copy';
}

/** Elections that no failure explains. */
function elections(f: Film): Event[] {
  const out: Event[] = [], all = terms(f);
  all.forEach((l, i) => {
    const was = all[i - 1]?.node;
    const failed = was && f.log.some((d) => d.kind === 'node' && d.to === was && d.reason.endsWith('was alive') && Math.abs(d.t - l.from) < 3000);
    if (i && !failed && was !== l.node) out.push(event(l.from, `${l.node} leads`, `term ${l.term}, after ${was}`, `${l.node} leads`));
  });
  return out;
}

interface Group {
  decisions: Decision[];
  parent?: Event;
}

/** groups returns decisions that were made together, and followed from the same one of the events. */
function groups(f: Film, events: Event[]): Group[] {
  const out: Group[] = [], open = new Map<string, Group>(), owners = new Map<string, string | null>();
  const active = new Map(events.map((e) => [e, e.end])); // when something last followed from it
  let recent: Event[] = [], at = NaN;
  for (const d of f.log) {
    if (d.kind === 'release' || d.kind === 'expire') owners.set(d.chain, d.from);
    if (!opens(d) && d.kind !== 'grant') continue;
    if (d.t !== at) recent = events.filter((e) => e.t <= d.t && d.t - active.get(e)! < f.settings.repairDelay + 60000).slice(-RECENT);
    at = d.t;
    const parent = causeOf(f, recent, d, d.kind === 'grant' ? (owners.get(d.chain) ?? null) : d.from);
    if (parent) active.set(parent, Math.max(active.get(parent)!, d.done ?? d.t));
    const key = `${d.kind === 'grant' ? 'grant' : isFirst(f, d) ? 'first' : d.cause} ${parent?.t}`, last = open.get(key);
    if (last && d.t - last.decisions.at(-1)!.t < TOGETHER) last.decisions.push(d);
    else {
      const g = { decisions: [d], parent };
      open.set(key, g);
      out.push(g);
    }
  }
  return out;
}

const distinct = (names: (string | null)[]) => [...new Set(names.filter((n) => n !== null))];

function told(f: Film, g: Decision[], parent?: Event): Event {
  const chains = distinct(g.map((d) => d.chain)), from = distinct(g.map((d) => d.from)), to = distinct(g.map((d) => d.to));
  const e: Event = { ...event(g[0].t, '', ''), chains, nodes: distinct([...from, ...to]) }, many = chains.length === 1 ? chains[0] : plural(chains.length, 'chain');
  e.end = Math.max(...g.map((d) => d.done ?? (d.kind === 'grant' ? d.t : f.now)));
  if (g.some((d) => !d.done && d.kind !== 'grant')) e.took = 'going on';
  else if (e.end - e.t >= 10) e.took = span(e.end - e.t);
  if (g[0].kind === 'grant') {
    e.title = `${many} got an owner`;
    e.why = list(to);
  } else if (g[0].cause === 'balance') {
    const most = from.sort((a, b) => g.filter((d) => d.from === b).length - g.filter((d) => d.from === a).length)[0];
    e.title = from.length === 1 ? `${many} left ${from[0]}` : to.length === 1 ? `${many} moved to ${to[0]}` : `${many} moved, most off ${most}`;
    e.why = balanceWhy(f, g[0], from.length, to.length);
  } else if (isFirst(f, g[0])) {
    e.title = `${plural(g.length, 'copy', 'copies')} made`;
    e.why = 'for new chains';
  } else if (g[0].cause === 'repair') {
    e.title = `${many} got a new copy`;
    e.why = parent?.tag?.endsWith('gone') ? `after the repair delay of ${span(f.settings.repairDelay)}` : 'copies were missing';
  } else {
    e.title = `${many} moved`;
    e.why = g[0].cause === 'forced' ? 'as requested' : `because of ${g[0].cause}`;
  }
  return e;
}

function balanceWhy(f: Film, d: Decision, from: number, to: number): string {
  const axis = /scores [\d.]+ \((\w+)\)/.exec(d.reason)?.[1];
  if (axis === 'weight') return `its weight puts it below the floor of ${f.settings.floor}`;
  if (axis && axis !== 'load') return `below the floor of ${f.settings.floor}: ${axis}`;
  return from === 1 ? 'it had more than its share' : to === 1 ? 'the others had more than their share' : 'to even out the load';
}
