// The connection to the cluster: one node at a time, and the next one when it is gone.
import {
  APIAct, APIChain, APIDecision, Activity, ChainList, Config, NodeBrief, Overview, Story, parseDuration,
} from './api';
import { Act, Chain, Copy, Decision, Film, Settings, link } from './model';
import { eventsOf } from './story';
import { parse } from './text';

/** More chains than this are shown by node, not one by one. */
export const CHAINS_MAX = 2000;
/** More nodes than this are thin rows. */
export const NODES_MAX = 40;
/** So much of the history is loaded. */
const DECISIONS_MAX = 5000;
const ACTS_MAX = 500;
const EPISODES_MAX = 200;
/** The longest list that one answer has. */
export const PAGE = 1000;
/** A node that says nothing for so long is given up. */
const SILENCE = 6000;
/** A node repeats its overview for at least so long. */
const OVERVIEW_AGE = 500;

/** The API of the node that served the page. A proxy may have put it below a path. */
const home = (): string => new URL('..', location.href).href.slice(0, -1);

/** How the page is connected. */
export interface Via {
  node: string;
  state: 'live' | 'lost' | 'token';
  since: number; // of the last answer
  alone?: boolean; // no other node has answered either
}

/** A request that the server refused. */
export class Refused extends Error {
  constructor(readonly status: number, text: string) {
    super(text);
  }
}

export class Live {
  overview: Overview | null = null;
  via: Via = { node: '', state: 'live', since: Date.now() };
  film: Film | null = null;
  private origins: string[] = [home()];
  private names: string[] = [''];
  private current = 0;
  private offset = 0; // of the cluster's clock to this browser's
  private chains = new Map<string, APIChain>();
  private log: APIDecision[] = []; // newest first
  private whole = true; // log has all decisions that the node keeps
  private acts: APIAct[] = [];
  private settings: Settings = { repairDelay: 6e4, cooldown: 3e5, floor: 0.5, lazyFloor: 0.25, gap: 0.2 };
  private activity: Activity | null = null;
  private asked = 0; // when activity was asked for
  private story: Story | null = null;
  private older = false; // the node tells no story
  private revision = 0;
  private lineage = '';

  constructor(overview: Overview | null, private readonly draw: () => void) {
    if (overview) this.take(overview);
  }

  now(): number {
    return Date.now() + this.offset;
  }

  get token(): string {
    return sessionStorage.getItem('token') ?? '';
  }

  set token(text: string) {
    sessionStorage.setItem('token', text.replace(/[^ -~]/g, '?')); // fetch would refuse to send it
  }

  /** Sends a request to the present node. */
  async call<T>(path: string, body?: unknown, method = body ? 'POST' : 'GET', patience = SILENCE): Promise<T> {
    const headers: Record<string, string> = {};
    if (this.token) headers.Authorization = 'Bearer ' + this.token;
    if (body) headers['Content-Type'] = 'application/json';
    const answer = await fetch(this.origins[this.current] + path, {
      method, headers, signal: AbortSignal.timeout(patience), cache: 'no-store',
      body: body ? JSON.stringify(body) : undefined,
    });
    const data = await answer.text().then(parse<{ detail?: string; title?: string }>).catch((e: Error) => {
      throw answer.ok ? e : new Refused(answer.status, `A proxy answered ${answer.status} ${answer.statusText}`);
    });
    if (!answer.ok) throw new Refused(answer.status, data.detail ?? data.title ?? answer.statusText);
    return data as T;
  }

  /** Follows the cluster for ever. */
  async run() {
    for (;;) {
      try {
        await this.load();
        for (;;) await this.poll();
      } catch (e) {
        await this.recover(e);
      }
    }
  }

  private async recover(e: unknown) {
    if (e instanceof Refused && e.status === 401) {
      this.via = { ...this.via, state: 'token' };
      this.draw();
      const old = this.token;
      while (this.token === old) await sleep(200);
      return;
    }
    this.current = (this.current + 1) % this.origins.length;
    this.via = { ...this.via, state: 'lost', alone: this.via.alone || this.current === 0 };
    this.film &&= { ...this.film, stale: true };
    this.draw();
    await sleep(this.current === 0 ? 1000 : 50);
  }

