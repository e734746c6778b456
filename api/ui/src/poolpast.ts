// Who had the chains of a pool: its present workers, with the later decisions undone. The workers of one name are
// one row, so the film of a pool has names where that of the cluster has nodes.
import { useEffect, useState } from 'preact/hooks';
import { APIDecision, Blame, ChainOwner, Pool, Worker } from './api';
import { Live, PAGE, logOf, nodeChange, sleep } from './live';
import { Chain, Decision, Film, Node, Risk, World } from './model';
import { list, num, plural } from './words';

/** So many names get a row. */
const NAMES_MAX = 24;

/** Decisions of a pool or of a chain, newest first. They have all from a time on; 0: all that the node keeps. */
export interface Log {
  decisions: APIDecision[];
  from: number;
}

/** newerLog returns a log with the decisions that have been made since. It keeps at most max. */
export async function newerLog(live: Live, filter: string, old: Log | null, max: number): Promise<Log> {
  const than = old?.decisions[0]?.revision ?? 0;
  let decisions: APIDecision[] = [], from = 0;
  for (let after = ''; ; ) {
    const page = await live.call<{ decisions: APIDecision[]; next: string | null; gaps: { until: string }[] }>(
      `/v1/decisions?consistency=stale&${filter}&limit=${than && !after ? 50 : Math.min(PAGE, max + 1)}&after=${after}`);
    const newer = page.decisions.filter((d) => d.revision > than);
    decisions.push(...newer);
    for (const gap of page.gaps) from = Math.max(from, Date.parse(gap.until));
    if (old && newer.length < page.decisions.length) {
      decisions = decisions.concat(old.decisions);
      from = Math.max(from, old.from);
      break;
    }
    if (!page.next || decisions.length > max) break;
    after = page.next;
  }
  if (decisions.length > max) from = Math.max(from, Date.parse(decisions[max].wall_time) + 1);
  return { decisions: decisions.filter((d) => Date.parse(d.wall_time) >= from), from };
}

/** useLoaded calls load with its last result, one call at a time, whenever the state or the key has changed. */
export function useLoaded<T>(live: Live, key: unknown, load: (old: T | null) => Promise<T>): { data: T | null; error: string } {
  const [answer, setAnswer] = useState<{ data: T | null; error: string }>({ data: null, error: '' });
  useEffect(() => {
    let wanted = true;
    void (async () => {
      for (let seen = '', data: T | null = null, node = ''; wanted; ) {
        const state = `${live.via.node} ${live.overview?.status.revision} ${live.overview?.status.stale?.state}`, began = Date.now();
        if (state !== seen) {
          try {
            data = await load(node === live.via.node ? data : null); // each node has its own history
            seen = state;
            node = live.via.node;
            if (wanted) setAnswer({ data, error: '' });
          } catch (e) {
            if (wanted) setAnswer({ data, error: (e as Error).message });
            await sleep(1000);
          }
        }
        await sleep(200 + 4 * (Date.now() - began)); // a large pool takes at most a fifth of the time
      }
    })();
    return () => void (wanted = false);
  }, [key]);
  return answer;
}

/** namesIn returns the name of each worker for which the decisions have one. */
export function namesIn(decisions: APIDecision[]): Map<string, string> {
  const names = new Map<string, string>();
  for (const d of decisions) {
    if (d.from_name) names.set(d.from!, d.from_name);
    if (d.to_name) names.set(d.to!, d.to_name);
  }
  return names;
}

/** What the node has said about a pool. */
export interface Known extends Log {
  pool: Pool;
  workers: Worker[];
  quarantined: Blame[];
  chains: ChainOwner[] | null; // null: too many to draw each
}

export const frees = (d: Decision) => d.kind === 'release' || d.kind === 'expire';

/** A pool through time. */
export class PoolPast {
  /** The rows: all names, or those with the latest changes. */
  readonly rows: string[];
  readonly names: number; // of all that the log or the present has
  readonly lanes: Decision[] = []; // as the time line draws them
  readonly vacant: Risk[] = [];
  private readonly log: Decision[];
  private readonly named: Map<string, string>;

