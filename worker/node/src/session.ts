// The worker protocol (docs/reference/protocols.md#worker), as steps that never wait.

import { randomUUID } from 'node:crypto';
import { now } from './clock.js';
import type { Keeper, Release } from './keeper.js';
import type { Answer, Question, Reply, Secret, Servers } from './servers.js';
import { Refusals } from './trust.js';
import { JoinError, type Logger } from './types.js';

// Times between requests, in milliseconds (docs/internals/rules.md#w14).
const OVERDUE = 500; // after which another server is asked, at the earliest
const OVERDUE_USUAL = 2000; // the same with a long lease, while answers are on time
const OVERDUE_JOIN = 3000; // the same for a join, which risks no lease
const OVERDUE_MAX = 10_000; // without a lease, the patience doubles up to this
const QUICK_JITTER = 200; // after a failure, while other servers have not been tried
const JITTER_MIN = 50;
const JITTER_MAX = 1000;
const EARLY_PAUSE = 100; // between requests that are answered early, and without news
const YIELD_PAUSE = 10; // so that a quick release needs no second connection
const REFUSALS = ['invalid', 'unauthorized', 'forbidden', 'cross-site', 'too-large']; // of a join
const REFUSED_MAX = 10_000; // after which a refused worker ends, once its lease has ended

const STOP_TIMEOUT = 5000; // for own to yield when the worker stops, unless the pool sets a time
const LOAD_REPEAT = 30_000; // a worker does not notice a new leader, which knows no loads
const ITEMS_MAX = 1024; // releases, and loads, in a request
const FAILURES_MAX = 128; // releases with an error in a request

interface Body extends Question {
  process: string;
  released?: Release[];
  load?: { chain: string; value: number }[];
  stopping?: boolean;
  ready?: boolean;
  not_ready_why?: string;
}

/** A request whose reply still counts. */
interface Request {
  body: Body;
  releases: Release[]; // as the keeper has them
  asked: number;
  wait: number;
  overdue: number; // when to look for fallbacks
  deadline: number; // when to ask another server
  reply?: Reply;
}

/** Joins, renews the lease, and joins again. */
export class Session {
  identity: object = {}; // sent with a join
  size: { weight?: number; chains_max?: number } = {}; // unless they are the defaults
  notReady?: string; // why; '' = it is ready; undefined = it always was
  stopTimeout = STOP_TIMEOUT;
  toldStop = false;
  releasedAt = 0; // when the servers last took releases
  joined = false; // at any time
  #process = randomUUID();
  #id = 0; // 0 = it has to join
  #revision = 0;
  #offered = false; // an answer of this session has offered health
  #toldWhy = '';
  #request?: Request;
  #wait = 1000; // for a change: a fifth of the lease
  #next = 0; // when to send the next request
  #calm = false; // news is sent before that
  #turn = false; // the next request goes to another server
  #failures = 0; // since the last answer
  #lateness = 0; // of recent answers
  readonly #warned = new Set<string>(); // causes of failures since the last answer
  #ignored = ''; // settings that the last warning has named
  #loadsDue = 0;
  readonly #refusals: Refusals;
  #refusalLogged = '';

  constructor(
    private readonly servers: Servers,
    private readonly keeper: Keeper,
    private readonly secret: Secret,
    private readonly log: Logger,
    private readonly wake: () => void,
  ) {
    this.#refusals = new Refusals(servers.configured);
  }

  /** Reports whether the worker stops, and the servers have no session for it. */
  left(): boolean {
    return this.keeper.stopping && !this.#id && !this.#request;
  }

  /** Reads a reply or sends a request, if it is time. It returns when to be called again. */
  step(): number {
    if (this.#request) this.#follow(this.#request);
    if (this.left()) return Infinity;
    const due = now() >= this.#next || (this.#calm && this.#hasNews());
    if (!this.#request && due) this.#send();
    return this.#request ? Math.min(this.#request.overdue, this.#request.deadline) : this.#next;
  }

  #follow(request: Request): void {
    if (request.reply) {
      this.#request = undefined;
      this.#receive(request, request.reply);
    } else if (now() >= request.deadline) {
      this.#request = undefined;
      this.#failed(request, { status: 0, error: 'no answer in time' });
      this.#next = 0; // its deadline had the jitter
    } else if (now() >= request.overdue) {
      request.overdue = Infinity;
      this.#probe();
    } else if (request.wait && request.overdue < Infinity && this.#hasNews()) {
      this.#request = undefined; // nobody reads its answer
    }
  }

  #hasNews(): boolean {
    const readiness = this.#offered && (this.notReady ?? '') !== this.#toldWhy;
    return this.keeper.released.size > 0 || this.keeper.stopping !== this.toldStop || readiness;
  }

