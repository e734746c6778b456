// Reads the certificates of the authorities that a worker trusts.

import { X509Certificate } from 'node:crypto';
import { readFileSync, readdirSync, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { rootCertificates } from 'node:tls';

/**
 * Returns the certificates of the file ca. Without one, it reads SSL_CERT_FILE and SSL_CERT_DIR, as
 * Go and Python do. undefined stands for the defaults of Node.js.
 */
export function authorities(ca: string): string[] | undefined {
  if (ca) return required('ca (HOLDFAST_CACERT)', ca, read);
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: dirs, NODE_EXTRA_CA_CERTS: extra } = process.env;
  if (!file && !dirs) return undefined;
  return [
    ...(file ? required('SSL_CERT_FILE', file, read) : rootCertificates),
    ...(dirs ? required('SSL_CERT_DIR', dirs, readDirectories) : []),
    ...(extra ? required('NODE_EXTRA_CA_CERTS', extra, read) : []),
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

/** Returns the certificates of a file, however an editor saved it. */
function read(path: string): string[] {
  const text = readFileSync(path, 'latin1').replaceAll('\0', ''); // what UTF-16 adds to ASCII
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
