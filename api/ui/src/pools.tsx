// Pools, their workers and their chains. These may be very many, so lists have pages, and pictures limits.
import { ComponentChildren, Fragment, h } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { APIChain, Blame, ChainOwner, Explanation, Pool, Worker, WorkerList } from './api';
import { Acts } from './acts';
import { useAnswer } from './ask';
import { Bars } from './bars';
import { Decisions, Held, Holdings } from './chain';
import { Live, PAGE, logOf } from './live';
import { Lanes, MOVES_MAX, Strands, rowsOf } from './loom';
import { Decision, Film, World, opens } from './model';
import { STRANDS_MAX, isPhone, namesWidth, pageWidth } from './overview';
import { Says, Story, To, Transport } from './parts';
import { Known, Log, PoolPast, frees, namesIn, newerLog, stateOf, useLoaded, whyOf } from './poolpast';
import { go, set, useFilm, view, visit } from './state';
import { Head, clock, day, num, plural, sentence } from './words';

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
  const s = p.settings, rules = [
    s?.worker_chains_max && `A worker gets at most ${plural(s.worker_chains_max, 'chain')}, unless it names its own maximum. `,
    s?.workers_min && `The first grants wait for ${plural(s.workers_min, 'worker')}. `, s?.placement === 'scorer' && 'The scorer places its chains. ',
  ].filter(Boolean).join('');
  const more = `It has ${kindOf(p)}${max}. ${rules}If no server answers, its workers ${silence}. ${p.workers ? sentence(troubleOf(p)) : ''}`;
  if (p.deleted) return { tone: 'blind', title: `Pool ${p.id} is being deleted.`, more: 'Its name is taken until its workers have given back all chains.' };
  if (stale) return { tone: 'blind', title: `Pool ${p.id}, ${staleOf(p)}.`, more: `The lists are the last known ones. ${more}` };
  const has = `Pool ${p.id} has ${p.workers ? plural(p.workers, 'worker') : 'no workers'}`;
  if (p.vacant) return { tone: 'gone', title: `${has}, and ${num(p.vacant)} of ${plural(p.chains, 'chain')} without an owner.`, more };
  return { tone: p.brake || !p.workers ? 'short' : 'well', title: `${has} and ${plural(p.chains, 'chain')}.`, more };
}

/** So many decisions of a pool are loaded: at first, and for a moment before those. */
const DECISIONS = [2000, 20000];

/** loadPool reads all that the picture of a pool needs. */
async function loadPool(live: Live, id: string, old: Known | null, max: number): Promise<Known> {
  const at = encodeURIComponent(id), pool = await live.call<Pool>(`/v1/pools/${at}?consistency=stale`);
  const workers: Worker[] = [], quarantined: Blame[] = [];
  for (let after: string | null = ''; after !== null; ) {
    const page: WorkerList = await live.call(`/v1/pools/${at}/workers?consistency=stale&limit=${PAGE}&after=${after}`);
    workers.push(...page.workers);
    quarantined.push(...page.quarantined ?? []);
    after = page.next;
  }
  const few = pool.chains <= STRANDS_MAX && await live.call<{ owners?: ChainOwner[] }>(`/v1/chains?consistency=stale&pool=${at}&fields=owners&limit=${PAGE}`);
  return { pool, workers, quarantined, chains: few ? few.owners ?? [] : null, ...await newerLog(live, `pool=${at}`, old, max) };
}

