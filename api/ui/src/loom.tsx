// The loom: machines are rows. Left, what each holds; right, how it came to be so.
import { h } from 'preact';
import { Chain, Copy, Decision, Event, Film, Node, Risk, World, moments, falls, nodeLog, rises, opens, risks, terms } from './model';
import { Scale, fold } from './time';
import { clock, due, num, plural, span } from './words';

/** The vertical places that both halves share. */
export interface Rows {
  top: number;
  row: number;
  count: number;
  bottom: number;
  height: number;
}

export function rowsOf(count: number, top: number, row: number, foot = 66): Rows {
  return { top, row, count, bottom: top + row * count, height: top + row * count + foot };
}

const yOf = (r: Rows, i: number) => r.top + r.row * (i + 0.5);

/** What is chosen or pointed at. */
export interface Focus {
  chain: string | null;
  lit: Set<string> | null;
}

export interface StrandsProps {
  w: World;
  rows: Rows;
  width: number;
  label: number;
  focus: Focus;
  onFocus(chain: string | null): void;
  onOpen(page: string): void;
  names?: number; // room for the names of machines, if it is less than label
}

/** Strands draws each chain as a strand, with a link on every machine that holds it. */
export function Strands(p: StrandsProps) {
  const { w, rows, label } = p, n = w.chains.length;
  const col = Math.min(34, (p.width - label - 26) / Math.max(n, 1)), x = (i: number) => label + 8 + col * (i + 0.5);
  const place = new Map(w.nodes.map((m, i) => [m.id, yOf(rows, i)]));
  const dim = (c: Chain) => (p.focus.chain ? c.id !== p.focus.chain : !!p.focus.lit && !p.focus.lit.has(c.id));
  const named = (c: Chain) => col >= 13 || c.state === 'gone' || c.id === p.focus.chain;
  return (
    <svg class="strands" width={p.width} height={rows.height} role="group" aria-label={`${plural(n, 'chain')} on ${plural(w.nodes.length, w.nodes[0]?.says ? 'worker' : 'node')}`}>
      {w.nodes.map((m, i) => <Peg key={m.id} m={m} y={yOf(rows, i)} label={p.names ?? label} end={x(n - 1) + col / 2 + 4} onOpen={p.onOpen} />)}
      {w.chains.map((c, i) => (
        <g
          key={c.id} class={`strand ${c.state}${dim(c) ? ' dim' : ''}${p.focus.chain === c.id ? ' on' : ''}`}
          tabindex={i ? -1 : 0} role="link" aria-label={describe(c)}
          onMouseEnter={() => p.onFocus(c.id)} onMouseLeave={() => p.onFocus(null)}
          onFocus={() => p.onFocus(c.id)} onBlur={() => p.onFocus(null)}
          onClick={() => p.onOpen('chain/' + c.id)} onKeyDown={(e: KeyboardEvent) => strandKey(e, () => p.onOpen('chain/' + c.id))}
        >
          <rect x={x(i) - col / 2} y={0} width={col} height={rows.height} fill="transparent" />
          {named(c) && <text class="name" transform={`translate(${x(i) + 4},${rows.top - 6}) rotate(-62)`}>{c.pooled ? short(c.id, 110, true) : c.id}</text>}
          <Links c={c} x={x(i)} place={place} wide={Math.max(4, Math.min(8, col * 0.5))} tall={rows.row > 36 ? 20 : 15} />
        </g>
      ))}
      <g aria-hidden="true">
        {w.chains.map((c, i) => !c.pooled && (c.state === 'short' || c.state === 'gone') && <text class={`spare ${c.state}${dim(c) ? ' dim' : ''}`} x={x(i)} y={rows.bottom + 32}>{c.live}</text>)}
        {w.short.length + w.gone.length > 0 && <text x={0} y={rows.bottom + 32} class="small">{label > 70 ? 'copies left' : 'left'}</text>}
      </g>
    </svg>
  );
}