  #send(): void {
    if (this.#turn) this.servers.advance(); // only now, so that the probes have had time
    const releases = this.#releases();
    const join: Body = { process: this.#process, ...this.identity };
    const body = this.#id ? this.#renewal(releases) : join;
    const wait = body.wait_ms ?? 0;
    const asked = now();
    const overdue = asked + wait + this.#patience(wait);
    const deadline = overdue + Math.random() * this.#jitterLimit(overdue);
    const request: Request = { body, releases, asked, wait, overdue, deadline };
    this.#request = request;
    this.#next = 0;
    this.#calm = false;
    this.#turn = false;
    void this.servers.post(body).then((reply) => {
      const late = now() - asked - wait; // also if it was abandoned
      if (reply.answer && late >= 0) this.#lateness = Math.max(late, (this.#lateness * 3) / 4);
      request.reply = reply;
      this.wake();
    });
  }

  #renewal(releases: Release[]): Body {
    const body: Body = {
      process: this.#process,
      session: this.#id,
      revision: this.#revision,
      wait_ms: this.#hasNews() || this.#failures ? 0 : Math.floor(this.#nextWait()),
      released: releases.map(({ reason, error, ...release }) => {
        if (!this.#offered) return release;
        return { ...release, reason, error: error && clean(this.secret.hide(error)) };
      }),
      load: this.#loads(),
      stopping: this.keeper.stopping,
    };
    if (!this.#offered) return body;
    // Every request has these, because an abandoned one may arrive after a newer one.
    const why = this.notReady;
    const readiness = why === undefined ? {} : { ready: !why, not_ready_why: why };
    return { ...body, ...this.size, ...readiness };
  }

  #releases(): Release[] {
    const releases = [];
    let failures = 0;
    for (const release of this.keeper.released) {
      releases.push(release);
      if (release.error) failures++;
      if (releases.length === ITEMS_MAX || failures === FAILURES_MAX) break;
    }
    return releases;
  }

  /** Returns the loads that differ by an eighth from what the leader knows. */
  #loads(): Body['load'] {
    const repeat = now() >= this.#loadsDue;
    if (repeat) this.#loadsDue = now() + LOAD_REPEAT;
    const loads = [];
    for (const pair of this.keeper.live()) {
      if (repeat) pair.loadSent = -1;
      if (pair.load !== undefined && Math.abs(pair.load - pair.loadSent) > pair.loadSent / 8) {
        loads.push({ chain: pair.chain, value: pair.load });
      }
    }
    return loads.slice(0, ITEMS_MAX);
  }

