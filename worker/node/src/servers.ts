// Chooses the server to ask, and speaks HTTP. It follows no redirect, and its own agents know no
// proxy of the environment.

import * as http from 'node:http';
import * as https from 'node:https';
import { Choice, Dialer, MismatchError } from './dialer.js';
import type { Grant } from './keeper.js';
import type { Logger } from './types.js';

const PROBE_TIMEOUT_MS = 1000;
const ANSWER_TIMEOUT_MS = 15_000; // beyond the wait, also of a request that was abandoned
const SPARE_TIMEOUT_MS = 10_000; // after which an unused connection is closed
const ANSWER_BYTES_MAX = 256 << 20;
const FALLBACKS_MAX = 8;

/** The part of a request that an answer must fit. */
export interface Question {
  session?: number;
  revision?: number;
  wait_ms?: number;
}

/** The answer to a sync. */
export interface Answer {
  session: number;
  revision: number;
  valid_ms: number;
  on_silence: string;
  owned?: Grant[] | null;
  servers?: string[] | null;
  offers?: string[] | null;
  handover_ms?: number;
  pool_handover?: boolean;
}

/** The outcome of a request: an answer, or an error. */
export interface Reply {
  status: number; // 0 = there was no response
  answer?: Answer;
  error?: string;
  code?: string; // of a problem; an answer without one may be a gateway's
  retryAfterMs?: number;
  tlsMismatch?: boolean;
  requiresTLS?: boolean;
}

/** An access token. It has no printable form. */
export class Secret {
  readonly #token: string;

