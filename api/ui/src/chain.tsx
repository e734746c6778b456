// One chain: where it is, where it was, why there, and what would change that.
import { h } from 'preact';
import { APIChain, Explanation, Score } from './api';
import { Acts } from './acts';
import { useAnswer } from './ask';
import { Live } from './live';
import { Folds, lifeOf, short } from './loom';
import { Chain, Decision, Film, World, cooldownEnd, opens, terms } from './model';
import { ChainNeeds } from './needs';
import { isPhone, namesWidth, pageWidth } from './overview';
import { Rich, Says } from './parts';
import { Replicas, useStandings } from './replicas';
import { link, visit } from './state';
import { fold } from './time';
import { Head, clock, day, list, plural, sentence, span } from './words';

export function ChainPage({ f, w, id, live }: { f: Film; w: World; id: string; live: Live }) {
  const c = w.chains.find((x) => x.id === id), log = f.log.filter((d) => d.chain === id);
  const told = useStandings(live, w, c);
  if (!c && f.counts) { // the page does not know each chain
    const word = /^[A-Za-z0-9][\w.-]*$/.test(id) ? id : 'CHAIN'; // a link can have any text here, which a shell might run
    const more = `This cluster has too many chains for that. On the command line, “holdfast chain show ${word}” tells of it.`;
    return <main><Says head={{ tone: 'blind', title: `“${id}” is not shown here.`, more }} w={null} /></main>;
  }
  if (!c) {
    const head: Head = { tone: 'blind', title: w.past ? `There was no chain “${id}”.` : `There is no chain “${id}”.`, more: `${plural(w.chains.length + (w.past ? 0 : live.pooled), 'chain')} ${w.past ? 'existed then' : 'exist'}. It may have been created later, or deleted.` };
    return <main><Says head={head} w={null} /></main>;
  }
  return (
    <main class="chain">
      <Says head={(told && noWrites(told)) ?? where(f, w, c)} w={w} />
      <ChainNeeds f={f} w={w} id={id} live={live} />
      {told && <Replicas c={told} w={w} />}
      <section><h2>Where it was</h2><Past f={f} w={w} c={c} log={log} /></section>
      <div class="two">
        <div>
          <Why f={f} w={w} c={c} live={live} />
          {!w.past && c.owned && <Acts live={live} w={w} chain={c} />}
        </div>
        <Decisions f={f} w={w} log={log} />
      </div>
    </main>
  );
}

/** noWrites returns the head of a database that takes no writes, or null. */
function noWrites(c: APIChain): Head | null {
  const why = c.vacant?.why ?? c.replication?.no_writes;
  return why ? { tone: 'gone', title: `${c.id} ${c.vacant ? 'has no primary' : 'takes no writes'}.`, more: `${why[0].toUpperCase()}${why.slice(1)}.` } : null;
}

function where(f: Film, w: World, c: Chain): Head {
  const on = [...c.copies.values()].filter((k) => !k.pulling).sort((a, b) => (a.node < b.node ? -1 : 1));
  const live = on.filter((k) => k.live).map((k) => k.node), lost = on.filter((k) => !k.live).map((k) => k.node);
  const cool = cooldownEnd(f, c) - w.t;
  const owner = !c.owned ? '' : c.owner ? ` ${c.owner} owns it.` : w.past ? '' : ` It has no owner: ${c.vacant}.`;
  if (c.state === 'gone') {
    return { tone: 'gone', title: `${c.id} cannot be read.`, more: `${lost.length === 1 ? 'Its only copy is' : 'Its copies are'} on ${list(lost)}, which ${lost.length === 1 ? 'does' : 'do'} not answer.` };
  }
  if (!live.length) return { tone: 'blind', title: `${c.id} has no copy yet.`, more: `It wants ${c.desired}.` };
  if (w.stale) return { tone: 'blind', title: `${c.id} was last known on ${list(live)}.`, more: 'Only a leader counts which copies are live.' };
  if (c.state !== 'well') {
    return { tone: 'short', title: `${c.id} is on ${list(live)}.`, more: `It wants ${c.desired} copies. ${lost.length ? `The one on ${list(lost)} is out of reach.` : 'Another one is made.'}${owner}` };
  }
  const has = `It wants ${c.desired === 1 ? '1 copy, and has it' : `${c.desired} copies, and has them`}.`;
  return { tone: c.owned && !c.owner && !w.past ? 'gone' : 'well', title: `${c.id} is on ${list(live)}.`, more: has + owner + (cool > 0 ? ` It is in cooldown for another ${span(cool)}.` : '') };
}

