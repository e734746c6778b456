// The cluster at any moment: the present state, with the later decisions undone.

import { Chain, Copy, Decision, Film, Member, Node, World, falls, isUp, once, opens, outageAt, rises } from './film';

export * from './film';

/** link sets when the copies that decisions opened were complete. */
export function link(log: Decision[], pulling: (d: Decision) => boolean) {
  const open = new Map<string, Decision>();
  for (const d of log) {
    const key = d.chain + ' ' + d.to;
    if (opens(d)) {
      const old = open.get(key); // of an empty copy, see below
      if (old) old.done = old.t;
      open.set(key, d);
    } else if (d.kind === 'complete' || d.kind === 'call-off') {
      const o = open.get(key);
      if (o) o.done = d.t;
      open.delete(key);
    }
  }
  // An empty copy is ready at once, without a decision.
  for (const d of open.values()) if (!pulling(d)) d.done = d.t;
}

/** judge computes what follows from the copies of a chain. */
function judge(c: Chain, up: (node: string) => boolean, complete: boolean) {
  c.live = 0;
  let ready = 0;
  for (const k of c.copies.values()) {
    k.live = !k.pulling && !k.lost && up(k.node);
    if (k.live) c.live++;
    if (!k.pulling) ready++;
  }
  if (c.live >= c.desired) c.state = 'well';
  else if (c.live === 0) c.state = ready ? 'gone' : 'new';
  else c.state = complete || c.live < ready ? 'short' : 'new';
}

/** Rewind undoes one decision after the other, from the present state. */
export class Rewind {
  readonly chains = new Map<string, Chain>();
  readonly states = new Map<string, string>();
  readonly eligibility = new Map<string, string>(); // of those nodes that have another one now
  private readonly complete: Map<string, number>;
  private readonly young = new Set<string>(); // chains that have not had all their copies yet
  private readonly owners: Map<string, Decision[]>;
  private next: number;

  constructor(private readonly film: Film) {
    const { chains, members, log } = film;
    for (const m of members) this.states.set(m.id, m.state);
    this.complete = completions(film);
    this.owners = new Map();
    for (const d of log) {
      if (/^(grant|release|expire)$/.test(d.kind)) {
        const of = this.owners.get(d.chain);
        if (of) of.push(d);
        else this.owners.set(d.chain, [d]);
      }
    }
    this.next = log.length;
    for (const [id, t] of this.complete) if (t === Infinity) this.young.add(id);
    this.replace(chains);
  }

  /** Goes on with these chains. */
  replace(chains: Chain[]) {
    this.chains.clear();
    for (const c of chains) {
      const own = { ...c, copies: new Map([...c.copies].map(([n, k]) => [n, { ...k }])) };
      this.chains.set(c.id, own);
      this.judge(own);
    }
  }

  private judge(c: Chain) {
    judge(c, (n) => isUp(this.states.get(n) ?? ''), !this.young.has(c.id));
  }

  /** The time of the next decision to undo, or null at the beginning of the log. */
  get at(): number | null {
    return this.next ? this.film.log[this.next - 1].t : null;
  }

  /** Undoes one decision. */
  step() {
    const d = this.film.log[--this.next];
    if (d.kind === 'node' && d.to) {
      const { was } = d;
      if (d.name === 'joined') this.states.delete(d.to);
      else if (was && STATES.has(was)) this.states.set(d.to, was);
      else {
        if (was) this.eligibility.set(d.to, was);
        return;
      }
      for (const c of this.chains.values()) if (c.copies.has(d.to)) this.judge(c);
      return;
    }
    const c = this.chains.get(d.chain);
    if (!c) return;
    const copy = (node: string, pulling: boolean): Copy => ({
      node, pulling, lost: false, live: false, since: d.t, from: null,
    });
    if (d.t <= (this.complete.get(c.id) ?? 0)) this.young.add(c.id);
    if (opens(d)) {
      c.copies.delete(d.to!);
      if (d.name === 'first-copy') this.chains.delete(d.chain);
    } else if (d.kind === 'complete') {
      if (d.to) c.copies.set(d.to, { ...copy(d.to, true), from: d.from });
      if (d.from) c.copies.set(d.from, copy(d.from, false));
    } else if (d.kind === 'drop' && d.from) c.copies.set(d.from, copy(d.from, false));
    else if (d.kind === 'call-off' && d.to) c.copies.set(d.to, copy(d.to, true));
    this.judge(c);
  }