  constructor(readonly known: Known) {
    this.log = logOf(known.decisions, new Map());
    this.named = namesIn(known.decisions);
    for (const x of known.workers) this.named.set(x.node, x.name ?? x.node);
    const latest = this.log.toReversed(), sessions = [
      ...known.workers.filter((x) => stateOf(x).length).map((x) => x.node).slice(0, NAMES_MAX / 2),
      ...latest.filter((d) => d.kind === 'worker').map((d) => d.to).slice(0, NAMES_MAX / 2),
      ...latest.flatMap((d) => [d.to, d.from]), ...known.workers.map((x) => x.node),
    ];
    const all = new Set(sessions.flatMap((s) => (s ? [this.nameOf(s)] : [])));
    this.names = all.size;
    this.rows = [...all].slice(0, NAMES_MAX).sort(new Intl.Collator('en', { numeric: true }).compare);
    this.findLanes();
    this.findVacant();
  }

  /** The name of a worker, or its session if it has none. */
  nameOf(session: string): string {
    return this.named.get(session) ?? session;
  }

  /** Counts the sessions and the chains of each name after the decisions up to a time. */
  private countAt(t: number): Map<string, { sessions: number; chains: number }> {
    const all = new Map<string, { sessions: number; chains: number }>();
    const of = (session: string) => {
      const name = this.nameOf(session);
      if (!all.has(name)) all.set(name, { sessions: 0, chains: 0 });
      return all.get(name)!;
    };
    for (const x of this.known.workers) {
      of(x.node).sessions++;
      of(x.node).chains += x.chains;
    }
    for (const d of this.log) {
      if (d.t <= t) continue;
      if (d.kind === 'worker') of(d.to!).sessions += d.name === 'joined' ? -1 : 1;
      else if (d.kind === 'grant') of(d.to!).chains--;
      else if (frees(d)) of(d.from!).chains++;
    }
    return all;
  }

  /** A name lives while it has a session. A move goes from the end of an ownership to the next grant. */
  private findLanes() {
    const counts = this.countAt(0), freed = new Map<string, Decision>(), drawn = new Set(this.rows);
    for (const d of this.log) {
      if (frees(d)) freed.set(d.chain, d);
      else if (d.kind === 'grant') {
        const last = freed.get(d.chain), from = last ? this.nameOf(last.from!) : null, to = this.nameOf(d.to!);
        const shown = from && drawn.has(from) ? from : null;
        if (drawn.has(to)) this.lanes.push({ ...d, kind: 'open-move', t: shown ? last!.t : d.t, done: d.t, from: shown, to });
        freed.delete(d.chain);
      } else if (d.kind === 'worker') {
        const name = this.nameOf(d.to!), count = counts.get(name)!, joins = d.name === 'joined';
        count.sessions += joins ? 1 : -1;
        if (joins && count.sessions === 1) this.lanes.push(nodeChange(name, d.t, 'joined', ''));
        if (!joins && !count.sessions) this.lanes.push(nodeChange(name, d.t, d.name === 'lease-expired' ? 'dead' : 'stopped', 'alive'));
      }
    }
    // Each decision is a moment to step to, also if it has no line.
    for (const t of new Set(this.log.map((d) => d.t))) this.lanes.push({ ...nodeChange('', t, '', ''), kind: '' });
    this.lanes.sort((a, b) => a.t - b.t);
  }

