// Parts that several pages use.
import { Fragment, h } from 'preact';
import { useState } from 'preact/hooks';
import { Live, Via } from './live';
import { Event, Film, World } from './model';
import { go, link, play, set, step, view, visit } from './state';
import { Head, clock, day, list, plural, span } from './words';

export function Mark() {
  return (
    <svg class="mark" width="15" height="24" viewBox="0 0 15 24" aria-hidden="true">
      <line x1="7.5" y1="3" x2="7.5" y2="21" />
      <rect x="5" y="0" width="5" height="7" rx="2.5" />
      <rect x="5" y="8.5" width="5" height="7" rx="2.5" />
      <rect x="5" y="17" width="5" height="7" rx="2.5" />
    </svg>
  );
}

/** A link inside the page that keeps the moment. */
export function To({ page, class: kind, children }: { page: string; class?: string; children?: unknown }) {
  return <a class={kind} href={link(page)}>{children as never}</a>;
}

/** Top has the way home, the search and how the page is connected. */
export function Top({ w, via, trying }: { w: World | null; via: Via; trying: string }) {
  const age = span(Date.now() - via.since);
  let says = `live from ${via.node}`, off = false;
  if (via.state === 'lost') {
    says = `no answer from ${via.node}${trying && trying !== via.node ? `, trying ${trying}` : ''}`;
    off = true;
  } else if (w && !w.past && !w.leader) {
    says = `${via.node}, without a leader`;
    off = true;
  } else if (w && !w.past && w.stale) {
    says = `last state known to ${via.node}`;
    off = true;
  }
  return (
    <header>
      <To page="" class="home"><Mark />holdfast</To>
      {w && <Find w={w} />}
      {via.node && <span class={'via' + (off ? ' off' : '')} title={`the last answer came ${age} ago`}><i />{says}</span>}
    </header>
  );
}

/** The most names that the search shows. */
const HITS_MAX = 8;

function Find({ w }: { w: World }) {
  const [find, setFind] = useState('');
  const nodes = find ? w.nodes.filter((n) => n.id.includes(find)).slice(0, HITS_MAX) : [];
  const chains = find ? w.chains.filter((c) => c.id.includes(find)).slice(0, HITS_MAX) : [];
  const hits = [
    ...nodes.map((n) => ({ id: n.id, page: 'node/', says: !n.up ? 'no answer' : n.servesOnly ? 'node' : plural(n.copies, 'copy', 'copies') })),
    ...w.pools.filter((p) => find && p.id.includes(find)).map((p) => ({ id: p.id, page: 'pool/', says: w.stale ? 'pool' : `pool, ${plural(p.workers, 'worker')}` })),
    ...chains.map((c) => ({ id: c.id, page: 'chain/', says: `on ${list([...c.copies.keys()].sort())}` })),
  ].slice(0, HITS_MAX);
  const open = (page: string) => {
    setFind('');
    (document.activeElement as HTMLElement).blur(); // so that the keys of the page work
    go(page);
  };
  const submit = (e: SubmitEvent) => {
    e.preventDefault();
    if (hits[0]) open(hits[0].page + hits[0].id);
    else if (find) open('chain/' + encodeURIComponent(find));
  };
  return (
    <form class="find" role="search" onSubmit={submit}>
      <input value={find} onInput={(e) => setFind(e.currentTarget.value)} placeholder="Find a chain or a node" aria-label="Find a chain or a node" />
      <kbd>/</kbd>
      {hits.length > 0 && (
        <ul>{hits.map((x) => <li><a href={link(x.page + x.id)} onClick={() => setFind('')}><b>{x.id}</b><span>{x.says}</span></a></li>)}</ul>
      )}
    </form>
  );
}

/** PastBar says that the page shows an earlier moment. */
export function PastBar({ t, now, exact, live }: { t: number; now: number; exact: boolean; live: Live }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    if (!navigator.clipboard) return void prompt('The link to this moment', live.address); // without https
    await navigator.clipboard.writeText(live.address);
    setCopied(true);
    setTimeout(() => setCopied(false), 2000);
  };
  return (
    <div class="pastbar" role="status">
      <b>{day(t, now)}{clock(t, true)}</b>
      <span>{span(now - t)} ago{exact && ', as the log has it'}</span>
      <button class="copy" onClick={copy}>{copied ? 'Copied' : 'Copy a link to this moment'}</button>
      <button onClick={() => visit(null)}>Back to now <kbd>End</kbd></button>
    </div>
  );
}

