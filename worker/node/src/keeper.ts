// Decides when calls of own begin and end. It follows internal/keeper, and knows no HTTP.

import { setMaxListeners } from 'node:events';
import { now } from './clock.js';
import { IDLE, type Logger, type Own, type Ownership } from './types.js';

/** How long a chain waits for a call of own whose signal is aborted. */
export const GRACE_MS = 1000;

const TIMER_MAX_MS = 2 ** 31 - 1; // a longer timer would fire at once

/** An entry of owned. */
export interface Grant {
  chain: string;
  token: number;
  key?: string | null;
  yield: boolean;
}

/** An entry of released. */
export interface Release {
  chain: string;
  token: number;
  idle?: boolean;
  reason?: 'failed' | 'lease';
  error?: string;
}

/** A chain and a token, and how far their call of own has come. */
class Pair {
  readonly cancel = new AbortController();
  readonly yielding = new AbortController();
  live = false; // own runs, and its signal is not aborted
  asked = false; // to yield
  lapsed = false; // it ended with the lease, before it was asked
  released = false;
  load?: number;
  loadSent = -1; // what the leader knows; -1 = nothing

  constructor(
    readonly chain: string,
    readonly token: number,
    readonly key: string | null,
  ) {
    setMaxListeners(0, this.cancel.signal, this.yielding.signal); // each request may listen
  }
}

/** Runs own for what a process owns. */
export class Keeper {
  readonly calls = new Map<string, Pair>(); // for which own has not returned
  readonly released = new Set<Release>(); // until the servers know
  lease = 0; // until when calls may begin
  end = 0; // until when they may go on; 0 = none goes on
  stopping = false;
  readonly #listed = new Map<string, Pair>(); // by the servers, also if they were given back
  readonly #waiting = new Set<Pair>(); // for their start
  readonly #deadlines = new Map<Pair, number>(); // of a start, a yield, or a return
  // Tokens come from one counter. One that is not above this may have been used before.
  #forgotten = 0;

  constructor(
    private readonly own: Own,
    private readonly log: Logger,
    private readonly wake: () => void,
  ) {}

  /** Returns the ownership of a chain. It reads the clock, because tick may be late. */
  owned(chain: string): Pair | undefined {
    const pair = this.calls.get(chain);
    return pair?.live && now() < this.end ? pair : undefined;
  }

  /** Returns the calls of own that run and are not cancelled. */
  live(): Pair[] {
    return [...this.calls.values()].filter((pair) => pair.live);
  }