export interface Held {
  node: string;
  from: number;
  ready: number;
  to: number;
}

/** heldBy returns when each node had the chain. */
function heldBy(f: Film, c: Chain, log: Decision[]): Held[] {
  const out: Held[] = [], open = new Map<string, Held>(), begin = log[0]?.t ?? f.now;
  const end = (node: string | null, t: number) => {
    const k = node === null ? undefined : open.get(node);
    if (k) k.to = t;
    else if (node !== null) out.push({ node, from: begin, ready: begin, to: t });
    if (node !== null) open.delete(node);
  };
  for (const d of log) {
    if (opens(d) && d.to) {
      const k = { node: d.to, from: d.t, ready: d.done ?? f.now, to: f.now };
      open.set(d.to, k);
      out.push(k);
    } else if (d.kind === 'complete' && d.from) end(d.from, d.t);
    else if (d.kind === 'drop') end(d.from, d.t);
    else if (d.kind === 'call-off') end(d.to, d.t);
  }
  const now = f.chains.find((x) => x.id === c.id);
  for (const k of now?.copies.values() ?? []) {
    if (!open.has(k.node) && !k.pulling) out.push({ node: k.node, from: begin, ready: begin, to: f.now });
  }
  return out;
}

function Past({ f, w, c, log }: { f: Film; w: World; c: Chain; log: Decision[] }) {
  const held = heldBy(f, c, log).filter((k) => f.members.some((m) => m.id === k.node));
  const nodes = f.members.filter((m) => held.some((k) => k.node === m.id)).map((m) => m.id);
  const ends = cooldownEnd(f, f.chains.find((x) => x.id === c.id) ?? c);
  return <Holdings f={f} w={w} id={c.id} log={log} held={held} nodes={nodes} ends={ends} />;
}

interface HoldingsProps {
  f: Film;
  w: World;
  id: string;
  log: Decision[];
  held: Held[];
  nodes: string[]; // the rows
  ends: number; // of its cooldown
  workers?: boolean; // the rows are their names
}

/** Holdings draws when each node or worker had a chain. */
export function Holdings({ f, w, id: chain, log, held, nodes, ends, workers }: HoldingsProps) {
  const width = pageWidth(), label = workers ? namesWidth() : isPhone() ? 34 : 132;
  const from = Math.min(...held.map((k) => k.from), f.now - 1000) - 300, s = fold(interesting(f, log), from, f.now, label + 6, width - 12);
  const row = 32, top = 46;
  const y = (id: string) => top + row * (nodes.indexOf(id) + 0.5), cool = top + row * nodes.length + 26, px = s.x(w.t);
  const moved = log.findLast((d) => d.kind === 'complete' && d.cause === 'balance');
  const scrub = (e: PointerEvent) => visit(s.t(e.clientX - (e.currentTarget as Element).getBoundingClientRect().left));
  return (
    <svg class="past" width={width} height={cool + 30} role="img" aria-label={`Where ${chain} was: ${held.map((k) => `${k.node} from ${clock(k.from)}${k.to < f.now ? ` to ${clock(k.to)}` : ''}`).join(', ')}`} onPointerDown={scrub} onPointerMove={(e: PointerEvent) => e.buttons && scrub(e)}>
      <Folds s={s} top={top} bottom={top + row * nodes.length} />
      {nodes.map((id) => (
        <g class="peg"><text class="node" x={0} y={y(id) + 5}>{workers && <title>{id}</title>}{short(id, label, workers)}</text><line class="rail" x1={label} x2={width - 12} y1={y(id)} y2={y(id)} /></g>
      ))}
      {terms(f).filter((l) => l.to > from).map((l) => {
        const a = s.x(Math.max(from, l.from)), b = s.x(l.to);
        return (
          <g class="reign">
            <line x1={a + 3} x2={Math.max(a + 3, b - 5)} y1={24} y2={24} />
            {b - a > 30 && <text x={a + 2} y={16}>{l.node} leads</text>}
            {l.from > from && <line class="cutline" x1={a} x2={a} y1={18} y2={cool + 10} />}
          </g>
        );
      })}
      {held.map((k) => (
        <g class="held">
          <rect class="pull" x={s.x(k.from)} width={Math.max(1.5, s.x(k.ready) - s.x(k.from))} y={y(k.node) - 5} height={10} />
          {lifeOf(f, k.node, k.ready, k.to).map((l) => <rect class={l.up ? 'have' : 'miss'} x={s.x(l.from)} width={Math.max(2, s.x(l.to) - s.x(l.from))} y={y(k.node) - 8} height={16} rx={3} />)}
        </g>
      ))}
      {moved && ends > f.now && (
        <g class="cool">
          <text class="small" x={0} y={cool + 5}>{label > 70 ? 'cooldown' : 'cool'}</text>
          <rect x={s.x(moved.t)} width={s.x(f.now) - s.x(moved.t)} y={cool - 5} height={10} />
          <text text-anchor="end" x={width - 12} y={cool + 22}>{kept(f, moved.t)}in cooldown until {clock(ends)}</text>
        </g>
      )}
      {w.past && <rect class="veil" x={px} y={top - 4} width={width - px} height={row * nodes.length + 46} />}
      <g class={'head' + (w.past ? ' past' : '')}><line x1={px} x2={px} y1={top - 8} y2={cool + 8} /><path d={`M${px - 6} ${top - 16}h12v7l-6 6l-6-6z`} /></g>
    </svg>
  );
}

