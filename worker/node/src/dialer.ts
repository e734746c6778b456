// Opens the connections for https URLs, with the authorities that a file has now.

import dns from 'node:dns';
import { once } from 'node:events';
import * as https from 'node:https';
import * as net from 'node:net';
import { Duplex } from 'node:stream';
import * as tls from 'node:tls';
import { authorities } from './trust.js';
import type { Logger } from './types.js';

const CONNECT_TIMEOUT_MS = 15_000; // the session turns away long before

/** A server's certificate was rejected, or the server does not use TLS. */
export class MismatchError extends Error {}

/** Orders the addresses of names, so that those of failed nodes come last. */
export class Choice {
  readonly #first = new Map<string, string>(); // of each name's last lookup
  readonly #failed = new Map<string, number>(); // when each address last failed

  readonly lookup: net.LookupFunction = (host, options, done) => {
    dns.lookup(host, { ...options, all: true }, (error, found) => {
      if (error) return done(error, []);
      found.sort((a, b) => (this.#failed.get(a.address) ?? 0) - (this.#failed.get(b.address) ?? 0));
      this.#first.set(host, found[0].address);
      done(null, options.all ? found : found[0].address, found[0].family);
    });
  };

  /** Makes later connections prefer the other addresses of a name. */
  avoid(host: string): void {
    const address = this.#first.get(host);
    if (address) this.#failed.set(address, performance.now());
  }
}

/** An agent that reads the file of the CA again for each connection. */
export class Dialer extends https.Agent {
  /** The host:port of servers that may turn out to have no TLS. */
  readonly optional = new Set<string>();
  readonly #warned = new Set<string>(); // servers without TLS, until a handshake succeeds there
  readonly #opening = new Set<AbortController>();
  #trusted?: string[];
  #loaded = false;
  #trouble = ''; // with the file, as last logged

  constructor(
    options: https.AgentOptions,
    private readonly ca: string,
    private readonly log: Logger,
  ) {
    super(options);
    if (ca) this.#trusted = []; // nobody, until the file is read
  }

  /** Reads the file. If it is of no use, it throws a TypeError and keeps the last authorities. */
  load(): void {
    this.#trusted = authorities(this.ca, this.#loaded);
    this.#loaded = true;
  }

  /** Is called by the agent for each new connection. */
  createConnection(
    options: https.RequestOptions,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const opening = new AbortController();
    const timer = setTimeout(() => opening.abort(), CONNECT_TIMEOUT_MS);
    this.#opening.add(opening);
    void this.#open(String(options.host), Number(options.port), opening.signal)
      .then(
        (socket) => done?.(null, socket),
        (error: Error) => done?.(error, undefined as never),
      )
      .finally(() => {
        clearTimeout(timer);
        this.#opening.delete(opening);
      });
  }

  /** Closes all connections, also those that are being opened. */
  destroy(): void {
    for (const opening of this.#opening) opening.abort();
    super.destroy();
  }

  async #open(host: string, port: number, signal: AbortSignal): Promise<net.Socket> {
    const server = `${net.isIPv6(host) ? `[${host}]` : host}:${port}`;
    const to = { host, port, lookup: this.options.lookup };
    const socket = await connect(to, signal);
    const secured = tls.connect({
      ...naming(host),
      socket,
      ca: this.#authorities(),
      rejectUnauthorized: true, // whatever the environment says
    });
    try {
      await once(secured, 'secureConnect', { signal });
      this.#warned.delete(server);
      return secured;
    } catch (thrown) {
      secured.destroy();
      const { code, message } = thrown as NodeJS.ErrnoException;
      if (secured.authorizationError) {
        throw new MismatchError(`${message}; name the cluster's CA with ca or HOLDFAST_CACERT`);
      }
      const garbled = code === 'EPROTO' || code?.startsWith('ERR_SSL_');
      if (!garbled || !(await answersInHTTP(await connect(to, signal), host, signal))) throw thrown;
    }
    if (!this.optional.has(server)) {
      throw new MismatchError('the server does not use TLS: write its address as http://');
    }
    if (!this.#warned.has(server)) {
      this.#warned.add(server);
      this.log.warn(
        `${server} has no TLS although a CA is set, so requests and their token travel in clear: ` +
          'write https:// to forbid that, or http:// to allow it',
      );
    }
    return connect(to, signal);
  }

  #authorities(): string[] | undefined {
    try {
      this.load();
      this.#trouble = '';
    } catch (thrown) {
      const { message } = thrown as Error;
      if (message !== this.#trouble) this.log.warn(`${message}; keeping what it had before`);
      this.#trouble = message;
    }
    return this.#trusted;
  }
}

/** Returns the options that name a server in a handshake. An IP address must not be sent. */
function naming(host: string): tls.ConnectionOptions {
  return net.isIP(host) ? { host } : { host, servername: host };
}

async function connect(to: net.TcpNetConnectOpts, signal: AbortSignal): Promise<net.Socket> {
  const socket = net.connect({ ...to, noDelay: true });
  socket.on('error', () => {}); // whoever uses it next learns of it
  try {
    await once(socket, 'connect', { signal });
    return socket;
  } catch (thrown) {
    socket.destroy();
    throw thrown;
  }
}

/** Reports whether a server answers a TLS hello in HTTP. OpenSSL's errors do not tell. */
async function answersInHTTP(
  socket: net.Socket,
  host: string,
  signal: AbortSignal,
): Promise<boolean> {
  const outlet = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _, written) => socket.write(chunk, () => written()),
  });
  const hello = tls.connect({ ...naming(host), socket: outlet });
  const abort = (): void => void socket.destroy();
  hello.on('error', abort);
  signal.addEventListener('abort', abort);
  try {
    let answer = '';
    for await (const chunk of socket) {
      answer += (chunk as Buffer).toString('latin1');
      if (answer.length >= 'HTTP/'.length) break;
    }
    return answer.startsWith('HTTP/');
  } finally {
    hello.destroy();
    socket.destroy();
  }
}
