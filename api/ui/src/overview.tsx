// The first view: is it well, what holds what, and how it came to be so.
import { Fragment, h } from 'preact';
import { Overview as Present } from './api';
import { Bands, BandsLegend } from './bands';
import { Bars } from './bars';
import { Live, NODES_MAX } from './live';
import { Lanes, Strands, rowsOf } from './loom';
import { Film, World } from './model';
import { Rich, Says, Story, Transport } from './parts';
import { Pools } from './pools';
import { go, set, spanOf, view, visit } from './state';
import { Answer, answers, answersThen, disconnected, headline, headlineThen, plural, toneOf } from './words';

/** pageWidth returns the width that the page has for drawings. */
export const pageWidth = () => {
  const wide = document.documentElement.clientWidth;
  return Math.min(wide, 2200) - (wide < 700 ? 32 : 80);
};

export const isPhone = () => document.documentElement.clientWidth < 700;

/** namesWidth returns the room for the names of workers. */
export const namesWidth = () => (isPhone() ? 104 : 168);

/** More chains than this are no strands, but a bar for each machine. */
export const STRANDS_MAX = 60;

export function Overview({ f, w, live }: { f: Film; w: World; live: Live }) {
  const some = f.pools.length > 0 || (f.counts ? f.counts.total > 0 : w.chains.length > 0);
  const lost = live.via.state === 'lost' && !w.past, o = live.overview!;
  return (
    <main>
      <Says head={lost ? disconnected(live.via) : w.past ? headlineThen(f, w) : headline(o)} w={w} />
      {!w.past && !lost && <Findings o={o} w={w} />}
      {some && !lost && <Answers all={w.past ? answersThen(f, w) : answers(o)} w={w} />}
      <Pools w={w} total={o.status.pools?.total ?? 0} />
      {!some ? !w.past && <First f={f} /> : w.nodes.length <= NODES_MAX || f.until < f.now ? <Loom f={f} w={w} /> : f.activity && <Fragment><Bands f={f} w={w} a={f.activity} /><BandsLegend /></Fragment>}
      {w.moving.length > 0 && !w.stale && <Way f={f} w={w} />}
      {(some || f.story.some((e) => e.tone)) && <Story f={f} w={w} />}
    </main>
  );
}

/** Findings lists those after the first, which is the headline. */
function Findings({ o, w }: { o: Present; w: World }) {
  const rest = o.status.findings?.slice(1) ?? [];
  if (!rest.length) return null;
  return (
    <ul class="findings">
      {rest.map((x) => <li class={toneOf(x.severity)}><b><Rich text={x.title} w={w} /></b> <Rich text={x.cause} w={w} /> <span class="muted">{x.advice}</span></li>)}
    </ul>
  );
}

function Answers({ all, w }: { all: Answer[]; w: World }) {
  if (!all.length) return null;
  return (
    <dl class="answers">
      {all.map((a) => (
        <div class={a.tone}>
          <dt>{a.question}</dt>
          <dd><b><Rich text={a.title} w={w} /></b> <Sentences text={a.more} w={w} /></dd>
        </div>
      ))}
    </dl>
  );
}

/** Sentences gives each of several sentences a row, so that the figure that ends one stays apart from the next. */
function Sentences({ text, w }: { text: string; w: World }) {
  const all = text.split(/(?<=\. )/);
  if (all.length === 1) return <Rich text={text} w={w} />;
  return <Fragment>{all.map((s) => <div><Rich text={s} w={w} /></div>)}</Fragment>;
}