/** Only what concerns the chain, its nodes or the leader gets room. */
function interesting(f: Film, log: Decision[]): number[] {
  return [...log, ...f.log.filter((d) => d.kind === 'leader' || d.kind === 'node')].map((d) => d.t);
}

/** A cooldown runs on when another node leads. */
function kept(f: Film, t: number): string {
  const then = terms(f).findLast((l) => l.from <= t);
  return then && f.leader && then.node !== f.leader ? `begun under ${then.node}, kept by ${f.leader}: ` : '';
}

/** onPageClock replaces the leader's countdown, which is as old as its answer, by the one that the head of the page shows. */
function onPageClock(text: string, e: Explanation, f: Film, w: World, c: Chain): string {
  const cooldown = e.gates.find((g) => !g.pass && g.name === 'cooldown' && g.cause === 'balance');
  if (!cooldown || !c.moved) return text;
  const left = cooldownEnd(f, c) - w.t;
  const state = left > 0 ? `is in cooldown for another ${span(left)}` : 'its cooldown has just ended';
  return text.replace(cooldown.text, `the chain was moved ${span(w.t - c.moved)} ago, and ${state}`);
}

function Why({ f, w, c, live }: { f: Film; w: World; c: Chain; live: Live }) {
  // The answer changes with the revision, and with time alone: above all when the cooldown ends.
  const path = `/v1/chains/${encodeURIComponent(c.id)}`;
  const every = Math.abs(cooldownEnd(f, c) - f.now) < 3000 ? 1000 : 10000;
  const key = `${live.overview?.status.revision} ${Math.floor(f.now / every)}`;
  const { data: e, error } = useAnswer<Explanation>(live, w.past || !f.leader ? null : `${path}/explain`, key);
  const spec = useAnswer<APIChain>(live, e ? path : null, key).data?.spec;
  if (w.past || !e) {
    return <section><h2>Why there</h2><p class="muted">{w.past ? 'The decisions tell why. The scores are those of now.' : !f.leader ? 'Only a leader can tell.' : error}</p></section>;
  }
  const floor = spec?.floor ?? (spec?.policy === 'lazy' ? f.settings.lazyFloor : f.settings.floor);
  const gap = spec?.gap ?? f.settings.gap;
  const worst = Math.min(floor, ...e.holders.map((s) => shown(s) ?? 1));
  const rule: Rule = { floor, from: worst, to: Math.min(1, worst + gap) };
  const pause = e.gates.find((g) => !g.pass && ['scorer', 'evict-after', 'evict-share'].includes(g.name) && !e.text.includes(g.text));
  return (
    <section class="scores">
      <h2>Why there</h2>
      <table>
        <thead class="hidden"><tr><th>Node</th><th>Score</th><th>Value</th><th>What limits it</th></tr></thead>
        <tbody>
          <tr class="cap"><td /><td class="plot"><svg width="100%" height="16" aria-hidden="true"><text x={percent(floor)} y="12">floor {floor}</text></svg></td><td /><td /></tr>
          {e.holders.map((s) => <Rated s={s} has rule={rule} w={w} />)}
          {e.candidates.length > 0 && <tr class="sep"><td colSpan={4}>other nodes</td></tr>}
          {e.candidates.slice(0, 8).map((s) => <Rated s={s} rule={rule} w={w} />)}
          <tr class="cap"><td /><td class="plot"><svg width="100%" height="16" aria-hidden="true"><text x={percent((rule.from + rule.to) / 2)} y="12">gap {gap}</text></svg></td><td /><td /></tr>
        </tbody>
      </table>
      <p class="muted">A copy moves if it is below the floor, and another node is better by more than the gap.</p>
      <p class="verdict"><b>{e.action === 'none' ? 'Nothing is done.' : `Next: ${e.action}.`}</b> {sentence(onPageClock(e.text, e, f, w, c))}</p>
      {pause && <p>{sentence(pause.text)}</p>}
      {e.goal?.other && <p class="muted">The goal “{e.goal.goal}” decides between {e.goal.node} ({e.goal.found}) and {e.goal.other} ({e.goal.other_found}).</p>}
      <details>
        <summary>{plural(e.gates.length, 'condition')} tried, in order</summary>
        <ul class="gates">{e.gates.map((g) => <li class={g.pass ? '' : 'no'}><span>{g.pass ? '✓' : '✕'}</span>{onPageClock(g.text, e, f, w, c)}</li>)}</ul>
      </details>
    </section>
  );
}