export function PoolPage({ f, w, id, live }: Props): ComponentChildren {
  const [owner, setOwner] = useState(''), [max, setMax] = useState(DECISIONS[0]);
  const { data: known, error } = useLoaded<Known>(live, max, (old) => loadPool(live, id, old, max));
  const past = useMemo(() => known && new PoolPast(known), [known]), film = past && past.film(f);
  const before = !!known && w.past && w.t < known.from;
  useFilm(film);
  useEffect(() => void (before && setMax(DECISIONS[1])), [before]);
  if (!past || !film || error) return <Plain title={error ? sentence(error) : `Asking about pool ${id} …`} more="" />;
  if (before) {
    const more = `Of this pool, the page draws at most ${num(DECISIONS[1])} decisions, and none before a gap in the history. For the others: holdfast decisions --until TIME`;
    return <Plain title={`Pool ${id} is loaded from ${day(film.from, f.now)}${clock(film.from)} on.`} more={more} />;
  }
  const p = past.known.pool, then = past.at(w), filter = owner ? `owner=${encodeURIComponent(owner)}` : '';
  return (
    <main>
      <Says head={w.past ? headThen(id, then) : headOf(p, w.stale)} w={null} />
      {!w.past && <Quarantined all={past.known.quarantined} />}
      {past.rows.length > 0 && <PoolLoom f={film} w={then.world} past={past} />}
      {!w.past && (
        <div class="two">
          <Workers live={live} pool={p} chosen={owner} choose={(node) => setOwner(node === owner ? '' : node)} />
          <div>
            {p.vacant > 0 && <Chains live={live} pool={p} title="Without an owner" filter="vacant=true" />}
            <Chains key={owner} live={live} pool={p} title={owner ? `Chains of ${past.nameOf(owner)}` : 'Chains'} filter={filter} names={past} />
          </div>
        </div>
      )}
      {film.story.length > 0 && <Story f={film} w={w} />}
    </main>
  );
}

function headThen(id: string, { workers, owned, vacant }: ReturnType<PoolPast['at']>): Head {
  const had = `Pool ${id} had ${workers ? plural(workers, 'worker') : 'no workers'}`;
  if (vacant) return { tone: 'gone', title: `${had}, and ${num(vacant)} of ${plural(owned + vacant, 'chain')} without an owner.`, more: '' };
  return { tone: workers ? 'well' : 'short', title: `${had} and ${plural(owned, 'chain')}.`, more: '' };
}

/** So many quarantined chains are named. */
const QUARANTINED_MAX = 5;

/** Quarantined lists the chains that are blamed for crashes. */
function Quarantined({ all }: { all: Blame[] }): ComponentChildren {
  if (!all.length) return null;
  return (
    <ul class="findings">
      {all.slice(0, QUARANTINED_MAX).map((c) => (
        <li key={c.chain} class="gone">
          <b><To page={'chain/' + c.chain}>{c.chain}</To> is quarantined.</b> {sentence(c.why)} <span class="muted">To release it: holdfast chain retry {c.chain}</span>
        </li>
      ))}
      {all.length > QUARANTINED_MAX && <li class="muted">and {num(all.length - QUARANTINED_MAX)} more</li>}
    </ul>
  );
}

