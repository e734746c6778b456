// The puppet that libraries_puppet_test.go describes. Run: POOL NAME FILE

import { existsSync, writeSync } from 'node:fs';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { IDLE, Worker } from 'holdfast-worker';

const [pool, name, file] = process.argv.slice(2);
const say = (act, token) => writeSync(1, `${name} ${act} ${token}\n`);

async function own(o) {
  say('started', o.token);
  if (o.key === 'fail') throw new Error('the disk is on fire');
  if (o.key === 'idle') return IDLE;
  await o.wait();
  await setTimeout(100);
  say(o.signal.aborted ? 'cancelled' : 'yielded', o.token);
}

function obey(command) {
  if (command === 'ready') worker.setReady();
  if (command === 'not-ready') worker.setNotReady('busy');
  if (command === 'load') worker.reportLoad(`${pool}-0`, 42);
  if (command === 'block') {
    say('blocks', 0);
    while (!existsSync(file)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  }
  if (command === 'check' || command === 'block') say('checked', worker.owned(`${pool}-0`) ?? 0);
}

const worker = new Worker(pool, own, {
  name,
  address: '127.0.0.1:1',
  zone: 'east',
  labels: { disk: 'ssd' },
  weight: 2,
  chainsMax: 7,
  notReady: name === 'cold' ? 'cold' : undefined,
});
process.on('SIGTERM', () => worker.stop());
createInterface(process.stdin).on('line', obey);
await worker.run();
process.stdin.destroy();
