// The Worker: checks its settings, and drives session and keeper.

import { hostname } from 'node:os';
import { now } from './clock.js';
import { GRACE_MS, Keeper } from './keeper.js';
import { Secret, Servers } from './servers.js';
import { Session, clean } from './session.js';
import type { Logger, Options, Own } from './types.js';

// Times in milliseconds (docs/internals/rules.md#o8).
const LOOK_EVERY = 100; // timers stand still while the machine sleeps
const TELL_TIMEOUT = 1000; // for the servers to choose the next owners, before own must yield
const RELEASE_TIMEOUT = 2000; // to reach a leader after own has yielded
const LINGER = 500; // after a stop, so that requests on their way get a refusal

const OPTION_TYPES: Record<keyof Options, string[]> = {
  servers: ['string', 'object'],
  token: ['string'],
  ca: ['string'],
  address: ['string'],
  name: ['string'],
  zone: ['string'],
  labels: ['object'],
  weight: ['number'],
  chainsMax: ['number'],
  notReady: ['string'],
  logger: ['object'],
};

/** One process of a pool. It calls own for each chain that it gets. */
export class Worker {
  readonly #secret: Secret;
  readonly #log: Logger;
  readonly #servers: Servers;
  readonly #keeper: Keeper;
  readonly #session: Session;
  readonly #serves: boolean; // callers send it requests
  #wake = (): void => {};
  #ran = false;
  #stopAt?: number; // when stop was called
  #actedAt?: number; // when own last ran, once it was asked to yield