/** PoolLoom is the picture of the first view, with the names of workers in place of machines. */
function PoolLoom({ f, w, past }: { f: Film; w: World; past: PoolPast }): ComponentChildren {
  const width = pageWidth(), phone = isPhone(), label = namesWidth(), n = w.nodes.length, row = n > 12 || phone ? 36 : 44;
  const bars = !past.known.chains || w.chains.length > STRANDS_MAX, Left = bars ? Bars : Strands;
  const left = phone ? width : bars ? width * 0.36 : Math.min(width * 0.49, label + 40 + Math.max(past.known.pool.chains, 4) * 24);
  const top = bars ? 34 : 84, focus = { chain: view.chain, lit: null }, from = Math.min(f.from || (f.log[0]?.t ?? f.now) - 400, f.now - 1000);
  const grants = f.log.filter(opens).length;
  const scrub = (t: number) => {
    view.playing = false;
    visit(t);
  };
  return (
    <section>
      <div class={'loom' + (w.stale ? ' stale' : '')}>
        <div>
          <Left w={bars ? { ...w, chains: [] } : w} rows={rowsOf(n, phone && bars ? 0 : top, row, 8)} width={left} label={label} focus={focus} onFocus={(chain) => set({ chain })} onOpen={go} />
        </div>
        <div class="right">
          <Lanes
            f={f} w={w} rows={rowsOf(n, phone ? 34 : top, row, 50)} width={phone ? width : width - left - 28} label={phone ? label - 20 : 0}
            span={{ from, to: f.now }} focus={focus} tags={[]} vacant={past.vacant} onTime={scrub}
          />
          <Transport />
        </div>
      </div>
      <p class="legend">
        <span>A row is the name of a worker, {bars ? 'a bar its chains' : 'a column a chain'}, a curve a new owner, a cross a lease that ran out.</span>
        {past.names > n && <span>Drawn are {n} of {plural(past.names, 'name')}: those in trouble, or with the latest changes.</span>}
        {grants > MOVES_MAX && <span>Drawn are the last {MOVES_MAX} of their {num(grants)} grants.</span>}
        {f.from > 0 && <span>The picture begins at {day(f.from, f.now)}{clock(f.from)}.</span>}
      </p>
    </section>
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
  const [page, buttons] = usePages<WorkerList>(live, `/v1/pools/${pool.id}/workers?`, 'workers');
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
                <td>
                  {x.name} <span class="muted">{[x.address, x.zone && `zone ${x.zone}`, (x.weight ?? 1) !== 1 && `weight ${x.weight}`].filter(Boolean).join(', ')}</span>
                  {stateOf(x).length > 0 && <div class="bad">{[stateOf(x).join(', '), whyOf(x)].filter(Boolean).join(': ')}</div>}
                </td>
                <td class="n">{num(x.chains)}{x.chains_max && <span class="muted"> of {num(x.chains_max)}</span>}</td>{loads && <td class="n">{x.load !== null && num(x.load)}</td>}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {buttons}
    </section>
  );
}

function Chains({ live, pool, title, filter, names }: { live: Live; pool: Pool; title: string; filter: string; names?: PoolPast }): ComponentChildren {
  const path = `/v1/chains?pool=${pool.id}&fields=owners&${filter && filter + '&'}`;
  const [page, buttons] = usePages<{ owners?: ChainOwner[]; next: string | null }>(live, path, 'chains');
  return (
    <section class="rows">
      <h2>{title}{pool.stale && ', when last known'}</h2>
      {page && !page.owners && <p class="muted">None.</p>}
      <table>
        <tbody>
          {page?.owners?.map((o) => (
            <tr key={o.chain}><th scope="row"><To page={'chain/' + o.chain} class="id">{o.chain}</To></th><td class={o.owner ? 'muted' : 'bad'}>{o.owner ? names?.nameOf(o.owner) ?? o.owner : o.vacant}</td></tr>
          ))}
        </tbody>
      </table>
      {buttons}
    </section>
  );
}

/** So many decisions about one chain are loaded. */
const CHAIN_DECISIONS = 60;

type NamedLog = Log & { names: Map<string, string> };

/** loadChain reads the decisions about a chain. The name of a session that has ended is in its last record. */
async function loadChain(live: Live, id: string, old: NamedLog | null): Promise<NamedLog> {
  const log = await newerLog(live, `chain=${encodeURIComponent(id)}`, old, CHAIN_DECISIONS), names = namesIn(log.decisions);
  for (const session of log.decisions.flatMap((d) => [d.from, d.to])) {
    if (!session || names.has(session)) continue;
    const name = old?.names.get(session) ?? namesIn((await live.call<Log>(`/v1/decisions?consistency=stale&node=${session}&limit=1`)).decisions).get(session);
    names.set(session, name ?? session);
  }
  return { ...log, names };
}

/** ownedBy returns when each name had a chain. */
function ownedBy(f: Film, c: APIChain, log: Decision[], names: Map<string, string>): Held[] {
  const out: Held[] = [], begin = f.from || (log[0]?.t ?? f.now) - 1000;
  const hold = (node: string, from: number) => out.push({ node, from, ready: from, to: f.now });
  for (const d of log) {
    if (d.kind === 'grant') hold(names.get(d.to!)!, d.t);
    else if (frees(d)) {
      if (!out.length) hold(names.get(d.from!)!, begin);
      out.at(-1)!.to = d.t;
    }
  }
  if (!out.length && c.owner) hold(c.owner.name ?? c.owner.node, begin);
  return out;
}