  /** The owner at a time. */
  ownerAt(id: string, t: number): string | null {
    const list = this.owners.get(id);
    if (!list) return lastOwners(this.film).get(id) ?? null;
    const d = list.findLast((o) => o.t <= t);
    if (!d) return list[0].kind === 'grant' ? null : list[0].from;
    return d.kind === 'grant' ? d.to : null;
  }
}

const lastOwners = once((film) => new Map(film.chains.map((c) => [c.id, c.owner])));

const STATES = new Set(['alive', 'suspect', 'sick', 'dead', 'left']);

/** When each new chain had all its copies for the first time. Chains without an entry always had. */
export const completions = once((film): Map<string, number> => {
  const out = new Map<string, number>(), left = new Map<string, number>();
  const desired = new Map(film.chains.map((c) => [c.id, c.desired]));
  for (const d of film.log) {
    if (d.kind === 'assign' && d.name === 'first-copy') {
      left.set(d.chain, desired.get(d.chain) ?? 1);
      out.set(d.chain, Infinity);
    }
    const n = left.get(d.chain);
    if (!n || d.kind !== 'assign' || d.done === null) continue;
    left.set(d.chain, n - 1);
    if (n === 1) out.set(d.chain, d.done);
  }
  return out;
});

/** The periods in which each node led. */
export interface Term {
  node: string;
  term: number;
  from: number;
  to: number;
}

export const terms = once((film): Term[] => {
  const out: Term[] = [], begin = film.log[0]?.t ?? film.now;
  for (const d of film.log) {
    if (d.kind !== 'leader' || !d.to) continue;
    const last = out.at(-1), node = last || d.name === 'founded' ? null : predecessor(film, d);
    const outage = film.story.find((e) => e.outage && e.kids.some((k) => k.t === d.t));
    if (last?.node === d.to && !outage) continue; // elected again
    if (last) last.to = Math.max(last.from, outage?.t ?? d.t);
    else if (node && !outage && node !== d.to) out.push({ node, term: d.term - 1, from: begin, to: d.t });
    out.push({ node: d.to, term: d.term, from: d.t, to: film.now });
  }
  if (!out.length && film.leader) out.push({ node: film.leader, term: film.term, from: begin, to: film.now });
  const last = out.at(-1);
  if (last && !film.leader) last.to = Math.max(last.from, outageAt(film, film.now)?.t ?? film.now);
  return out;
});

/** A log may lack its first leader: it is cut, or older than 0.5.0. That leader is then known from its failure. */
function predecessor(film: Film, next: Decision): string | null {
  const failed = film.log.find((d) => d.kind === 'node' && falls(d) && Math.abs(d.t - next.t) < 3000);
  return failed?.to ?? null;
}

/**
 * worldAt returns the cluster at a time. Decisions do not tell of deleted chains and earlier specs, so
 * it prefers the exact chains of that time, once a node has sent them.
 */