  /** Checks the settings, and throws a TypeError that names a wrong one. It starts nothing. */
  constructor(pool: string, own: Own, options: Options = {}) {
    check(pool, own, options);
    const env = process.env;
    const servers = options.servers ?? (env.HOLDFAST_ADDR || '127.0.0.1:7401');
    const addresses = typeof servers === 'string' ? servers.split(',') : servers;
    const ca = options.ca ?? env.HOLDFAST_CACERT ?? '';
    const logger = options.logger ?? { info: () => {}, warn: console.warn };
    const line = (text: string): string => `pool ${pool}: ${this.#secret.hide(text)}`;
    const wake = (): void => this.#wake();
    this.#secret = new Secret(options.token ?? env.HOLDFAST_TOKEN ?? '');
    // Lines are written after the step, so that no logger can interrupt one.
    this.#log = {
      info: (text) => queueMicrotask(() => logger.info(line(text))),
      warn: (text) => queueMicrotask(() => logger.warn(line(text))),
    };
    this.#servers = new Servers(addresses, pool, this.#secret, ca, this.#log);
    this.#keeper = new Keeper(own, this.#log, wake);
    this.#session = new Session(this.#servers, this.#keeper, this.#secret, this.#log, wake);
    const { name, address, zone, labels, weight = 1, chainsMax, notReady } = options;
    this.#serves = Boolean(address);
    this.#session.identity = { name: name || hostname(), address, zone, labels: { ...labels } };
    if (weight !== 1) this.#session.size.weight = weight;
    if (chainsMax) this.#session.size.chains_max = chainsMax;
    if (notReady) this.setNotReady(notReady);
    if (ca && !this.#servers.usesTLS) {
      this.#log.warn('ca (HOLDFAST_CACERT) is not used: all servers have http://');
    }
  }

  /**
   * Joins the pool, and calls own for each chain, until stop has handed over. It rejects with a
   * JoinError if the servers refuse the first request for good. It also does if later they refuse
   * the token, or it trusts none of them, for 10 s and beyond its lease. But it goes on while it
   * runs chains of a pool that continues on silence. After other failures it logs, and keeps
   * trying. A worker runs only once.
   */
  async run(): Promise<void> {
    if (this.#ran) throw new Error('the worker has run before: create another one');
    this.#ran = true;
    try {
      for (;;) {
        this.#keeper.stopping = this.#stopAt !== undefined;
        this.#session.step();
        this.#keeper.tick();
        if (this.#stopAt !== undefined && this.#hasStopped(this.#stopAt)) break;
        const due = this.#session.step(); // the keeper may have given something back
        await this.#pause(Math.min(due, this.#keeper.end || Infinity));
      }
    } finally {
      this.#keeper.forgetSession();
      this.#servers.close();
    }
    await this.#linger();
  }

  /** Begins to hand all chains over, after which run returns. */
  stop(): void {
    this.#stopAt ??= now();
    this.#wake();
  }

  /** Returns the fencing token with which the worker owns a chain now. Ask for each request. */
  owned(chain: string): number | undefined {
    return this.#keeper.owned(chain)?.token;
  }

  /** Reports what a chain costs, in any unit. A chain that is not owned is ignored. */
  reportLoad(chain: string, load: number): void {
    if (typeof load !== 'number' || !(load >= 0 && load <= 1e12)) {
      throw new TypeError(`load: ${load} is not a number from 0 to 10^12`);
    }
    const pair = this.#keeper.owned(chain);
    if (pair) pair.load = load;
  }

  /** Takes no further chains, and keeps the others. Each new reason is a write to the log. */
  setNotReady(why: string): void {
    this.#session.notReady = clean(this.#secret.hide(why)) || 'it gives no reason';
    this.#wake();
  }

  /** Takes chains again. */
  setReady(): void {
    this.#session.notReady &&= '';
    this.#wake();
  }

  /** Waits until then, or for news. */
  #pause(until: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, Math.min(Math.max(until - now(), 1), LOOK_EVERY));
      this.#wake = () => {
        this.#wake = () => {};
        clearTimeout(timer);
        setImmediate(resolve); // so that one request has all that happens in this turn
      };
    });
  }

  /** Takes the next step of a stop, and reports whether nothing more can be given back. */
  #hasStopped(since: number): boolean {
    const session = this.#session;
    if (this.#actedAt === undefined && (session.toldStop || now() >= since + TELL_TIMEOUT)) {
      this.#keeper.askAll(session.stopTimeout);
      this.#actedAt = now();
    }
    if (session.left() || this.#actedAt === undefined) return session.left();
    if (this.#keeper.live().length) this.#actedAt = now();
    if (now() < Math.max(this.#actedAt, session.releasedAt) + RELEASE_TIMEOUT) return false;
    if (session.joined) this.#log.warn('no server answers: the chains are free after the lease');
    return true;
  }

  /** Waits, after the end, for calls of own and for late requests. */
  async #linger(): Promise<void> {
    const calls = this.#keeper.calls;
    const ended = now();
    const least = this.#serves && this.#session.joined ? LINGER : 0;
    while (now() < ended + (calls.size ? GRACE_MS : least)) await this.#pause(Infinity);
    if (calls.size) this.#log.warn(`own ignores its cancellation: ${[...calls.keys()].join(', ')}`);
  }
}

/** Names the first setting that is wrong. The servers check name, zone and labels. */
function check(pool: string, own: Own, options: Options): void {
  if (typeof pool !== 'string' || !/^[A-Za-z0-9][\w.-]{0,39}$/.test(pool)) {
    throw new TypeError(`pool: ${JSON.stringify(pool)} is not 1 to 40 of A-Z a-z 0-9 . _ -`);
  }
  if (typeof own !== 'function') throw new TypeError('own: it must be a function');
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(OPTION_TYPES, name)) {
      throw new TypeError(`${name}: unknown option; use ${Object.keys(OPTION_TYPES).join(', ')}`);
    }
    const types = OPTION_TYPES[name as keyof Options];
    if (value !== undefined && (value === null || !types.includes(typeof value))) {
      throw new TypeError(`${name}: it must be of the type ${types.join(' or ')}`);
    }
  }
  const { address, weight = 1, chainsMax = 0, labels = {}, logger } = options;
  if (Object.values(labels).some((value) => typeof value !== 'string')) {
    throw new TypeError('labels: each value must be a string');
  }
  if (logger && (typeof logger.info !== 'function' || typeof logger.warn !== 'function')) {
    throw new TypeError('logger: it must have the functions info and warn');
  }
  if (address && !/^\S+:\d+$/.test(address)) {
    throw new TypeError(`address: ${JSON.stringify(address)} is not of the form host:port`);
  }
  if (!(weight >= 1e-6 && weight <= 1e6)) {
    throw new TypeError(`weight: ${weight} is not a number from 0.000001 to 1000000`);
  }
  if (!Number.isInteger(chainsMax) || chainsMax < 0 || chainsMax >= 2 ** 31) {
    throw new TypeError(`chainsMax: ${chainsMax} is not a count; 0 means the pool's limit`);
  }
}