  /** A slot always needs an owner. Of another chain, the log does not say since when it does. */
  private findVacant() {
    const waits = new Set<string>(), steps = this.log.map((d) => {
      if (d.kind === 'grant') return waits.delete(d.chain) || this.known.pool.slots ? -1 : 0;
      if (!frees(d) || d.name === 'idle' || d.name === 'deleted') return 0;
      waits.add(d.chain);
      return 1;
    });
    let count = this.known.pool.vacant - steps.reduce((a: number, b) => a + b, 0);
    this.vacant.push({ t: this.known.from, short: Math.max(0, count), gone: 0 });
    this.log.forEach((d, i) => {
      count += steps[i];
      const last = this.vacant.at(-1)!, short = Math.max(0, count);
      if (this.log[i + 1]?.t !== d.t && short !== last.short) this.vacant.push({ t: d.t, short, gone: 0 });
    });
  }

  /** The chains at a time, each with the row of its owner. */
  private chainsAt(t: number, stale: boolean): Chain[] {
    const owners = new Map(this.known.chains?.map((c) => [c.chain, c.owner]));
    for (const d of this.known.chains ? this.log.toReversed() : []) {
      if (d.t <= t) break;
      if (frees(d)) owners.set(d.chain, d.from);
      else if (d.kind === 'grant' && d.name === 'first-use') owners.delete(d.chain);
      else if (d.kind === 'grant') owners.set(d.chain, null);
    }
    return [...owners].sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true })).map(([id, session]) => {
      const node = session && this.nameOf(session);
      return {
        id, desired: 1, live: node ? 1 : 0, state: node ? 'well' : 'gone', owned: false, pooled: true, owner: node, stale,
        copies: new Map(node ? [[node, { node, pulling: false, lost: false, live: true, since: 0, from: null }]] : []),
        vacant: '', moved: null, size: 0,
      };
    });
  }

  /** The film of the pool. It has no leader, because a worker never leads. */
  film(f: Film): Film {
    const { pool, from } = this.known;
    const story = f.story.flatMap((e) => (e.pool === pool.id ? [e] : e.kids.filter((k) => k.pool === pool.id).reverse()));
    return { ...f, from, until: f.now, log: this.lanes, acts: [], story, leader: null };
  }

  /** The pool at the time of a world, and its numbers then. */
  at(w: World): { world: World; workers: number; owned: number; vacant: number } {
    const t = w.past ? w.t : Infinity, counts = this.countAt(t), all = [...counts.values()];
    const nodes = this.rows.map((id): Node => {
      const { sessions, chains } = counts.get(id) ?? { sessions: 0, chains: 0 };
      const last = this.lanes.findLast((d) => d.kind === 'node' && d.to === id && d.t <= t)?.name;
      const states = w.past ? [] : this.known.workers.filter((x) => (x.name ?? x.node) === id).flatMap(stateOf);
      const absent = last === 'dead' ? 'fell silent' : last ? 'stopped' : 'not there yet';
      return {
        id, zone: '', http: '', voter: false, state: '', eligibility: '', weight: 1, since: 0, owns: 0, leads: false, servesOnly: false,
        copies: chains, up: sessions > 0 || last !== 'dead',
        says: sessions <= 0 ? absent : states.length ? `${states[0]} · ${num(chains)}` : plural(chains, 'chain'),
      };
    });
    return {
      world: { ...w, nodes, chains: this.chainsAt(t, w.stale), short: [], gone: [], moving: [], down: [] },
      workers: all.reduce((sum, x) => sum + x.sessions, 0), owned: all.reduce((sum, x) => sum + x.chains, 0),
      vacant: this.vacant.findLast((r) => r.t <= t)?.short ?? 0,
    };
  }
}

/** stateOf returns what is special about a worker, in a word or two each. */
export function stateOf(x: Worker): string[] {
  return [
    x.stopping && 'stops', ...(x.conditions ?? []).map((c) => c.kind.replace('-', ' ')),
    x.eligibility !== 'eligible' && x.eligibility, !!x.probation_until && 'on probation',
  ].filter((s): s is string => !!s);
}

/** whyOf returns the causes of the state of a worker. */
export const whyOf = (x: Worker): string => list([...(x.conditions ?? []).map((c) => c.why), ...(x.drain_blocked ? [x.drain_blocked] : [])]);