/** withNames adds the names of its workers to the title of a decision. */
function withNames(d: Decision, names: Map<string, string>): Decision {
  const named = (word: string) => ((names.get(word) ?? word) === word ? word : `${names.get(word)} (${word})`);
  return { ...d, title: d.title.split(' ').map(named).join(' ') };
}

/** PoolChainPage shows a chain that the film does not have. If it belongs to no pool, it shows the children. */
export function PoolChainPage({ f, w, id, live, children }: Props & { children: ComponentChildren }): ComponentChildren {
  const at = encodeURIComponent(id), { data: c, error } = useFresh<APIChain>(live, `/v1/chains/${at}`), pool = c?.spec.pool;
  const { data: past } = useLoaded<NamedLog | null>(live, pool, async (old) => (pool ? loadChain(live, id, old) : null));
  const asks = pool && !w.past && f.leader, { data: e } = useAnswer<Explanation>(live, asks ? `/v1/chains/${at}/explain` : null, `${c?.revision} ${Math.floor(f.now / 5000)}`);
  const log = past ? logOf(past.decisions, new Map()).map((d) => withNames(d, past.names)) : [], present = live.film!;
  const film = past && { ...present, from: past.from, acts: [], story: [], log: [...present.log.filter((d, i) => !i || d.kind === 'leader'), ...log].sort((a, b) => a.t - b.t) };
  useFilm(film);
  if (!c && !error) return <Plain title={`Asking about ${id} …`} more="" />;
  if (!c || !pool) return <Fragment>{children}</Fragment>;
  const held = film ? ownedBy(film, c, log, past.names) : [];
  return (
    <main class="chain">
      <Says head={w.past ? ownerThen(c, pool, film && w.t >= film.from ? held : null, w.t) : ownerOf(c, pool, w.stale)} w={{ ...w, pools: f.pools }} />
      {!w.past && c.quarantine && <Quarantined all={[{ chain: id, why: c.quarantine.error ?? '' }]} />}
      {film && held.length > 0 && (
        <section>
          <h2>Who owned it</h2>
          <Holdings f={film} w={w} id={id} log={log} held={held} nodes={[...new Set(held.map((k) => k.node))]} ends={0} workers />
          {film.from > 0 && <p class="muted">The picture begins at {day(film.from, f.now)}{clock(film.from)}. For earlier decisions: holdfast decisions --chain {id}</p>}
        </section>
      )}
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
        {past && <Decisions f={f} w={w} log={log} />}
      </div>
    </main>
  );
}

/** ownerThen says who owned a chain at an earlier time. Without held, that is not known. */
function ownerThen(c: APIChain, pool: string, held: Held[] | null, t: number): Head {
  const k = held?.findLast((x) => x.from <= t && t < x.to), more = `It belongs to pool ${pool}.`;
  if (!held) return { tone: 'blind', title: `The owner of ${c.id} at that moment is not loaded.`, more };
  return k ? { tone: 'well', title: `Worker ${k.node} owned ${c.id}.`, more } : { tone: 'gone', title: `${c.id} had no owner.`, more };
}

function ownerOf(c: APIChain, pool: string, stale: boolean): Head {
  const o = c.owner, belongs = `It belongs to pool ${pool}${c.key ? `, for the key “${c.key}”` : ''}.`;
  if (stale) return { tone: 'blind', title: `The owner of ${c.id} is not known.`, more: `${o ? `It was ${o.node}.` : 'It had none.'} ${belongs}` };
  if (!o) return { tone: 'gone', title: `${c.id} has no owner.`, more: `${sentence(c.vacant?.why ?? '')} ${belongs}` };
  const who = ['Its owner', o.name && o.node, o.address && `at ${o.address}`].filter(Boolean).join(' ');
  const yields = o.state === 'yielding' ? ', and is asked to give the chain back' : '';
  return { tone: 'well', title: `Worker ${o.name || o.node} owns ${c.id}.`, more: `${belongs} ${who} has the token ${o.token}${yields}.` };
}
