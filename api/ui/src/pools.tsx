// Pools, their workers and their chains. These may be very many, so each view asks for one page of them.
import { ComponentChildren, Fragment, h } from 'preact';
import { useState } from 'preact/hooks';
import { APIChain, APIDecision, ChainOwner, Explanation, Pool, Worker } from './api';
import { Acts } from './acts';
import { useAnswer } from './ask';
import { Decisions } from './chain';
import { Live, logOf } from './live';
import { Film, World } from './model';
import { Says, To } from './parts';
import { Head, num, plural, sentence } from './words';

/** So many workers or chains are on one page of a list. */
const ROWS = 25;

interface Props {
  f: Film;
  w: World;
  id: string;
  live: Live;
}

/** useFresh asks the node of the page for a path, and again after each change of its state. */
function useFresh<T>(live: Live, path: string | null): { data: T | null; error: string } {
  return useAnswer<T>(live, path && `${path}${path.includes('?') ? '&' : '?'}consistency=stale`, `${live.overview?.status.revision} ${live.overview?.status.stale?.state}`);
}

const kindOf = (p: Pool): string => (p.slots ? plural(p.slots, 'slot') : p.on_demand ? 'chains on demand' : 'named chains');

function troubleOf(p: Pool): string {
  if (p.deleted) return 'is being deleted';
  if (p.brake) return `the brake is on: at most ${plural(p.brake.chains_max, 'chain')} for each worker`;
  return p.workers ? '' : 'no workers';
}

/** What the node says of owners that no leader confirms. */
const LEASES: Record<string, string> = { expired: ': leases have ended', continuing: ': workers may go on' };

const staleOf = (p: Pool): string => `owners not known${LEASES[p.stale ?? ''] ?? ''}`;