  /** Returns how late an answer may be. Changing servers only burdens busy ones more. */
  #patience(wait: number): number {
    const slow = 2 * this.#lateness;
    const left = this.keeper.lease - now();
    const rounds = Math.floor(this.#failures / this.servers.configured.length);
    if (!this.#id) return Math.min(Math.max(OVERDUE_JOIN * 2 ** rounds, slow), OVERDUE_MAX);
    if (left <= 0) return Math.min(Math.max(OVERDUE * 2 ** this.#failures, slow), OVERDUE_MAX);
    const spare = left - wait;
    const usual = Math.min((spare * Math.min(this.#failures + 1, 2)) / 3, OVERDUE_USUAL);
    return Math.max(OVERDUE, usual, Math.min(slow, (spare * 3) / 4));
  }

  /** Returns how long a request may wait. After a late answer, little of the lease is left. */
  #nextWait(): number {
    const left = this.keeper.lease - now();
    return left > 0 ? Math.min(this.#wait, left / 2) : this.#wait;
  }

  #jitterLimit(at: number): number {
    const left = this.keeper.lease - at;
    return left > 0 ? Math.max(left / 4, JITTER_MIN) : JITTER_MAX;
  }

  #receive(request: Request, reply: Reply): void {
    if (!reply.answer && reply.code !== 'unknown-session') return this.#failed(request, reply);
    if (this.#warned.size) this.log.info('the servers answer again');
    this.#warned.clear();
    this.#failures = 0;
    this.#refusals.accepted();
    this.#refusalLogged = '';
    if (!reply.answer) return this.#forget();
    this.#learn(reply.answer);
    if (this.#id) return this.#renewed(request, reply.answer);
    this.#id = reply.answer.session;
    this.joined = true;
    this.log.info(`joined as session ${this.#id}`);
  }

  /** Prepares a new session, because the servers have ended this one. */
  #forget(): void {
    this.keeper.forgetSession();
    this.#process = randomUUID();
    this.#id = 0;
    this.#revision = 0;
    this.#offered = false;
    this.#toldWhy = '';
    this.#next = now() + Math.random() * QUICK_JITTER;
    if (this.keeper.stopping) return;
    this.log.warn('the session has ended: giving up all chains to rejoin');
  }

  #learn(answer: Answer): void {
    this.servers.learn(answer.servers ?? []);
    this.#offered ||= answer.offers?.includes('health') ?? false;
    if (!this.keeper.stopping) {
      this.stopTimeout = (answer.pool_handover && answer.handover_ms) || STOP_TIMEOUT;
    }
    const names = Object.keys(this.size);
    if (this.notReady !== undefined) names.push('readiness');
    if (!this.#offered && names.join(', ') !== this.#ignored) {
      this.#ignored = names.join(', ');
      const text = 'settings of this worker have no effect until all servers are upgraded';
      this.log.warn(`${text}: ${this.#ignored}`);
    }
  }

  #renewed(request: Request, answer: Answer): void {
    const body = request.body;
    for (const release of request.releases) {
      this.keeper.released.delete(release);
      this.releasedAt = now();
    }
    for (const load of body.load ?? []) {
      const pair = this.keeper.calls.get(load.chain);
      if (pair) pair.loadSent = load.value;
    }
    this.toldStop = body.stopping ?? false;
    this.#toldWhy = body.not_ready_why ?? '';
    this.#revision = answer.revision;
    // valid_ms is 90 % of the lease, less 200 ms.
    if (answer.valid_ms > 0) this.#wait = ((answer.valid_ms + 200) * 2) / 9;
    this.#calm = true;
    if (request.wait && answer.revision === body.revision) {
      this.#next = request.asked + Math.min(this.#wait, EARLY_PAUSE);
    } else if (answer.owned?.some((grant) => grant.yield)) {
      this.#next = now() + YIELD_PAUSE;
    }
    const outlast = answer.on_silence === 'continue';
    this.keeper.apply(request.asked + answer.valid_ms, outlast, answer.owned);
  }

  #failed(request: Request, reply: Reply): void {
    const last = this.#failures + 1 >= this.servers.configured.length;
    const what = this.secret.hide(`${this.servers.present}: ${reply.error}`);
    const refused = REFUSALS.includes(reply.code ?? '');
    if (!this.joined && (refused || reply.requiresTLS || (reply.tlsMismatch && last))) {
      throw new JoinError(`cannot join the pool at ${what}`);
    }
    this.#checkRefused(reply, what);
    // An older cluster may have taken the place.
    if (reply.code === 'invalid' || reply.code === 'unsupported') this.#offered = false;
    const retryAfter = this.#id ? 0 : (reply.retryAfterMs ?? 0); // a renewal cannot wait
    if (!this.#id && reply.status === 429) {
      this.#next = now() + retryAfter + Math.random() * JITTER_MAX; // it was told its turn
      return;
    }
    this.#probe();
    let limit = this.#jitterLimit(now());
    // All workers of a server that ends fail at once. Those with nothing to say take their time.
    this.#calm = request.wait > 0;
    if (!this.#calm) {
      const untried = this.#failures < this.servers.configured.length && reply.status !== 429;
      limit = Math.min(limit, untried ? QUICK_JITTER : JITTER_MAX);
    }
    this.#next = now() + retryAfter + Math.random() * limit;
    this.#failures++;
    this.#turn = true;
    if (reply.status === 0 || reply.status >= 500) this.servers.avoid();
    const cause = reply.status < 500 ? (reply.code ?? '') : '';
    if (last && !this.#warned.has(cause)) {
      this.#warned.add(cause);
      this.log.warn(`cannot sync with the servers, trying again: ${what}`);
    }
  }

  /** Records a failure, and throws a JoinError if the worker stays refused beyond its lease. */
  #checkRefused(reply: Reply, what: string): void {
    let why = '';
    if (reply.tlsMismatch) {
      why = `this worker trusts none of the servers: ${what}`;
    } else if (reply.code === 'unauthorized' || reply.code === 'forbidden' || reply.requiresTLS) {
      why = `the servers refuse this worker: ${what}`;
    } else if (reply.status) {
      this.#refusals.accepted();
      return;
    }
    this.#refusals.failed(this.servers.present, why);
    // A restart would end the chains that may run without servers.
    const continues = this.keeper.end === Infinity && this.keeper.live().length > 0;
    if (!continues && now() >= Math.max(this.#refusals.since + REFUSED_MAX, this.keeper.lease)) {
      throw new JoinError(this.#refusals.why);
    }
    if (this.#refusals.since === Infinity) return;
    const text = continues
      ? 'the credentials no longer work: keeping the chains, and trying again'
      : 'the credentials no longer work: ending soon unless that changes';
    if (text !== this.#refusalLogged) {
      this.#refusalLogged = text;
      this.log.warn(`${text}: ${this.#refusals.why}`);
    }
  }

  #probe(): void {
    if (this.#failures + 1 >= this.servers.configured.length) this.servers.probe();
  }
}

/** Returns a text for operators as one line of UTF-8, no longer than the servers keep. */
export function clean(text: string): string {
  const line = text.slice(0, 400).replace(/\p{C}/gu, ' ');
  const cut = Buffer.from(line).toString('utf8', 0, 400);
  return cut.replace(/\ufffd$/, '').trim();
}