function describe(c: Chain): string {
  if (c.pooled) return `${c.id}${c.stale ? ', when last known' : ''}: ${c.owner ? `owned by ${c.owner}` : 'without an owner'}`;
  const owner = c.owned ? (c.owner ? `, owned by ${c.owner}` : ', without an owner') : '';
  return `${c.id}${c.stale ? ', when last known' : ''}: ${c.live} of ${c.desired} copies, on ${[...c.copies.keys()].sort().join(', ')}${owner}`;
}

/** The strands are one stop of the tab key; the arrows go from one to the next. */
function strandKey(e: KeyboardEvent, open: () => void) {
  const at = e.currentTarget as Element;
  const to = e.key === 'ArrowRight' ? at.nextElementSibling : e.key === 'ArrowLeft' ? at.previousElementSibling : null;
  if (e.key === 'Enter') open();
  else if (to?.classList.contains('strand')) (to as SVGElement).focus();
  else if (!to) return;
  e.preventDefault();
  e.stopPropagation();
}

/** Peg is the row of a machine, with its name. */
function Peg({ m, y, label, end, onOpen }: { m: Node; y: number; label: number; end: number; onOpen(page: string): void }) {
  const open = (e: Event_) => {
    e.preventDefault();
    onOpen('node/' + m.id);
  };
  const name = (
    <g>
      <text x={0} y={y + (label > 70 ? -2 : 5)} class="node">{m.says && <title>{m.id}</title>}{short(m.id, label, !!m.says)}</text>
      {label > 70 && <text x={0} y={y + 14} class="small">{m.says ?? about(m)}</text>}
    </g>
  );
  return (
    <g class={'peg' + (m.up ? '' : ' down')}>
      <line x1={label} x2={end} y1={y} y2={y} class="rail" />
      {m.says ? name : <a href={'#/node/' + m.id} onClick={open}>{name}</a>}
    </g>
  );
}

type Event_ = { preventDefault(): void };

/** short cuts a name to what fits. With tail it keeps the end, in which the workers of a pool differ. */
export const short = (id: string, width: number, tail = false) => {
  const most = Math.max(2, Math.floor((width - 8) / 8.4));
  return id.length <= most ? id : tail ? '…' + id.slice(1 - most) : id.slice(0, most - 1) + '…';
};

export function about(m: Node): string {
  if (!m.up) return 'no answer';
  const copies = plural(m.copies, 'copy', 'copies');
  const state = m.eligibility !== 'eligible' ? m.eligibility : m.leads ? 'leads' : m.zone;
  if (m.servesOnly) return state;
  return state.length > 9 ? `${state} · ${num(m.copies)}` : state ? `${state} · ${copies}` : copies;
}

/** Links draws the copies of a chain. The owner's has a ring, a vacant chain's first one a dashed ring. */
function Links({ c, x, place, wide, tall }: { c: Chain; x: number; place: Map<string, number>; wide: number; tall: number }) {
  const copies = [...c.copies.values()].filter((k) => place.has(k.node));
  const ys = copies.map((k) => place.get(k.node)!).sort((a, b) => a - b);
  const ring = c.owned && !c.stale ? (c.owner ?? (copies.find((k) => k.live) ?? copies[0])?.node) : null;
  return (
    <g>
      {ys.length > 1 && <line class="cord" x1={x} x2={x} y1={ys[0]} y2={ys.at(-1)} />}
      {copies.map((k) => (
        <g key={k.node} class={'link ' + kindOf(k)}>
          <rect x={x - wide / 2} y={place.get(k.node)! - tall / 2} width={wide} height={tall} rx={wide / 2} />
          {k.pulling && <rect class="fill" x={x - wide / 2} y={place.get(k.node)!} width={wide} height={tall / 2} rx={wide / 2} />}
          {ring === k.node && (
            <rect
              class={'own' + (c.owner ? '' : ' vacant')} x={x - wide / 2 - 3.25} y={place.get(k.node)! - tall / 2 - 3.25}
              width={wide + 6.5} height={tall + 6.5} rx={wide / 2 + 3.25}
            />
          )}
        </g>
      ))}
    </g>
  );
}

