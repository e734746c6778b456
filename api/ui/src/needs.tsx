// Racks and named resources: what a node has, and what a chain needs. Most clusters have none.
import { h } from 'preact';
import { useAnswer } from './ask';
import { Live } from './live';
import { Film, World } from './model';
import { list, sentence } from './words';

type Amounts = Record<string, number>;

/** So often the numbers are asked for again. */
const AGAIN_MS = 5000;

function usePresent<T>(live: Live, f: Film, w: World, kind: string, id: string): T | null {
  return useAnswer<T>(live, w.past || !w.leader ? null : `/v1/${kind}/${encodeURIComponent(id)}`, `${live.overview?.status.revision} ${Math.floor(f.now / AGAIN_MS)}`).data;
}

/** Whole mebibytes were probably given as a size. */
function amount(n = 0): string {
  if (!n || n % 2 ** 20) return String(n);
  return n < 2 ** 30 ? `${n / 2 ** 20} MiB` : `${+(n / 2 ** 30).toFixed(1)} GiB`;
}

export function NodeHas({ f, w, id, live }: { f: Film; w: World; id: string; live: Live }) {
  const n = usePresent<{ zone: string; rack?: string; resources?: Amounts; used_resources?: Amounts; load_capacity?: number }>(live, f, w, 'nodes', id);
  const used = Object.keys({ ...n?.resources, ...n?.used_resources }).sort().map((k) => `${amount(n?.used_resources?.[k])} of ${amount(n?.resources?.[k])} ${k}`);
  const text = [
    n?.rack && `It is in rack ${n.rack}${n.zone && ` of zone ${n.zone}`}.`,
    used.length && `Its copies use ${list(used, used.length)}.`,
    n?.load_capacity && `Its load capacity is ${n.load_capacity}.`,
  ].filter(Boolean);
  return text.length ? <p class="muted">{text.join(' ')}</p> : null;
}

export function ChainNeeds({ f, w, id, live }: { f: Film; w: World; id: string; live: Live }) {
  const c = usePresent<{ spec: { uses?: Amounts; isolate?: string }; shortfall?: string }>(live, f, w, 'chains', id);
  const uses = Object.entries(c?.spec.uses ?? {}).map(([k, n]) => `${amount(n)} ${k}`);
  const text = [
    uses.length && `Each copy uses ${list(uses, uses.length)}.`,
    c?.spec.isolate && `A copy stays missing rather than share a ${c.spec.isolate}.`,
    c?.shortfall && sentence(c.shortfall),
  ].filter(Boolean);
  return text.length ? <p class="muted">{text.join(' ')}</p> : null;
}