  /** Does what an answer asks for. With outlast, calls go on after the lease. */
  apply(lease: number, outlast: boolean, owned?: Grant[] | null): void {
    this.#checkLease(); // a late renewal must not revive what owned has denied
    this.lease = Math.max(this.lease, lease);
    this.end = outlast ? Infinity : this.lease;
    if (!owned) return;
    const forgotten = this.#forgotten;
    const tokens = new Map(owned.map((grant) => [grant.chain, grant.token]));
    for (const pair of this.#listed.values()) {
      if (tokens.get(pair.chain) !== pair.token) this.#forget(pair);
    }
    for (const grant of owned) {
      const pair = this.#listed.get(grant.chain) ?? this.#list(grant);
      const unwanted = grant.yield || this.stopping || pair.token <= forgotten;
      if (pair.live && grant.yield) this.#ask(pair);
      else if (this.#waiting.has(pair) && unwanted) this.#release(pair);
    }
  }

  /** Starts what can start, and acts on all times that have passed. */
  tick(): void {
    this.#checkLease();
    for (const pair of this.#waiting) {
      // The clock is read for each, because the call before may have blocked the event loop.
      if (now() >= this.lease) this.#release(pair, { reason: 'lease' });
      else if (!this.calls.has(pair.chain)) void this.#call(pair);
    }
    const moment = now();
    for (const [pair, deadline] of [...this.#deadlines]) {
      if (moment < deadline) continue;
      if (pair.live) {
        this.log.warn(`gave up ${pair.chain}: own did not yield in time`);
        this.#giveUp(pair);
      } else if (this.#waiting.has(pair)) {
        const error = 'the service has not stopped its earlier work for the chain';
        this.log.warn(`gave back ${pair.chain}: ${error}`);
        this.#release(pair, { reason: 'failed', error });
      } else {
        this.#release(pair, pair.lapsed ? { reason: 'lease' } : {});
      }
    }
  }

  /** Asks all calls to yield, and cancels them after the timeout. */
  askAll(timeoutMs: number): void {
    for (const pair of this.#waiting) this.#release(pair);
    for (const pair of this.live()) {
      this.#ask(pair);
      this.#deadlines.set(pair, now() + timeoutMs);
    }
  }

  /** Ends all ownerships. Nobody is left to whom they could be given back. */
  forgetSession(): void {
    this.lease = 0;
    this.end = 0;
    for (const pair of this.calls.values()) pair.released = true;
    for (const pair of this.#listed.values()) this.#forget(pair);
    this.released.clear();
    this.#forgotten = 0;
  }

  #list(grant: Grant): Pair {
    const pair = new Pair(grant.chain, grant.token, grant.key ?? null);
    this.#listed.set(pair.chain, pair);
    this.#waiting.add(pair);
    this.#deadlines.set(pair, now() + GRACE_MS); // for an earlier call
    return pair;
  }

  /** Calls own, and gives the chain back when that has ended. */
  async #call(pair: Pair): Promise<void> {
    this.#waiting.delete(pair);
    this.#deadlines.delete(pair);
    this.calls.set(pair.chain, pair);
    pair.live = true;
    let idle = false;
    let error = 'the service gave the chain back unasked, with no error';
    try {
      idle = (await this.own.call(undefined, this.#ownership(pair))) === IDLE;
    } catch (thrown) {
      error = describe(thrown);
      const aborted = pair.yielding.signal.aborted && error.startsWith('AbortError');
      const trace = thrown instanceof Error ? thrown.stack : undefined;
      if (!aborted) this.log.warn(`own has failed at ${pair.chain}: ${trace ?? error}`);
    }
    const unasked = pair.live && !pair.asked;
    this.#cancel(pair);
    this.calls.delete(pair.chain);
    const lapsed = pair.lapsed || (unasked && now() >= this.end);
    if (idle) this.#release(pair, { idle });
    else if (lapsed) this.#release(pair, { reason: 'lease' });
    else if (unasked) this.#release(pair, { reason: 'failed', error });
    else this.#release(pair);
    this.wake();
  }

  #ownership(pair: Pair): Ownership {
    const yielding = pair.yielding.signal;
    const owned = (): boolean => this.owned(pair.chain) === pair;
    const over = (): boolean => {
      this.#checkLease(); // tick is late after a blocked event loop
      return yielding.aborted || !owned();
    };
    const wait = async (timeoutMs = Infinity): Promise<boolean> => {
      if (!over()) await abortOf(yielding, timeoutMs);
      return over();
    };
    const { chain, token, key } = pair;
    return { chain, token, key, signal: pair.cancel.signal, yielding, owned, wait };
  }

  #checkLease(): void {
    if (!this.end || now() < this.end) return;
    this.end = 0;
    const live = this.live();
    for (const pair of live) {
      pair.lapsed = !pair.asked;
      this.#giveUp(pair);
    }
    if (live.length) this.log.warn('gave up all chains: the lease has ended without a renewal');
  }

  /** Ends what is no longer listed. It is given back only once own has returned. */
  #forget(pair: Pair): void {
    this.#listed.delete(pair.chain);
    this.#forgotten = Math.max(this.#forgotten, pair.token);
    if (pair.live) this.#cancel(pair);
    else if (this.#waiting.has(pair)) this.#release(pair);
  }

  #ask(pair: Pair): void {
    pair.asked = true;
    pair.yielding.abort();
  }

  #cancel(pair: Pair): void {
    pair.live = false;
    this.#deadlines.delete(pair);
    pair.cancel.abort();
    pair.yielding.abort();
  }

  /** Cancels a call, and gives its chain back soon, whether it returns or not. */
  #giveUp(pair: Pair): void {
    this.#cancel(pair);
    this.#deadlines.set(pair, now() + GRACE_MS);
  }

  #release(pair: Pair, details: Partial<Release> = {}): void {
    this.#waiting.delete(pair);
    this.#deadlines.delete(pair);
    if (pair.released) return;
    pair.released = true;
    this.released.add({ chain: pair.chain, token: pair.token, ...details });
  }
}

/** Waits until a signal is aborted, or the time has passed. */
function abortOf(signal: AbortSignal, timeoutMs: number): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', done);
      resolve();
    };
    const timer = timeoutMs <= TIMER_MAX_MS ? setTimeout(done, timeoutMs) : undefined;
    signal.addEventListener('abort', done);
  });
}

/** Returns a text for whatever was thrown. */
function describe(thrown: unknown): string {
  try {
    return String(thrown);
  } catch {
    return 'a value without a text was thrown';
  }
}
