// What the page knows of the cluster, and what it draws.
import { Activity, Pool, Status } from './api';

export type Counts = Status['chains'] & { moving: number };

/** A decision of the log. Times are milliseconds of the cluster's wall clock. */
export interface Decision {
  revision: number;
  t: number;
  term: number;
  chain: string;
  kind: string;
  cause: string;
  from: string | null;
  to: string | null;
  /** The reason for programs; of a node, its new state or eligibility. */
  name: string;
  /** The state or eligibility that a node had before. */
  was: string;
  title: string;
  why: string;
  /** The node that the copy was read from, if known. */
  source: string | null;
  /** When the copy that it opened was complete; null: not yet, or it opened none. */
  done: number | null;
}

/** Something that happened, with what followed from it. */
export interface Event {
  t: number;
  end: number;
  /** Nobody led meanwhile. */
  outage: boolean;
  /** A node became the leader. */
  election: boolean;
  title: string;
  why: string;
  tone: string;
  took: string;
  chains: string[];
  nodes: string[];
  pool: string | null;
  kids: Event[];
  /** A few words for the time line; without them the event is not marked there. */
  tag: string;
}

/** What a person or a program changed. */
export interface Act {
  revision: number;
  t: number;
  actor: string;
  reason: string;
  act: string;
  target: string;
  before: Record<string, unknown>;
  after: Record<string, unknown>;
}

export interface Copy {
  node: string;
  pulling: boolean;
  lost: boolean;
  live: boolean;
  since: number;
  from: string | null;
}

export interface Chain {
  id: string;
  desired: number;
  copies: Map<string, Copy>;
  live: number;
  /** new: it never had all its copies. */
  state: 'well' | 'short' | 'gone' | 'new';
  owned: boolean;
  acks?: boolean; // its software replicates itself
  pooled?: boolean; // its one copy stands for its owner, a worker
  owner: string | null;
  stale?: boolean; // copies and owner are the last known ones
  vacant: string; // why it has no owner
  moved: number | null;
  cooldown?: number; // its own, in place of the cluster's
  size: number;
}

export interface Member {
  id: string;
  zone: string;
  http: string;
  voter: boolean;
  state: string;
  eligibility: string;
  weight: number;
  copies: number;
}

export interface Node extends Member {
  up: boolean;
  since: number;
  owns: number;
  leads: boolean;
  servesOnly: boolean; // the cluster has pools, and no chain with copies
  says?: string; // it is the name of workers, and this is their state
}

/** Settings that sentences mention, in milliseconds. */
export interface Settings {
  repairDelay: number;
  cooldown: number;
  floor: number;
  lazyFloor: number;
  gap: number;
}

export interface Progress {
  done: number;
  total: number;
}

/** Everything that the page knows, newest state first. */
export interface Film {
  now: number;
  /** The log has every decision from this time on; 0: all that the node keeps. */
  from: number;
  /** The time of members and chains: now, unless this is an earlier part of the history. */
  until: number;
  /** It is frozen, or repair is paused. */
  halted: boolean;
  /** No leader confirms the present state, or the page has lost its node. */
  stale: boolean;
  story: Event[]; // newest first
  /** The node is too old to tell the story, or what nodes were before. */
  older: boolean;
  leader: string | null;
  term: number;
  voters: string[];
  members: Member[];
  chains: Chain[]; // without those of pools
  pools: Pool[]; // of now
  log: Decision[]; // accepted ones, oldest first
  acts: Act[]; // oldest first
  settings: Settings;
  progress: Map<string, Progress>; // by chain and node
  /** How many chains there are, if they are too many to know each; else null. */
  counts: Counts | null;
  activity: Activity | null;
  /** What May I stop a machine? says, by node; empty: not known yet. */
  stop: Map<string, { ok: boolean; why: string }>;
}

export interface World {
  t: number;
  past: boolean;
  stale: boolean;
  nodes: Node[];
  chains: Chain[];
  pools: Pool[]; // none in the past
  leader: string | null;
  term: number;
  voters: string[];
  short: Chain[];
  gone: Chain[];
  moving: Chain[];
  down: Node[];
}

/** once remembers what a function returned for a film. */
export function once<T>(of: (film: Film) => T): (film: Film) => T {
  const known = new WeakMap<Film, { value: T }>();
  return (film) => {
    let v = known.get(film);
    if (!v) known.set(film, (v = { value: of(film) }));
    return v.value;
  };
}

export const isUp = (state: string) => state === 'alive';

/** rises reports whether a decision says that a node is alive, and falls that it no longer is. */
export const rises = (d: Decision) => d.name === 'alive' || d.name === 'joined';
export const falls = (d: Decision) => d.was === 'alive';

/** outageAt returns the period without a leader that has a time. */
export const outageAt = (f: Film, t: number) => f.story.find((e) => e.outage && e.t < t && t <= e.end);

/** opens reports whether a decision begins a copy. */
export const opens = (d: Decision) => d.kind === 'assign' || d.kind === 'open-move';

/** cooldownEnd returns when the cooldown of a chain ends, or 0 if it has never moved. */
export function cooldownEnd(f: Film, c: Chain): number {
  return c.moved ? c.moved + (c.cooldown ?? f.settings.cooldown) : 0;
}