/** Pools is the table on the first view. */
export function Pools({ w, total }: { w: World; total: number }): ComponentChildren {
  if (!w.pools.length) return null;
  return (
    <section class="rows">
      <h2>Pools</h2>
      <table>
        <thead><tr><th>Pool</th><th class="n">Workers</th><th class="n">Chains</th><th class="n">No owner</th><th><span class="hidden">Remarks</span></th></tr></thead>
        <tbody>
          {w.pools.map((p) => (
            <tr key={p.id}>
              <th scope="row"><To page={'pool/' + p.id} class="id">{p.id}</To></th>
              <td class="n">{w.stale ? '?' : num(p.workers)}</td><td class="n">{num(p.chains)}</td>
              <td class={p.vacant ? 'n bad' : 'n'}>{w.stale ? '?' : num(p.vacant)}</td>
              <td class={w.stale || troubleOf(p) ? 'bad' : 'muted'}>{w.stale ? staleOf(p) : troubleOf(p) || kindOf(p)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {total > w.pools.length && <p class="muted">and {num(total - w.pools.length)} more: holdfast pool list</p>}
    </section>
  );
}

function Plain({ title, more }: { title: string; more: string }): ComponentChildren {
  return <main><Says head={{ tone: 'blind', title, more }} w={null} /></main>;
}

function headOf(p: Pool, stale: boolean): Head {
  const silence = p.on_silence === 'continue' ? 'go on' : 'stop';
  const max = p.chains_max ? `, at most ${num(p.chains_max)}` : '';
  const more = `It has ${kindOf(p)}${max}. If no server answers, its workers ${silence}. ${p.workers ? sentence(troubleOf(p)) : ''}`;
  if (p.deleted) return { tone: 'blind', title: `Pool ${p.id} is being deleted.`, more: 'Its name is taken until its workers have given back all chains.' };
  if (stale) return { tone: 'blind', title: `Pool ${p.id}, ${staleOf(p)}.`, more: `The lists are the last known ones. ${more}` };
  const has = `Pool ${p.id} has ${p.workers ? plural(p.workers, 'worker') : 'no workers'}`;
  if (p.vacant) return { tone: 'gone', title: `${has}, and ${num(p.vacant)} of ${plural(p.chains, 'chain')} without an owner.`, more };
  return { tone: p.brake || !p.workers ? 'short' : 'well', title: `${has} and ${plural(p.chains, 'chain')}.`, more };
}

export function PoolPage({ w, id, live }: Props): ComponentChildren {
  const { data: p, error } = useFresh<Pool>(live, w.past ? null : `/v1/pools/${encodeURIComponent(id)}`);
  const [owner, setOwner] = useState('');
  if (w.past) return <Plain title="The page shows a pool only as it is now." more="The first view tells what happened then." />;
  if (!p) return <Plain title={error ? sentence(error) : `Asking about pool ${id} …`} more="" />;
  const filter = owner ? `owner=${encodeURIComponent(owner)}` : '';
  return (
    <main>
      <Says head={headOf(p, w.stale)} w={null} />
      <div class="two">
        <Workers live={live} pool={p} chosen={owner} choose={(node) => setOwner(node === owner ? '' : node)} />
        <div>
          {p.vacant > 0 && <Chains live={live} pool={p} title="Without an owner" filter="vacant=true" />}
          <Chains key={owner} live={live} pool={p} title={owner ? `Chains of ${owner}` : 'Chains'} filter={filter} />
        </div>
      </div>
    </main>
  );
}

/** usePages asks for one page of a list, and returns it with the buttons that lead to the others. */
function usePages<T extends { next: string | null }>(live: Live, path: string, what: string): [T | null, ComponentChildren] {
  const [cursors, setCursors] = useState<string[]>([]);
  const { data } = useFresh<T>(live, `${path}limit=${ROWS}&after=${encodeURIComponent(cursors.at(-1) ?? '')}`), next = data?.next;
  const buttons = (cursors.length > 0 || next) && (
    <p class="pages">
      <button disabled={!cursors.length} onClick={() => setCursors(cursors.slice(0, -1))}>Previous {what}</button>
      <button disabled={!next} onClick={() => next && setCursors([...cursors, next])}>Next {what}</button>
    </p>
  );
  return [data, buttons];
}

function Workers({ live, pool, chosen, choose }: { live: Live; pool: Pool; chosen: string; choose(node: string): void }): ComponentChildren {
  const [page, buttons] = usePages<{ workers: Worker[]; next: string | null }>(live, `/v1/pools/${pool.id}/workers?`, 'workers');
  const all = page?.workers ?? [], loads = all.some((x) => x.load !== null);
  return (
    <section class="rows workers">
      <h2>{pool.stale ? 'Last known workers' : 'Workers'}, oldest first</h2>
      {!pool.workers && <p class="muted">None. To start one: holdfast run --pool {pool.id} -- COMMAND</p>}
      {all.length > 0 && (
        <table>
          <thead><tr><th>Worker</th><th>Name and address</th><th class="n">Chains</th>{loads && <th class="n">Load</th>}</tr></thead>
          <tbody>
            {all.map((x) => (
              <tr key={x.node}>
                <th scope="row"><button aria-pressed={x.node === chosen} title="Show its chains" onClick={() => choose(x.node)}>{x.node}</button></th>
                <td>{x.name} <span class="muted">{[x.address, x.zone && `zone ${x.zone}`, x.stopping && 'stops'].filter(Boolean).join(', ')}</span></td>
                <td class="n">{num(x.chains)}</td>{loads && <td class="n">{x.load !== null && num(x.load)}</td>}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {buttons}
    </section>
  );
}

function Chains({ live, pool, title, filter }: { live: Live; pool: Pool; title: string; filter: string }): ComponentChildren {
  const path = `/v1/chains?pool=${pool.id}&fields=owners&${filter && filter + '&'}`;
  const [page, buttons] = usePages<{ owners?: ChainOwner[]; next: string | null }>(live, path, 'chains');
  return (
    <section class="rows">
      <h2>{title}{pool.stale && ', when last known'}</h2>
      {page && !page.owners && <p class="muted">None.</p>}
      <table>
        <tbody>
          {page?.owners?.map((o) => (
            <tr key={o.chain}><th scope="row"><To page={'chain/' + o.chain} class="id">{o.chain}</To></th><td class={o.owner ? 'muted' : 'bad'}>{o.owner ?? o.vacant}</td></tr>
          ))}
        </tbody>
      </table>
      {buttons}
    </section>
  );
}

/** PoolChainPage shows a chain that the film does not have. If it belongs to no pool, it shows the children. */
export function PoolChainPage({ f, w, id, live, children }: Props & { children: ComponentChildren }): ComponentChildren {
  const at = encodeURIComponent(id), { data: c, error } = useFresh<APIChain>(live, `/v1/chains/${at}`), pool = c?.spec.pool;
  const { data: past } = useFresh<{ decisions: APIDecision[] }>(live, pool ? `/v1/decisions?chain=${at}&limit=${ROWS}` : null);
  const asks = pool && !w.past && f.leader, { data: e } = useAnswer<Explanation>(live, asks ? `/v1/chains/${at}/explain` : null, `${c?.revision} ${Math.floor(f.now / 5000)}`);
  if (!c && !error) return <Plain title={`Asking about ${id} …`} more="" />;
  if (!c || !pool) return <Fragment>{children}</Fragment>;
  const head: Head = w.past ? { tone: 'blind', title: `${id} belongs to pool ${pool}.`, more: 'The decisions tell who owned it.' } : ownerOf(c, pool, w.stale);
  return (
    <main class="chain">
      <Says head={head} w={w} />
      <div class="two">
        <div>
          {e && (
            <section>
              <h2>Why</h2>
              <p class="verdict">{sentence(e.text)}</p>
            </section>
          )}
          {!w.past && c.owner && <Acts live={live} w={w} pooled={c} />}
        </div>
        {past && <Decisions f={f} w={w} log={logOf(past.decisions, new Map())} />}
      </div>
    </main>
  );
}

function ownerOf(c: APIChain, pool: string, stale: boolean): Head {
  const o = c.owner, belongs = `It belongs to pool ${pool}${c.key ? `, for the key “${c.key}”` : ''}.`;
  if (stale) return { tone: 'blind', title: `The owner of ${c.id} is not known.`, more: `${o ? `It was ${o.node}.` : 'It had none.'} ${belongs}` };
  if (!o) return { tone: 'gone', title: `${c.id} has no owner.`, more: `${sentence(c.vacant?.why ?? '')} ${belongs}` };
  const who = ['Its owner', o.name, o.address && `at ${o.address}`].filter(Boolean).join(' ');
  const yields = o.state === 'yielding' ? ', and is asked to give the chain back' : '';
  return { tone: 'well', title: `Worker ${o.node} owns ${c.id}.`, more: `${belongs} ${who} has the token ${o.token}${yields}.` };
}
