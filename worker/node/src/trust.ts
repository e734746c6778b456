// Reads the certificates of the authorities that a worker trusts, and tells refusals from outages.

import { X509Certificate } from 'node:crypto';
import { readFileSync, readdirSync, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { now } from './clock.js';

/**
 * Returns the certificates of the file ca. Without one, it reads SSL_CERT_FILE and SSL_CERT_DIR, as
 * Go and Python do. undefined stands for the defaults of Node.js. With again, it also
 * throws if a file is half written, or is a pipe, which can be read only once.
 */
export function authorities(ca: string, again: boolean): string[] | undefined {
  const readFile = again ? readAgain : read;
  if (ca) return required('ca (HOLDFAST_CACERT)', ca, readFile);
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: dirs, NODE_EXTRA_CA_CERTS: extra } = process.env;
  if (!file && !dirs) return undefined;
  return [
    ...(file ? required('SSL_CERT_FILE', file, readFile) : rootCertificates),
    ...(dirs ? required('SSL_CERT_DIR', dirs, readDirectories) : []),
    ...(extra ? required('NODE_EXTRA_CA_CERTS', extra, readFile) : []),
  ];
}

function required(setting: string, path: string, reader: (path: string) => string[]): string[] {
  let why = 'it has no certificate in PEM format';
  try {
    const found = reader(path);
    if (found.length) return found;
  } catch (error) {
    why = (error as Error).message;
  }
  throw new TypeError(`${setting}: cannot use ${path}: ${why}`);
}

function read(path: string): string[] {
  return parse(readText(path));
}

function readAgain(path: string): string[] {
  if (!statSync(path).isFile()) throw new Error('it is not a regular file');
  const text = readText(path);
  if (text.lastIndexOf('-----BEGIN CERT') > text.lastIndexOf('-----END CERTIFICATE-----')) {
    throw new Error('its last certificate is incomplete');
  }
  return parse(text);
}

function readText(path: string): string {
  return readFileSync(path, 'latin1').replaceAll('\0', ''); // what UTF-16 adds to ASCII
}

/** Returns the certificates of a file, however an editor saved it. */
function parse(text: string): string[] {
  const blocks = text.matchAll(/-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----/g);
  const encoded = [...blocks].map((block) => Buffer.from(block[1], 'base64'));
  return encoded.map((der) => new X509Certificate(der).toString());
}

function readDirectories(list: string): string[] {
  const stat = (path: string) => statSync(path, { throwIfNoEntry: false });
  return list
    .split(delimiter)
    .filter((dir) => stat(dir)?.isDirectory())
    .flatMap((dir) => readdirSync(dir).map((name) => join(dir, name)))
    .filter((path) => stat(path)?.isFile())
    .flatMap(read);
}

/**
 * Follows what the configured servers say to the credentials, as internal/sys/trust does. The worker
 * counts as refused if all have been tried since the last one accepted it, and at least half of them
 * refuse. The others may be down.
 */
export class Refusals {
  since = Infinity; // when it began to count as refused
  why = '';
  readonly #servers: Set<string>;
  readonly #last = new Map<string, boolean>(); // whether it has refused, as opposed to being silent

  constructor(servers: string[]) {
    this.#servers = new Set(servers);
  }

  /** Records an answer that is no refusal, from any server. */
  accepted(): void {
    this.#last.clear();
    this.since = Infinity;
  }

  /** Records why a server has refused the worker or, with '', that it has not answered. */
  failed(server: string, why: string): void {
    // A fallback is not asked regularly, so its refusal would stay on record.
    if (!this.#servers.has(server)) return;
    this.#last.set(server, Boolean(why));
    this.why = why || this.why;
    const refusing = [...this.#last.values()].filter(Boolean).length;
    const refused = this.#last.size === this.#servers.size && 2 * refusing >= this.#servers.size;
    this.since = refused ? Math.min(this.since, now()) : Infinity;
  }
}