  constructor(token: string) {
    // A file may begin with a byte order mark, which the environment may fail to decode.
    this.#token = token.replace(/^\ufffd{2}/, '').trim();
    if (/[^ -~]/.test(this.#token)) {
      const why = 'it has several lines, or a character that is not printable ASCII';
      throw new TypeError(`token (HOLDFAST_TOKEN): ${why}`);
    }
  }

  /** Adds the token to a request. It is not among the options, which NODE_DEBUG prints. */
  present(request: http.ClientRequest): void {
    if (this.#token) request.setHeader('Authorization', `Bearer ${this.#token}`);
  }

  /** Returns a text without the token. Something between here and a server may echo it. */
  hide(text: string): string {
    return this.#token ? text.replaceAll(this.#token, '[token]') : text;
  }
}

/** The configured servers, and the fallbacks that answers name. */
export class Servers {
  readonly configured: string[];
  readonly usesTLS: boolean;
  present: string;
  readonly #choice = new Choice();
  readonly #plainAgent: http.Agent;
  readonly #tlsAgent: Dialer;
  readonly #strict: string[]; // the servers that were given with https://
  readonly #usable = new Set<string>(); // fallbacks that have passed a probe
  readonly #probing = new Set<string>();
  #at = 0; // in the configured servers, followed by the fallbacks
  #named = '';
  #fallbacks: string[] = [];

  constructor(
    addresses: readonly string[],
    private readonly pool: string,
    private readonly secret: Secret,
    ca: string,
    log: Logger,
  ) {
    if (!addresses.length) throw new TypeError('servers: name at least one');
    const urls = addresses.map((address) => parseURL(address) ?? refuse(address));
    const { lookup } = this.#choice;
    const options = { keepAlive: true, maxFreeSockets: 1, timeout: SPARE_TIMEOUT_MS, lookup };
    this.#plainAgent = new http.Agent(options);
    this.#tlsAgent = new Dialer(options, ca, log);
    this.#strict = urls.filter(hasTLS);
    if (this.#strict.length) this.#tlsAgent.load();
    const triesTLS = (i: number): boolean => Boolean(ca) && !addresses[i].includes('://');
    // In random order, so the workers of a failed server spread evenly, too.
    this.configured = shuffled(urls.map((url, i) => (triesTLS(i) ? this.#tryTLS(url) : url)));
    this.usesTLS = this.configured.some(hasTLS);
    this.present = this.configured[0];
  }

  /** Replaces the fallbacks. With https://, the token goes to none that lacks it. */
  learn(named: string[]): void {
    if (named.join() === this.#named) return;
    this.#named = named.join();
    const urls = named.flatMap((address) => parseURL(address) ?? []);
    let safe = urls.filter((url) => hasTLS(url) || !this.#strict.length);
    // A server may have got TLS since it was named.
    if (this.usesTLS) safe = safe.map((url) => (hasTLS(url) ? url : this.#tryTLS(url)));
    const others = safe.filter((url) => !this.configured.includes(url));
    this.#fallbacks = shuffled(others).slice(0, FALLBACKS_MAX);
  }

  /** Finds out in the background which fallbacks can be reached. A probe has no secret. */
  probe(): void {
    for (const url of this.#fallbacks) {
      if (this.#usable.has(url) || this.#probing.has(url)) continue;
      this.#probing.add(url);
      void this.#exchange(`${url}/livez`, PROBE_TIMEOUT_MS).then((response) => {
        this.#probing.delete(url);
        if (response.status === 200) this.#usable.add(url);
      });
    }
  }

  /** Makes the next usable server the present one. */
  advance(): void {
    this.#usable.delete(this.present);
    const urls = [...this.configured, ...this.#fallbacks];
    do {
      this.#at = (this.#at + 1) % urls.length;
      this.present = urls[this.#at];
    } while (this.#at >= this.configured.length && !this.#usable.has(this.present));
  }

  /** Leaves the node of the last request: a name or a TCP balancer may stand for several. */
  avoid(): void {
    this.#choice.avoid(new URL(this.present).hostname);
    if (this.configured.length > 1) return;
    const agent = hasTLS(this.present) ? this.#tlsAgent : this.#plainAgent;
    for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
  }

  /** Sends one request to the present server. It never rejects. */
  async post(body: Question): Promise<Reply> {
    const url = `${this.present}/v1/pools/${this.pool}/sync`;
    const timeoutMs = ANSWER_TIMEOUT_MS + (body.wait_ms ?? 0);
    const { text, ...reply } = await this.#exchange(url, timeoutMs, JSON.stringify(body));
    if (text === undefined) return reply;
    const parsed = parseJSON(text);
    if (reply.status === 200) {
      if (fits(body, parsed)) return { ...reply, answer: parsed };
      return { ...reply, error: 'the answer is not that of a Holdfast server to this request' };
    }
    if (isObject(parsed) && typeof parsed.code === 'string' && typeof parsed.detail === 'string') {
      return { ...reply, code: parsed.code, error: `${parsed.code}: ${parsed.detail}` };
    }
    if (text.includes('HTTP request to an HTTPS server')) {
      const error = 'the server requires TLS: use an address with https://';
      return { ...reply, error, requiresTLS: true };
    }
    return { ...reply, error: `the answer has the status ${reply.status}` };
  }

  /** Closes all connections. */
  close(): void {
    this.#plainAgent.destroy();
    this.#tlsAgent.destroy();
  }

  /** Returns an https URL for an http one, with the same port. TLS is optional there. */
  #tryTLS(plain: string): string {
    const { hostname, port, pathname } = new URL(plain);
    const server = `${hostname}:${port || 80}`;
    const url = new URL(`https://${server}${pathname}`);
    const strict = this.#strict.some((other) => new URL(other).origin === url.origin);
    if (!strict) this.#tlsAgent.optional.add(server);
    return url.href.replace(/\/+$/, '');
  }

  #exchange(url: string, timeoutMs: number, body?: string): Promise<Reply & { text?: string }> {
    return new Promise((resolve) => {
      const method = body ? 'POST' : 'GET';
      const request = hasTLS(url)
        ? https.request(url, { method, agent: this.#tlsAgent })
        : http.request(url, { method, agent: this.#plainAgent });
      const timer = setTimeout(() => request.destroy(new Error('no answer in time')), timeoutMs);
      const fail = (error: NodeJS.ErrnoException): void => {
        const why = error.message.trim() || String(error.code);
        resolve({ status: 0, error: why, tlsMismatch: error instanceof MismatchError });
      };
      timer.unref();
      request.on('close', () => clearTimeout(timer));
      request.on('error', fail);
      request.on('response', (response) => {
        const chunks: Buffer[] = [];
        let size = 0;
        // The late answer of a node that was left must not bring its connection back.
        const avoided = Number(response.statusCode) >= 500 && this.configured.length === 1;
        if (avoided) request.shouldKeepAlive = false;
        response.on('error', fail);
        response.on('data', (chunk: Buffer) => {
          chunks.push(chunk);
          size += chunk.length;
          if (size > ANSWER_BYTES_MAX) request.destroy(new Error('the answer does not end'));
        });
        response.on('end', () => {
          const seconds = Number(response.headers['retry-after']) || 0;
          const retryAfterMs = Math.min(Math.max(seconds, 0), 60) * 1000;
          const text = Buffer.concat(chunks).toString();
          resolve({ status: response.statusCode ?? 0, retryAfterMs, text });
        });
      });
      if (body) {
        request.setHeader('Content-Type', 'application/json');
        this.secret.present(request);
      }
      request.end(body);
    });
  }
}

/** Returns the URL of a server, if the address is valid. One without a scheme gets http://. */
function parseURL(address: string): string | undefined {
  const text = address.includes('://') ? address.trim() : `http://${address.trim()}`;
  if (!/^https?:\/\/[^/]/i.test(text) || /[@?#\s]/.test(text) || !URL.canParse(text)) return;
  return new URL(text).href.replace(/\/+$/, '');
}

function refuse(address: string): never {
  const shown = /[@?#]/.test(address) ? 'an address' : JSON.stringify(address); // it may be secret
  throw new TypeError(`servers: ${shown} is not of the form http://host:port or https://host:port`);
}

function hasTLS(url: string): boolean {
  return url.startsWith('https:');
}

function shuffled(list: string[]): string[] {
  const rest = [...list];
  return list.flatMap(() => rest.splice(Math.floor(Math.random() * rest.length), 1));
}

function parseJSON(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}

/** Reports whether an answer is well-formed, and belongs to the request. */
function fits(body: Question, value: unknown): value is Answer {
  if (!isObject(value)) return false;
  const every = (list: unknown, check: (item: unknown) => boolean): boolean =>
    Array.isArray(list) && list.every(check);
  const isText = (item: unknown): boolean => typeof item === 'string';
  const isGrant = (item: unknown): boolean =>
    isObject(item) && isText(item.chain) && Number.isSafeInteger(item.token);
  const numbers = [value.session, value.revision, value.valid_ms, value.handover_ms ?? 0];
  const wellFormed =
    every(numbers, Number.isSafeInteger) &&
    every(value.servers ?? [], isText) &&
    every(value.offers ?? [], isText) &&
    every(value.owned ?? [], isGrant);
  if (!wellFormed || !value.session) return false;
  if (body.session === undefined) return true;
  const ahead = Number(value.revision) - (body.revision ?? 0);
  return value.session === body.session && (ahead === 0 || (ahead > 0 && Boolean(value.owned)));
}