  /** The address of this view at a node that answers. */
  get address(): string {
    return this.origins[this.current] + '/ui/' + location.hash;
  }

  /** The node that is asked now. */
  get trying(): string {
    return this.names[this.current] ?? '';
  }

  private take(o: Overview) {
    if (Math.abs(Date.parse(o.time) - Date.now()) > 2000) this.offset = Date.parse(o.time) - Date.now();
    this.overview = o;
    this.via = { node: o.status.node, state: 'live', since: Date.now() };
    if (this.current === 0) { // the page's own address, which surely works from here, comes first
      const others = o.nodes.filter((n) => n.voter && n.http && n.id !== o.status.node);
      this.origins = [home(), ...others.map((n) => n.http)];
      this.names = [o.status.node, ...others.map((n) => n.id)];
    }
    if (this.lineage && this.lineage !== o.status.cluster.lineage) this.forget();
    this.lineage = o.status.cluster.lineage;
    if (!this.small) {
      this.chains.clear();
      this.revision = 0;
    }
  }

  private forget() {
    this.chains.clear();
    this.log = [];
    this.whole = true;
    this.acts = [];
    this.story = null;
    this.revision = 0;
  }

  get small(): boolean {
    return (this.overview?.status.chains.total ?? 0) - this.pooled <= CHAINS_MAX;
  }

  /** How many chains belong to pools. They have no copies, and are not in the film. */
  get pooled(): number {
    return this.overview?.status.pools?.chains ?? 0;
  }

  /** The parameter that keeps those out of a list. A node without pools may be too old to know it. */
  get unpooled(): string {
    return this.overview?.status.pools ? '&pool=-' : '';
  }

  private async load() {
    this.take(await this.call<Overview>('/v1/overview', undefined, 'GET', 4000));
    if (this.revision || !this.small) this.build();
    else this.draw(); // the chains are not known yet, so they must not seem to be missing
    await this.configure();
    if (this.small) await this.list();
    await this.traffic();
    await this.tell();
    await this.history();
    this.build();
  }

  /** Loads the settings from which the page computes its countdowns. */
  private async configure() {
    const c = await this.call<Config>('/v1/config?consistency=stale');
    this.settings = {
      repairDelay: parseDuration(c.repair_delay), cooldown: parseDuration(c.cooldown),
      floor: c.score_floor, lazyFloor: c.lazy_floor, gap: c.hysteresis_gap,
    };
  }

  /** Loads what changes with the revision. The chains come last, so their revision shows a change in between. */
  private async follow() {
    await this.configure();
    await this.history();
    await this.changes();
  }

  /** Lists all chains. */
  private async list() {
    const all = new Map<string, APIChain>();
    let after = '', revision = 0;
    do {
      const page = await this.call<ChainList>(
        `/v1/chains?consistency=stale&limit=${PAGE}&after=${encodeURIComponent(after)}${this.unpooled}`);
      for (const c of page.chains) if (!c.spec.pool) all.set(c.id, c);
      revision ||= page.revision;
      after = page.next ?? '';
    } while (after);
    this.chains = all;
    this.revision = revision;
  }

  /** Loads the chains that have changed. */
  private async changes() {
    if (!this.small) return;
    if (!this.revision) return this.list();
    for (let more = true; more; ) {
      const page = await this.call<ChainList>(`/v1/chains?consistency=stale&limit=${PAGE}&since=${this.revision}${this.unpooled}`);
      if (page.reset) return this.list();
      for (const c of page.chains) if (!c.spec.pool) this.chains.set(c.id, c);
      for (const id of page.deleted) this.chains.delete(id);
      this.revision = page.revision;
      more = page.chains.length + page.deleted.length >= PAGE;
    }
  }

