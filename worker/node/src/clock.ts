// The clock by which leases are measured.
//
// On Linux, performance.now stands still while the machine sleeps. The uptime does not, but is
// coarse and slow to read. So it is read only when the wall clock has jumped, to tell a sleep from
// a clock that was set.

import { uptime } from 'node:os';

const JUMP_MS = 20;

let wallLead = Date.now() - performance.now();
let uptimeLead = uptime() * 1000 - performance.now();
let slept = 0;

/** Returns milliseconds by a clock that cannot be set, and also runs while the machine sleeps. */
export function now(): number {
  const steady = performance.now();
  const lead = Date.now() - steady;
  if (Math.abs(lead - wallLead) > JUMP_MS) {
    const before = uptimeLead;
    wallLead = lead;
    uptimeLead = uptime() * 1000 - steady;
    slept += Math.max(uptimeLead - before, 0);
  }
  return steady + slept;
}