/** Rule is what the scores are measured by. The gap begins at the worst copy, or at the floor if none is below it. */
interface Rule {
  floor: number;
  from: number;
  to: number;
}

const percent = (score: number) => `${score * 100}%`;

/** shown is the one figure that people see for a node: its score, or its fitness if the server has added that. */
function shown(s: Score): number | null {
  const last = s.axes.at(-1);
  return last?.name === 'fitness' ? last.value : s.score;
}

/** against says what counts most against a node. */
function against(s: Score): string {
  if (s.score === null) return 'does not answer';
  const axis = s.axes.find((a) => a.name === s.limiting);
  if (!axis) return s.score === 1 ? 'nothing against it' : 'the scorer gives no reason';
  const own = `${+(axis.value ?? 1).toFixed(3)}`;
  if (axis.name === 'pushed') return `${own}, ${axis.input}`;
  return axis.input?.startsWith(axis.name) ? axis.input : `${axis.name}: ${axis.input || own}`;
}

function Rated({ s, has, rule, w }: { s: Score; has?: boolean; rule: Rule; w: World }) {
  const score = shown(s), at = percent(score ?? 0), why = s.why ?? against(s);
  return (
    <tr class={(has ? 'has' : 'not') + (s.score === null ? ' none' : '')}>
      <th scope="row"><Rich text={s.node} w={w} /></th>
      <td class="plot">
        <svg width="100%" height="30" aria-hidden="true">
          <rect class="gap" x={percent(rule.from)} width={percent(rule.to - rule.from)} y="0" height="30" />
          <line class="rail" x1="0" x2="100%" y1="15" y2="15" /><line class="floor" x1={percent(rule.floor)} x2={percent(rule.floor)} y1="0" y2="30" />
          {s.score !== null && <svg x={at}><rect class="score" x="-4" y="5" width="8" height="20" rx="4" /></svg>}
        </svg>
      </td>
      <td class="n">{score === null ? '' : score.toFixed(2)}</td>
      <td class="why">{why}</td>
    </tr>
  );
}

export function Decisions({ f, w, log }: { f: Film; w: World; log: Decision[] }) {
  const open = (e: MouseEvent, t: number) => {
    e.preventDefault();
    visit(t);
  };
  const page = 'chain/' + (log[0]?.chain ?? '');
  return (
    <section class="story">
      <h2>Every decision about it</h2>
      {!log.length && <p class="muted">None that is still in the log.</p>}
      <ol>
        {log.slice().reverse().map((d) => (
          <li key={d.revision} class={d.t > w.t ? 'later' : ''}>
            <a class="ev" href={link(page, d.t)} onClick={(e) => open(e, d.t)}>
              <time dateTime={new Date(d.t).toISOString()}>{day(d.t, f.now)}{clock(d.t)}</time>
              <span class="what"><b>{d.title}</b><span class="why">{d.why}</span></span><span class="took">#{d.revision}</span>
            </a>
          </li>
        ))}
      </ol>
    </section>
  );
}