  /**
   * Asks how the cluster is, and for the rest only if something has changed. No request waits for a
   * change: a browser opens only six connections to a node, however many pages it shows.
   */
  private async poll() {
    await sleep(document.hidden ? 5000 : (this.overview?.nodes.length ?? 0) > 100 ? 3000 : 1000);
    const before = this.overview?.status;
    this.take(await this.call<Overview>('/v1/overview', undefined, 'GET', 4000));
    let now = this.overview!.status;
    if (before?.revision !== now.revision || before.leader?.node !== now.leader?.node) {
      await this.follow();
      // The nodes are older than the chains. The page asks only once more, since a busy cluster never rests.
      if (this.revision > now.revision) {
        await sleep(OVERVIEW_AGE);
        this.take(await this.call<Overview>('/v1/overview', undefined, 'GET', 4000));
        now = this.overview!.status;
        await this.follow();
      }
    }
    if (now.stale || before?.stale || (this.story?.revision ?? 0) < now.revision) await this.tell();
    await this.traffic();
    this.build();
  }

  /** Asks what happened. Null: the node is too old to tell. */
  storyOf(query: string, patience = SILENCE): Promise<Story | null> {
    return this.call<Story>(`/v1/history?limit=${EPISODES_MAX}${query}`, undefined, 'GET', patience).catch((e: Error) => {
      if (e instanceof Refused && e.status === 404) return null;
      throw e;
    });
  }

  private async tell() {
    const wasOlder = this.older;
    this.story = await this.storyOf('');
    this.older = !this.story;
    if (wasOlder && this.story) this.log = []; // it lacks fields
  }

  /** Loads what the nodes did, if they are too many for lines. */
  private async traffic() {
    if (this.small && (this.overview?.nodes.length ?? 0) <= NODES_MAX) return;
    if (Date.now() - this.asked < 20000) return;
    this.asked = Date.now();
    this.activity = await this.call<Activity>('/v1/activity', undefined, 'GET', 20000);
  }

  /** Loads what is new in the lists of decisions and acts. */
  private async history() {
    const max = this.small && this.pooled <= CHAINS_MAX ? DECISIONS_MAX : PAGE;
    const [log, acts] = await Promise.all([
      this.newer<APIDecision>('decisions', this.log[0]?.revision ?? 0, max),
      this.newer<APIAct>('audit', this.acts[0]?.revision ?? 0, ACTS_MAX),
    ]);
    if (log.length >= max) this.log = []; // more may lie between
    if (log.length >= max || log.length + this.log.length > DECISIONS_MAX) this.whole = false;
    const known = new Set(this.log.slice(0, 2000).map((d) => d.revision));
    this.log = [...log.filter((d) => !known.has(d.revision)), ...this.log].slice(0, DECISIONS_MAX);
    this.acts = [...acts, ...this.acts].slice(0, ACTS_MAX);
  }

  private async newer<T extends { revision: number }>(kind: 'decisions' | 'audit', than: number, max: number): Promise<T[]> {
    const out: T[] = [];
    for (let after = ''; out.length < max; ) {
      const limit = than && !after ? 50 : Math.min(PAGE, max);
      const page = await this.call<Record<string, unknown>>(
        `/v1/${kind}?consistency=stale&limit=${limit}&after=${after}`);
      const list = (kind === 'audit' ? page.acts : page.decisions) as T[];
      for (const d of list) {
        if (d.revision <= than) return out;
        out.push(d);
      }
      if (!page.next) break;
      after = String(page.next);
    }
    return out;
  }

  /** Makes the film of what is known. */
  private build() {
    const o = this.overview!;
    const clock = o.status.now ?? o.status.cluster_time, counts = o.status.chains;
    const wall = (clusterTime: number) => Date.parse(o.time) - (clock - clusterTime) * 1000;
    const log = logOf(this.log, this.chains), now = this.now();
    const begin = this.whole ? 0 : Date.parse(this.log.at(-1)!.wall_time) + 1;
    log.push(...unheard(o, log.at(-1)?.t ?? 0));
    const film: Film = {
      from: this.small || !this.activity ? begin : Date.parse(this.activity.from), until: now,
      halted: !!(o.status.freeze || o.status.repair_pause),
      stale: !!o.status.stale || !o.status.leader, story: eventsOf(this.story, now), older: this.older,
      now, leader: o.status.leader?.node ?? null, term: o.status.term, voters: o.status.voters,
      members: o.nodes.map((n) => ({
        id: n.id, zone: n.zone, http: n.http, voter: n.voter, eligibility: n.eligibility, weight: n.weight,
        copies: n.copies,
        state: n.heard === false && n.state === 'alive' ? 'suspect' : n.state,
      })),
      chains: [...this.chains.values()].map((c) => chainOf(c, wall)).sort((a, b) => (a.id < b.id ? -1 : 1)),
      counts: this.small ? null : { ...counts, total: counts.total - this.pooled, healthy: counts.healthy - this.pooled, moving: o.status.moves_open },
      pools: o.status.pools?.list ?? [], activity: this.activity,
      log: withStates(log, this.activity), acts: this.acts.map(actOf).reverse(), settings: this.settings, progress: new Map(),
      stop: new Map(o.nodes.map((n: NodeBrief) => [n.id, { ok: n.can_stop, why: n.blocker ?? '' }])),
    };
    for (const c of this.chains.values()) {
      for (const m of c.moves) film.progress.set(c.id + ' ' + m.to, { done: m.bytes_done, total: m.bytes_total });
    }
    this.film = film;
    this.draw();
  }
}