const kindOf = (k: Copy) => (k.pulling ? 'pulling' : k.live ? 'live' : 'lost');

/** The part of time that the lanes show. */
export interface Span {
  from: number;
  to: number;
}

interface LanesProps {
  f: Film;
  w: World;
  rows: Rows;
  width: number;
  label: number;
  span: Span;
  focus: Focus;
  tags: Event[]; // newest first
  onTime(t: number): void;
  vacant?: Risk[]; // only of a pool: how many chains had no owner
}

/** Lanes draws the same rows through time. */
export function Lanes(p: LanesProps) {
  const { f, w, rows, width, label } = p, { from, to } = p.span;
  const next = to >= f.now && !w.past && !p.vacant ? due(f, w) : null, room = next && width > 420 ? 128 : 12, end = width - room;
  const s = fold(moments(f), from, to, label + 6, end), place = new Map(w.nodes.map((n, i) => [n.id, yOf(rows, i)]));
  const base = rows.bottom + 40, px = s.x(w.t);
  const scrub = (e: PointerEvent) => {
    const left = (e.currentTarget as Element).getBoundingClientRect().left;
    p.onTime(s.t(Math.max(label + 6, Math.min(end, e.clientX - left))));
  };
  const press = (e: PointerEvent) => {
    (e.currentTarget as Element).setPointerCapture(e.pointerId);
    scrub(e);
  };
  return (
    <svg
      class="lanes" width={width} height={rows.height} tabindex={0} role="slider" aria-label="Time line"
      aria-valuemin={0} aria-valuemax={Math.round(to - from)} aria-valuenow={Math.round(w.t - from)} aria-valuetext={clock(w.t, true)}
      onPointerDown={press} onPointerMove={(e: PointerEvent) => e.buttons && scrub(e)}
    >
      <Folds s={s} top={rows.top} bottom={rows.bottom} />
      {label > 0 && w.nodes.map((n, i) => <text class="node" x={0} y={yOf(rows, i) + 5}>{short(n.id, label + 8, !!n.says)}</text>)}
      <Tags tags={p.tags.filter((e) => !e.election)} s={s} span={p.span} bottom={rows.bottom} end={end} />
      <Lives f={f} s={s} place={place} span={p.span} />
      <Reigns f={f} s={s} place={place} span={p.span} />
      <Moves f={f} s={s} place={place} span={p.span} focus={p.focus} />
      <Shortage all={p.vacant ?? risks(f, from)} lack={p.vacant ? 'without an owner' : 'short of a copy'} s={s} base={base} to={to} />
      {next && room > 20 && (
        <g class="due">
          {w.nodes.map((_, i) => <line x1={end} x2={width} y1={yOf(rows, i)} y2={yOf(rows, i)} />)}
          <line class="at" x1={end + 22} x2={end + 22} y1={rows.top - 54} y2={rows.bottom} />
          <text x={end + 27} y={rows.top - 48}>in {span(next.t - f.now)}</text>
          {next.lines.map((l, i) => <text class="b" x={end + 27} y={rows.top - 33 + 14 * i}>{l}</text>)}
        </g>
      )}
      {w.past && <rect class="veil" x={px} y={rows.top - 8} width={width - px} height={base - rows.top + 28} />}
      <g class={'head' + (w.past ? ' past' : '')}>
        <line x1={px} x2={px} y1={rows.top - 20} y2={base + 4} />
        <path d={`M${px - 6} ${rows.top - 26}h12v7l-6 6l-6-6z`} />
      </g>
    </svg>
  );
}

export function Folds({ s, top, bottom }: { s: Scale; top: number; bottom: number }) {
  return (
    <g class="fold">
      {s.folds.map((q) => {
        const a = s.x(q.from), b = s.x(q.to);
        if (b - a < 14) return null;
        return (
          <g>
            <rect x={a + 5} width={b - a - 10} y={top} height={bottom - top} />
            {b - a > 38 && <text x={(a + b) / 2} y={bottom + 12}>{span(q.to - q.from)}</text>}
          </g>
        );
      })}
    </g>
  );
}