/** Says is the sentence that a page begins with. */
export function Says({ head, w }: { head: Head; w: World | null }) {
  document.title = head.title.replace(/\.$/, '') + ' · holdfast';
  return (
    <section class={'say ' + head.tone} aria-live="polite">
      <h1>{head.title.split(/(?<=[.:]) /).map((s) => <span><Rich text={s} w={w} /> </span>)}</h1>
      {head.more && <p><Rich text={head.more} w={w} /></p>}
    </section>
  );
}

const known = new WeakMap<World, Map<string, string>>();

/** pagesOf returns the pages of all names. */
function pagesOf(w: World): Map<string, string> {
  let pages = known.get(w);
  if (!pages) {
    pages = new Map([
      ...w.pools.map((p) => [p.id, 'pool/' + p.id] as const), ...w.chains.map((c) => [c.id, 'chain/' + c.id] as const),
      ...w.nodes.map((n) => [n.id, 'node/' + n.id] as const),
    ]);
    known.set(w, pages);
  }
  return pages;
}

/** Rich makes the names in a sentence lead to what they name. */
export function Rich({ text, w }: { text: string; w: World | null }) {
  if (!w) return <Fragment>{text}</Fragment>;
  const pages = pagesOf(w);
  return (
    <Fragment>
      {text.split(/([A-Za-z0-9][\w.-]*[A-Za-z0-9]|[A-Za-z0-9])/).map((s) => (pages.has(s) && !PLAIN.has(s) ? <To page={pages.get(s)!} class="id">{s}</To> : s))}
    </Fragment>
  );
}

/** Words of our sentences, which may be names, too. */
const PLAIN = new Set(['a', 'chain', 'copy', 'node', 'copies', 'one', 'all', 'is', 'not', 'data', 'log', 'pool', 'worker', 'workers']);

export function Transport() {
  return (
    <div class="transport">
      <button title="One step back" aria-label="One step back" onClick={() => step(-1)}>‹</button>
      <button class="play" onClick={play}>{view.playing ? 'Pause' : 'Replay'}</button>
      <button title="One step on" aria-label="One step on" onClick={() => step(1)}>›</button>
    </div>
  );
}

/** The most events that the list shows. */
const EVENTS_MAX = 30;

/** Story lists what happened, and why. About limits it to a node. */
export function Story({ f, w, about }: { f: Film; w: World; about?: string }) {
  const mentions = (e: Event): boolean => !about || e.nodes.includes(about) || e.kids.some(mentions);
  const all = f.story.filter(mentions), later = all.filter((e) => e.t > w.t).length, seen = all.slice(later, later + EVENTS_MAX);
  return (
    <section class="story" aria-label="What happened, and why">
      <h2>What happened, and why</h2>
      {!all.length && <p class="muted">{f.older ? 'This node runs an older version. Ask: holdfast decisions' : 'Nothing that is still in the log.'}</p>}
      <ol>
        {later > 0 && <li class="ahead">{plural(later, 'thing')} happened after this moment.</li>}
        {seen.map((e) => (
          <li key={e.t + e.title}>
            <Line e={e} now={f.now} />
            {e.kids.length > 0 && <ol>{e.kids.filter((k) => k.t <= w.t).map((k) => <li><Line e={k} now={f.now} /></li>)}</ol>}
          </li>
        ))}
      </ol>
    </section>
  );
}

function Line({ e, now }: { e: Event; now: number }) {
  const open = (x: MouseEvent) => {
    x.preventDefault();
    visit(e.end);
  };
  const page = view.page ? `${view.page}/${view.id}` : '';
  return (
    <a class={'ev ' + e.tone} href={link(page, e.end)} onClick={open} onMouseEnter={() => set({ lit: e })} onMouseLeave={() => set({ lit: null })}>
      <time dateTime={new Date(e.t).toISOString()}>{day(e.t, now)}{clock(e.t)}</time>
      <span class="what"><b>{e.title}</b>{e.why && <span class="why">{e.why}</span>}</span>
      {e.took && <span class="took">{e.took}</span>}
    </a>
  );
}