/** logOf returns the accepted decisions, oldest first. The chains are those after the last one. */
export function logOf(newest: APIDecision[], chains: Map<string, APIChain>): Decision[] {
  const log = newest.filter((d) => d.verdict === 'accepted').map(decisionOf).reverse();
  link(log, (d) => chains.get(d.chain)?.holders.find((k) => k.node === d.to)?.phase === 'pulling');
  return log;
}

/** Without a leader, the log does not say that a node is gone. Its line ends where a leader last vouched for it. */
function unheard(o: Overview, logged: number): Decision[] {
  const since = o.status.stale?.since, t = Math.max(logged, since ? Date.parse(since) : 0);
  return o.nodes.filter((n) => n.heard === false && n.state === 'alive').map((n) => nodeChange(n.id, t, 'suspect', 'alive'));
}

export function nodeChange(node: string, t: number, state: string, was: string): Decision {
  return {
    revision: 0, t, term: 0, chain: '', kind: 'node', cause: '', from: null, to: node,
    name: state, was, title: '', why: '', source: null, done: null,
  };
}

/** withStates adds the changes of nodes that are older than the decisions that were loaded. */
function withStates(log: Decision[], a: Activity | null): Decision[] {
  if (!a) return log;
  const first = log[0]?.t ?? Infinity, out: Decision[] = [];
  for (const s of a.states) {
    const t = Date.parse(a.from) + s.at * 1000;
    if (t >= first) break;
    out.push(nodeChange(s.node, t, s.state, s.was));
  }
  return [...out, ...log];
}

export const sleep = (ms: number) => new Promise((done) => setTimeout(done, ms));

export function chainOf(c: APIChain, wall: (clusterTime: number) => number): Chain {
  const copies = new Map<string, Copy>();
  for (const h of c.holders) {
    if (h.phase === 'dropping') continue;
    const move = c.moves.find((m) => m.to === h.node);
    copies.set(h.node, {
      node: h.node, pulling: h.phase === 'pulling', lost: h.marks.length > 0, live: false, since: 0,
      from: move?.from ?? null,
    });
  }
  return {
    id: c.id, desired: c.spec.desired, copies, live: 0, state: 'well', owned: c.spec.owned, acks: c.spec.acks !== undefined,
    owner: c.owner?.node ?? null, vacant: c.vacant?.why ?? '', moved: c.last_rebalance ? wall(c.last_rebalance) : null,
    cooldown: c.spec.cooldown ? parseDuration(c.spec.cooldown) : undefined,
    size: c.content?.size ?? 0,
  };
}

function decisionOf(d: APIDecision): Decision {
  return {
    revision: d.revision, t: Date.parse(d.wall_time), term: d.term, chain: d.chain, kind: d.kind, cause: d.cause,
    from: d.from, to: d.to, source: d.source, done: null,
    name: d.reason_name ?? '', was: d.was ?? '', title: d.title ?? d.kind, why: d.title ? d.detail ?? '' : d.reason,
  };
}

export function actOf(a: APIAct): Act {
  return {
    revision: a.revision, t: Date.parse(a.wall_time), actor: a.actor, reason: a.reason, act: a.act,
    target: a.target ?? '', before: a.before, after: a.after,
  };
}
