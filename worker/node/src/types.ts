// What users of the package see, apart from the Worker.

/** The right to act alone for a chain. */
export interface Ownership {
  readonly chain: string;
  /** The fencing token. It is larger than that of every earlier owner. */
  readonly token: number;
  /** The key for which the chain was created on demand. */
  readonly key: string | null;
  /** Aborted when own must stop at once, because there may be another owner. */
  readonly signal: AbortSignal;
  /** Aborted when own should return: the chain is handed over, or signal is aborted. */
  readonly yielding: AbortSignal;
  /** Reports whether this ownership holds now. It reads the clock, so it is never late. */
  owned(): boolean;
  /** Waits until own should return, and reports whether it should: false after the timeout. */
  wait(timeoutMs?: number): Promise<boolean>;
}

/**
 * Runs while the process may act alone for a chain. It returns when wait says so, or returns IDLE.
 * If it ends otherwise, it has failed.
 */
export type Own = (ownership: Ownership) => Promise<unknown>;

/** What own returns when nobody uses its chain. A chain on demand is then deleted. */
export const IDLE: unique symbol = Symbol.for('holdfast.idle');

/**
 * The servers refuse the worker for good, as they do with a wrong token.
 *
 * run throws it if the first join fails for a reason that waiting cannot cure, such as an invalid
 * name, zone or label, or an untrusted certificate. It also does once a running worker has been
 * refused for 10 s, and its lease has ended. But no refusal stops a worker that has chains of a
 * pool that continues on silence. After any other failure, the worker logs a warning, and keeps
 * trying, also at other servers that the cluster has named.
 */
export class JoinError extends Error {
  override name = 'JoinError';
}

/** Takes the lines that a worker logs. console is one. */
export interface Logger {
  info(line: string): void;
  warn(line: string): void;
}

/** The settings of a worker. */
export interface Options {
  /**
   * URLs of servers, as a list or separated by commas.
   * Default: HOLDFAST_ADDR, or else 127.0.0.1:7401.
   */
  servers?: string | readonly string[];
  /** An access token with the role worker. Default: HOLDFAST_TOKEN. */
  token?: string;
  /**
   * The file with the certificate of the cluster's authority. It may be replaced while the worker
   * runs. With it, an address without a scheme is tried with TLS first. Default: HOLDFAST_CACERT,
   * or else SSL_CERT_FILE, or else the authorities that Node.js trusts.
   */
  ca?: string;
  /** The host:port at which callers reach the service. */
  address?: string;
  /** Shown to operators. Default: the host name. */
  name?: string;
  zone?: string;
  labels?: Readonly<Record<string, string>>;
  /** Its share relative to the other workers. Default: 1. */
  weight?: number;
  /** The most chains that it takes. Default: the limit of its pool. */
  chainsMax?: number;
  /** Why it takes no chains until setReady is called. */
  notReady?: string;
  /** Default: warnings go to the standard error. */
  logger?: Logger;
}