interface Part {
  f: Film;
  s: Scale;
  place: Map<string, number>;
  span: Span;
}

/** Lives draws when each machine answered. A worker that has stopped is not missed. */
function Lives({ f, s, place, span: { from, to } }: Part) {
  const stopped = (id: string, t: number) => nodeLog(f).get(id)?.findLast((d) => d.t <= t)?.name === 'stopped';
  return (
    <g>
      {[...place].map(([id, y]) => lifeOf(f, id, from, to).filter((l) => l.up || !stopped(id, l.from)).map((l) => (
        <g>
          <line class={l.up ? 'life' : 'life out'} x1={s.x(l.from)} x2={s.x(l.to)} y1={y} y2={y} />
          {!l.up && l.from > from && <path class="cross" d={`M${s.x(l.from) - 4} ${y - 4}l8 8m0-8l-8 8`} />}
        </g>
      )))}
    </g>
  );
}

/** lifeOf returns the periods in which a machine answered, or did not. */
export function lifeOf(f: Film, id: string, from: number, to: number): { from: number; to: number; up: boolean }[] {
  const out: { from: number; to: number; up: boolean }[] = [];
  let at = from, up: boolean | null = null;
  for (const d of nodeLog(f).get(id) ?? []) {
    if (d.t > to) break;
    const now = rises(d) ? true : falls(d) ? false : null;
    if (now === null) continue;
    if (d.t > from) {
      if (up !== false || !now) {
        if (d.name !== 'joined') out.push({ from: at, to: d.t, up: up ?? !now });
      } else out.push({ from: at, to: d.t, up: false });
      at = d.t;
    }
    up = now;
  }
  out.push({ from: at, to, up: up ?? true });
  return out;
}

/** Reigns draws who led. */
function Reigns({ f, s, place, span: { from, to } }: Part) {
  const all = terms(f);
  return (
    <g>
      {all.map((l, i) => {
        const y = place.get(l.node);
        if (y === undefined || l.to <= from || l.from >= to) return null;
        const a = s.x(Math.max(l.from, from)), b = s.x(Math.min(l.to, to));
        const old = i && l.from > from ? place.get(all[i - 1].node) : undefined;
        return (
          <g>
            {old !== undefined && <line class="pass" x1={a} x2={a} y1={old} y2={y} />}
            <line class="crown" x1={a + 2.5} x2={Math.max(a + 2.5, b - 2.5)} y1={y} y2={y} />
            {b - a > 24 && <text class="leads" x={a + 2} y={y - 8}>{l.node} leads</text>}
          </g>
        );
      })}
    </g>
  );
}

/** The most moves that are drawn: a picture of more says nothing. */
export const MOVES_MAX = 400;

/** Up to this many moves off a machine are drawn as bold arrows. More would cover each other. */
const BOLD_MAX = 12;

function Moves({ f, s, place, span: { from, to }, focus }: Part & { focus: Focus }) {
  const hot = (d: Decision) => (focus.chain ? d.chain === focus.chain : !focus.lit || focus.lit.has(d.chain));
  const all = f.log.filter((d) => opens(d) && d.to && d.t >= from && d.t <= to).slice(-MOVES_MAX);
  const swaps = all.filter((d) => d.from);
  return (
    <g>
      {all.map((d) => {
        const b = place.get(d.to!), a = place.get(d.from ?? d.source ?? d.to!) ?? b;
        if (a === undefined || b === undefined) return null;
        const x1 = s.x(d.t), x2 = Math.max(s.x(Math.min(d.done ?? f.now, to)), x1 + 1.5);
        const bold = !!d.from && swaps.length <= BOLD_MAX, back = a < b ? -11 : 11;
        return (
          <g key={d.revision} class={`move ${d.from ? 'swap' : 'copy'}${bold ? ' bold' : ''}${hot(d) ? '' : ' dim'}${focus.chain === d.chain ? ' on' : ''}`}>
            <path d={`M${x1} ${a}C${x1} ${a * 0.35 + b * 0.65} ${x2} ${a * 0.65 + b * 0.35} ${x2} ${b}`} />
            {bold ? <polygon points={`${x2},${b} ${x2 - 6},${b + back} ${x2 + 6},${b + back}`} /> : <circle cx={x2} cy={b} r={2.4} />}
            {bold && swaps.length === 1 && <Moved d={d} x={x2} y={a < b ? b - 6 : b + 17} end={s.x(to)} />}
          </g>
        );
      })}
    </g>
  );
}