export function worldAt(film: Film, t: number, exact?: Chain[]): World {
  const past = t < film.now, rewind = new Rewind(film);
  while (rewind.at !== null && rewind.at > t) rewind.step();
  if (exact) rewind.replace(exact);
  const lead = past ? terms(film).findLast((l) => l.from <= t && t <= l.to) : null;
  const leader = past ? (lead?.node ?? null) : film.leader;
  const stale = past ? !!outageAt(film, t) : film.stale, nodes: Node[] = [];
  for (const m of film.members) {
    const state = rewind.states.get(m.id);
    if (state === undefined || (state === 'left' && past)) continue;
    nodes.push({
      ...m, state, up: isUp(state), since: downSince(film, m.id, t), copies: film.counts ? m.copies : 0, owns: 0,
      servesOnly: film.pools.length > 0 && !film.counts && !rewind.chains.size,
      leads: m.id === leader && !stale, weight: weightAt(film, m, t), eligibility: rewind.eligibility.get(m.id) ?? eligibilityAt(film, m, t),
    });
  }
  const byID = new Map(nodes.map((n) => [n.id, n]));
  if (film.counts) windBack(film, t, byID);
  const chains = [...rewind.chains.values()];
  chains.sort((a, b) => (a.id < b.id ? -1 : 1));
  for (const c of chains) {
    c.stale = stale;
    if (past) {
      c.owner = rewind.ownerAt(c.id, t);
      c.moved = null;
    }
    for (const k of c.copies.values()) {
      const n = byID.get(k.node);
      if (n && !k.pulling) n.copies++;
    }
    const own = c.owner && byID.get(c.owner);
    if (own && !stale) own.owns++;
  }
  if (past) {
    for (const d of film.log) {
      if (d.t > t) break;
      if (d.kind === 'complete' && d.cause === 'balance') {
        const c = rewind.chains.get(d.chain);
        if (c) c.moved = d.t;
      }
    }
  }
  return {
    t, past, stale, nodes, chains, pools: past ? [] : film.pools, leader, term: past ? (lead?.term ?? 0) : film.term, voters: film.voters,
    short: chains.filter((c) => c.state === 'short'),
    gone: chains.filter((c) => c.state === 'gone'),
    moving: chains.filter((c) => [...c.copies.values()].some((k) => k.pulling)),
    down: nodes.filter((n) => !n.up && n.state !== 'left'),
  };
}

/** windBack corrects the numbers of copies of the present to those of an earlier time. */
function windBack(film: Film, t: number, nodes: Map<string, Node>) {
  const a = film.activity;
  if (!a || t >= film.now) return;
  const first = Math.floor((t - Date.parse(a.from)) / a.step / 1000) + 1;
  for (const [id, counts] of Object.entries(a.nodes)) {
    const n = nodes.get(id);
    for (let i = counts.length - 3; n && i >= 0 && counts[i] >= first; i -= 3) n.copies -= counts[i + 1] - counts[i + 2];
  }
}

/** What the log has about each node. */
export const nodeLog = once((film): Map<string, Decision[]> => {
  const out = new Map<string, Decision[]>();
  for (const d of film.log) {
    if (d.kind !== 'node' || !d.to) continue;
    const of = out.get(d.to);
    if (of) of.push(d);
    else out.set(d.to, [d]);
  }
  return out;
});

/** When a node stopped being alive, or 0. */
function downSince(film: Film, id: string, t: number): number {
  let since = 0;
  for (const d of nodeLog(film).get(id) ?? []) {
    if (d.t > t) break;
    if (rises(d)) since = 0;
    else if (falls(d)) since = d.t;
  }
  return since;
}

/** A maintenance is not among the decisions. */
function eligibilityAt(film: Film, m: Member, t: number): string {
  const later = m.eligibility === 'maintenance' && film.acts.some((a) => a.act === 'start-maintenance' && a.target === m.id && a.t > t);
  return later ? 'eligible' : m.eligibility;
}

function weightAt(film: Film, m: Member, t: number): number {
  const later = film.acts.find((a) => a.act === 'set-weight' && a.target === m.id && a.t > t);
  return later ? Number(later.before.weight ?? 1) : m.weight;
}

/** How many chains lacked copies, from each moment on. */
export interface Risk {
  t: number;
  short: number;
  gone: number;
}

export function risks(film: Film, from: number): Risk[] {
  const r = new Rewind(film), out: Risk[] = [];
  for (let until = film.now; ; ) {
    const at = Math.max(r.at ?? 0, from);
    if (at < until || out.length === 0) {
      let short = 0, gone = 0;
      for (const c of r.chains.values()) {
        if (c.state === 'short') short++;
        if (c.state === 'gone') gone++;
      }
      const last = out.at(-1);
      if (last && last.short === short && last.gone === gone) last.t = at;
      else out.push({ t: at, short, gone });
      until = at;
    }
    if (at <= from || r.at === null) break;
    r.step();
  }
  return out.reverse();
}

/** The times at which something happened, in order. */
export const moments = once((film): number[] => {
  const all = new Set<number>();
  for (const d of film.log) all.add(d.t);
  for (const a of film.acts) if (a.t >= film.from && a.t <= film.until) all.add(a.t);
  return [...all].sort((a, b) => a - b);
});
