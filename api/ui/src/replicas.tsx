// The copies of a database: which one leads, and how far the others are.
import { h } from 'preact';
import { APIChain, CopyStand } from './api';
import { useAnswer } from './ask';
import { Live } from './live';
import { Chain, World } from './model';
import { Rich } from './parts';
import { num, plural, span } from './words';

/** So often the leader is asked: positions change without a log entry. */
const POSITIONS_MS = 1000;

/** useStandings asks the leader about a database. Null: it has none, or there is no answer yet. */
export function useStandings(live: Live, w: World, c: Chain | undefined): APIChain | null {
  const path = c?.acks && !w.past && w.leader ? `/v1/chains/${encodeURIComponent(c.id)}` : null;
  return useAnswer<APIChain>(live, path, `${live.overview?.status.revision} ${Math.floor(Date.now() / POSITIONS_MS)}`).data;
}

export function Replicas({ c, w }: { c: APIChain; w: World }) {
  const r = c.replication, acks = c.spec.acks ?? 0;
  if (!r?.copies) return null;
  return (
    <section class="rows replicas">
      <h2>How far each copy is</h2>
      <table>
        <thead><tr><th>Node</th><th>Role and address</th><th class="n">Position</th><th>Lag</th></tr></thead>
        <tbody>
          {r.copies.map((k) => (
            <tr key={k.node}>
              <th scope="row"><Rich text={k.node} w={w} /></th>
              <td>{k.role}{k.member ? '' : ', no member'} <span class="muted">{k.address}</span></td>
              <td class="n">{k.position ? `${k.position.token}/${k.position.offset}` : k.role === 'unknown' ? '' : 'none'}</td>
              <td class={k.trouble ? 'bad' : ''}>{lag(k)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <p class="muted">
        {acks ? `A write is confirmed once the primary and ${plural(acks, 'replica')} have it.` : 'A write is confirmed before any replica has it.'}
        {r.members.length > 0 && ` The members, whose copies count, are ${r.members.join(', ')}.`}
      </p>
    </section>
  );
}

function lag(k: CopyStand): string {
  if (k.lag === null || k.error || !k.position) return k.trouble ?? '';
  return k.lag ? `${num(k.lag)} for ${span((k.lag_seconds ?? 0) * 1000)}` : 'none';
}