function Loom({ f, w }: { f: Film; w: World }) {
  const width = pageWidth(), phone = isPhone(), n = w.nodes.length, row = phone ? 34 : width > 1700 ? 56 : 44;
  const left = phone ? width : f.counts ? width * 0.45 : Math.min(width * 0.49, 150 + w.chains.length * (width > 1700 ? 32 : 24)), label = phone ? 34 : 124;
  const focus = { chain: view.chain, lit: view.lit?.chains.length ? new Set(view.lit.chains) : null };
  const bars = w.chains.length > STRANDS_MAX || !!f.counts, rows = rowsOf(n, 84, row), names = !phone ? 84 : w.gone.length || w.chains.length <= 22 ? 70 : 10;
  return (
    <section class={'loom' + (w.stale ? ' stale' : '')}>
      <div>
        {bars ? <Bars w={w} rows={phone ? rowsOf(n, names, row, 44) : rows} width={left} label={label} focus={focus} onFocus={(chain) => set({ chain })} onOpen={go} />
        : <Strands w={w} rows={phone ? rowsOf(n, names, row, 44) : rows} width={left} label={label} focus={focus} onFocus={(chain) => set({ chain })} onOpen={go} />}
        {(bars || w.chains.length > 0) && <Legend stale={w.stale} owners={!w.stale && w.chains.some((c) => c.owned)} bars={bars} />}
      </div>
      <div class="right">
        <Lanes
          f={f} w={w} rows={rows} width={phone ? width : width - left - 28} label={phone ? 34 : 0}
          span={spanOf(f, view.at, phone ? 3 : width > 1700 ? 9 : 6)} focus={focus} tags={f.story} onTime={(t) => { view.playing = false; visit(t); }}
        />
        <Transport />
      </div>
    </section>
  );
}

function Legend({ stale, owners, bars }: { stale: boolean; owners: boolean; bars: boolean }) {
  const link = (kind: string) => (
    <svg class={'key link ' + kind} width="9" height="18" aria-hidden="true">
      <rect x="1" y="1" width="7" height="16" rx="3.5" />
      {kind === 'pulling' && <rect class="fill" x="1" y="9" width="7" height="8" rx="3.5" />}
    </svg>
  );
  const ring = (kind: string) => (
    <svg class="key link live" width="16" height="26" aria-hidden="true">
      <rect x="4.5" y="5" width="7" height="16" rx="3.5" />
      <rect class={'own' + kind} x="1.2" y="1.7" width="13.6" height="22.6" rx="6.8" />
    </svg>
  );
  return (
    <p class="legend">
      <span>{bars ? 'A bar is all copies of a machine. Only chains that lack copies or move have a column:' : 'A row is a machine, a column a chain, a link a copy:'}</span>
      <span>{link('live')}{stale ? 'last known' : 'live'}</span><span>{link('pulling')}on its way</span><span>{link('lost')}out of reach</span>
      {owners && <Fragment><span>{ring('')}its owner</span><span>{ring(' vacant')}no owner</span></Fragment>}
    </p>
  );
}

const bytes = (n: number) => (n >= 1e9 ? `${(n / 1e9).toFixed(1)} GB` : n >= 1e6 ? `${Math.round(n / 1e6)} MB` : n ? `${Math.ceil(n / 1e3)} kB` : 'empty');

/** Way lists the copies that are being made. */
function Way({ f, w }: { f: Film; w: World }) {
  const max = 6, all = w.moving.flatMap((c) => [...c.copies.values()].filter((k) => k.pulling).map((k) => ({ c, k })));
  all.sort((a, b) => b.c.size - a.c.size);
  return (
    <section class="way">
      <h2>On the way</h2>
      <table>
        <tbody>
          {all.slice(0, max).map(({ c, k }) => {
            const p = w.past ? undefined : f.progress.get(`${c.id} ${k.node}`), part = p?.total ? p.done / p.total : 0;
            return (
              <tr>
                <th scope="row"><Rich text={c.id} w={w} /></th>
                <td>{k.from ? `from ${k.from} to ${k.node}` : `copy for ${k.node}`}</td>
                <td class="bar">{part > 0 && <svg width="100%" height="4" aria-hidden="true"><rect width={`${part * 100}%`} height="4" rx="2" /></svg>}</td>
                <td class="n">{part > 0 && `${Math.round(part * 100)} % of `}{bytes(p?.total || c.size)}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
      {all.length > max && <p class="muted">and {plural(all.length - max, 'smaller one')}</p>}
    </section>
  );
}

/** First helps those who have just started. */
function First({ f }: { f: Film }) {
  const leader = f.members.find((m) => m.id === f.leader);
  return (
    <section class="first">
      <ol>
        <li><p>Keep a file. It gets three copies, on three machines.</p><pre>holdfast content put web /etc/hosts</pre></li>
        <li><p>Kill the machine that leads{leader ? `, ${leader.id}` : ''}. Another one leads within a second.</p><pre>holdfast status</pre></li>
        <li><p>Come back here, and wind time back to see what they did.</p></li>
      </ol>
    </section>
  );
}
