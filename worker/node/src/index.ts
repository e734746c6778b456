// Own chains of a Holdfast pool. The manual is docs/build/libraries.md.

export { IDLE, JoinError } from './types.js';
export type { Logger, Options, Own, Ownership } from './types.js';
export { Worker } from './worker.js';