/** Moved names a move at the head of its arrow, on the side that has room. */
function Moved({ d, x, y, end }: { d: Decision; x: number; y: number; end: number }) {
  const text = `${short(d.chain, 160)} ${d.done === null ? 'moves' : 'moved'}`;
  const side = x + 10 + text.length * 7.2 > end ? { 'text-anchor': 'end', x: x - 10 } : { x: x + 10 };
  return <text {...side} y={y}>{text}</text>;
}

/** Shortage draws how many chains lacked copies, or an owner. */
function Shortage({ all, lack, s, base, to }: { all: Risk[]; lack: string; s: Scale; base: number; to: number }) {
  const shown = all.filter((r) => r.t <= to);
  const peak = shown.reduce((a, b) => (b.short > a.short ? b : a), shown[0]);
  const worst = shown.reduce((a, b) => (b.gone > a.gone ? b : a), shown[0]);
  if (!peak) return null;
  const high = (n: number) => (n ? 4 + 22 * Math.sqrt(n / peak.short) : 0);
  let d = `M${s.x(shown[0].t)} ${base}`;
  shown.forEach((r, i) => (d += `V${base - high(r.short)}H${s.x(shown[i + 1]?.t ?? to)}`));
  const at = (r: Risk) => { // inside the area, or at its left if that is too narrow
    const x = s.x(r.t), wide = s.x(shown[shown.indexOf(r) + 1]?.t ?? to) - x;
    return wide < 120 && x > 160 ? { 'text-anchor': 'end', x: x - 6 } : { x: x + 6 };
  };
  return (
    <g>
      <path class="short" d={d + `V${base}Z`} />
      {shown.map((r, i) => r.gone > 0 && <line class="gone" x1={s.x(r.t)} x2={s.x(shown[i + 1]?.t ?? to)} y1={base + 0.5} y2={base + 0.5} />)}
      {peak.short > 0 && <text class="risk" {...at(peak)} y={base - 9}>{num(peak.short)} {lack}</text>}
      {worst.gone > 0 && <text class="risk gonetext" {...at(worst)} y={base + 15}>{num(worst.gone)} cannot be read</text>}
    </g>
  );
}

/** Tags names what happened, above the rows, in two lines. It gets no elections: a leader is named in its row. */
function Tags({ tags, s, span: { from, to }, bottom, end }: { tags: Event[]; s: Scale; span: Span; bottom: number; end: number }) {
  const free = [-99, -99]; // where each line has room again
  return (
    <g>
      {tags.slice().reverse().map((e) => {
        if (!e.tag || e.t < from || e.t > to) return null;
        const x = s.x(e.t), wide = Math.max(62, e.tag.length * 7.2 + 8), left = x + wide > end + 20; // what is due begins there
        const start = left ? x - wide : x, line = free[0] <= start ? 0 : free[1] <= start ? 1 : 2;
        if (line === 2) return <g class={'tag ' + (e.tone ?? '')}><line x1={x} x2={x} y1={58} y2={bottom} /></g>;
        free[line] = start + wide;
        const y = line ? 8 : 36, side = left ? { 'text-anchor': 'end', x: x - 4 } : { x: x + 4 };
        return (
          <g class={'tag ' + (e.tone ?? '')}>
            <line x1={x} x2={x} y1={y - 8} y2={bottom} />
            <text {...side} y={y}>{e.tag}</text>
            <text class="when" {...side} y={y + 13}>{clock(e.t)}</text>
          </g>
        );
      }).reverse() /* texts cover the later lines that cross them */}
    </g>
  );
}
