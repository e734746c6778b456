// The JSON of the API, as far as the page reads it.

export interface Overview {
  time: string;
  status: Status;
  nodes: NodeBrief[];
  summary?: Record<'headline' | 'safe' | 'stop' | 'doing', Statement>; // older nodes send none
}

export interface Statement {
  severity: string | null;
  title: string;
  detail: string;
}

export interface Finding {
  severity: string;
  title: string;
  cause: string;
  advice: string | null;
}

export interface Status {
  cluster: { name: string; lineage: string };
  node: string;
  leader: { node: string } | null;
  quorum: boolean;
  stale?: { state: string; since: string | null; for: number };
  term: number;
  revision: number;
  voters: string[];
  cluster_time: number;
  now?: number;
  chains: {
    total: number; healthy: number; under: number; over: number;
    unavailable: number; unplaceable: number; quarantined: number;
  };
  owned: { total: number };
  pools?: { total: number; chains: number; list: Pool[] }; // their chains are among those above
  moves_open: number;
  gossip: { alive: string[]; silent: string[] } | null;
  freeze: { reason: string; actor: string } | null;
  findings?: Finding[];
  repair_pause: { nodes: string[] } | null;
}

export interface Pool {
  id: string;
  slots: number | null;
  on_demand: boolean;
  on_silence: string;
  chains_max: number | null;
  deleted: boolean;
  workers: number;
  chains: number;
  vacant: number;
  brake: { chains_max: number } | null;
  settings?: { worker_chains_max: number | null; workers_min: number | null; placement: string };
  stale?: string;
}

export interface Worker {
  node: string;
  name: string | null;
  address: string | null;
  zone: string | null;
  stopping: boolean;
  chains: number;
  load: number | null;
  // Older nodes send none of these.
  weight?: number;
  chains_max?: number | null;
  eligibility?: string;
  conditions?: { kind: string; why: string }[];
  probation_until?: number | null;
  drain_blocked?: string;
}

export interface Blame {
  chain: string;
  why: string;
}

export interface WorkerList {
  workers: Worker[];
  quarantined?: Blame[];
  next: string | null;
}

export interface ChainOwner {
  chain: string;
  owner: string | null;
  vacant: string | null;
}

export interface NodeBrief {
  id: string;
  zone: string;
  http: string;
  voter: boolean;
  state: string;
  heard: boolean | null;
  eligibility: string;
  weight: number;
  copies: number;
  can_stop: boolean;
  blocker: string | null;
  trouble?: string | null;
}

export interface Activity {
  from: string;
  step: number;
  intervals: number;
  nodes: Record<string, number[]>;
  states: { node: string; state: string; was: string; at: number }[];
}

export interface APIChain {
  id: string;
  revision: number;
  key?: string;
  spec: { desired: number; owned: boolean; pool?: string; acks?: number; cooldown: string | null; policy?: string | null; floor?: number | null; gap?: number | null };
  holders: { node: string; phase: string; marks: string[]; source: string | null }[];
  moves: { from: string | null; to: string; bytes_done: number; bytes_total: number }[];
  last_rebalance: number | null;
  cooldown_remaining: number;
  content: { size: number } | null;
  owner: { node: string; name?: string; address: string; token: number; state: string } | null;
  vacant: { why: string } | null;
  quarantine: { error: string | null } | null;
  replication?: { members: string[]; no_writes?: string; copies?: CopyStand[] };
}

export interface CopyStand {
  node: string;
  member: boolean;
  role: string;
  address: string | null;
  position: { token: number; offset: number } | null;
  lag: number | null;
  lag_seconds: number | null;
  error: string | null;
  trouble: string | null;
}

export interface ChainList {
  chains: APIChain[];
  next: string | null;
  deleted: string[];
  nodes: { id: string; state: string | null }[];
  revision: number;
  reset: boolean;
}

export interface APIDecision {
  revision: number;
  term: number;
  chain: string;
  kind: string;
  cause: string;
  from: string | null;
  to: string | null;
  source: string | null;
  reason: string;
  // Older nodes send none of these four.
  reason_name?: string;
  was?: string;
  title?: string;
  detail?: string;
  from_name?: string;
  to_name?: string;
  verdict: string;
  wall_time: string;
}

export interface Happening {
  kind: string;
  severity: string | null;
  time: string;
  until: string | null;
  title: string;
  detail: string;
  tag: string;
  pool: string | null;
  nodes: string[];
  chains: string[];
}

export interface Story {
  episodes: (Happening & { effects: Happening[] })[];
  revision: number;
  cut: string | null;
}

export interface APIAct {
  revision: number;
  actor: string;
  reason: string;
  act: string;
  target: string | null;
  before: Record<string, unknown>;
  after: Record<string, unknown>;
  wall_time: string;
}

export interface Config {
  repair_delay: string;
  cooldown: string;
  score_floor: number;
  lazy_floor: number;
  hysteresis_gap: number;
}

export interface Axis {
  name: string;
  value: number | null;
  input: string | null;
  goal: string;
}

export interface Score {
  node: string;
  eligible: boolean;
  why: string | null;
  score: number | null;
  limiting: string | null;
  axes: Axis[];
}

export interface Explanation {
  action: string;
  text: string;
  gates: { name: string; cause: string | null; pass: boolean; text: string }[];
  holders: Score[];
  candidates: Score[];
  goal?: { goal: string; node: string; found: string; other: string | null; other_found: string | null } | null;
}

export interface CanStop {
  ok: boolean;
  blockers: { text: string }[];
  blockers_total: number;
  voters_left: number;
}

/** parseDuration reads a Go duration such as 1m30s and returns milliseconds. */
export function parseDuration(text: string): number {
  const unit: Record<string, number> = { h: 3.6e6, m: 6e4, s: 1e3, ms: 1, µs: 1e-3, ns: 1e-6 };
  let sum = 0;
  for (const [, n, u] of text.matchAll(/([\d.]+)(ms|µs|ns|h|m|s)/g)) sum += Number(n) * unit[u];
  return sum;
}
