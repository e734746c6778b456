// What the visitor looks at. It is kept in the address, so that a link shows the same.
import { useLayoutEffect } from 'preact/hooks';
import { Event, Film, moments } from './model';
import { Span } from './loom';
import { fold } from './time';

export interface View {
  page: string; // '', chain, node or pool
  id: string;
  at: number | null; // null: now
  chain: string | null; // pointed at
  lit: Event | null;
  playing: boolean;
}

export const view: View = { page: '', id: '', at: null, chain: null, lit: null, playing: false };

let draw = () => {};
let film: (at: number | null) => Film | null = () => null;
let followed: Film | null = null;

/** useFilm makes stepping and replaying follow the film of a view, while that is shown. */
export function useFilm(f: Film | null) {
  useLayoutEffect(() => {
    followed = f;
    return () => void (followed = null);
  });
}

/** bind connects the view to the page. */
export function bind(redraw: () => void, filmAt: typeof film) {
  draw = redraw;
  film = (at) => followed ?? filmAt(at);
  addEventListener('hashchange', read);
  read();
}

function read() {
  const [path, query] = location.hash.slice(2).split('?'), [page, id] = path.split('/');
  const at = new URLSearchParams(query).get('at'), t = at ? Date.parse(at) : NaN;
  Object.assign(view, { page: page ?? '', id: new URLSearchParams(`id=${id ?? ''}`).get('id'), at: Number.isNaN(t) ? null : t, chain: null, lit: null });
  draw();
}

export function set(change: Partial<View>) {
  Object.assign(view, change);
  draw();
}

export function link(page: string, at = view.at): string {
  return `#/${page}${at === null ? '' : '?at=' + new Date(at).toISOString()}`;
}

/** go shows another page, at the same moment. */
export function go(page: string) {
  location.hash = link(page);
}

/** visit shows a moment; null is now. */
export function visit(at: number | null) {
  const f = film(null);
  view.at = f && at !== null && at >= f.now - 1 ? null : at;
  const page = view.page ? `${view.page}/${encodeURIComponent(view.id)}` : '';
  history.replaceState(null, '', link(page) === '#/' ? location.pathname : link(page));
  draw();
}

/** Moments closer together than this, in milliseconds, are one step. */
const STEP = 80;

/** step goes to the next moment at which something happened, or back. */
export function step(by: 1 | -1) {
  const f = film(view.at);
  if (!f) return;
  const at = view.at ?? f.now, all = moments(f);
  view.playing = false;
  if (by < 0) {
    const last = all.findLast((t) => t < at - 1);
    if (last === undefined) return f.from ? visit(f.from - 1) : undefined; // which loads the part before
    const first = all.find((t) => t > last - STEP)!;
    visit(first < last && last < at - STEP ? last : first);
  } else {
    const live = film(null)!, unloaded = at + 60000 < live.from ? [at + 60000] : []; // there, a step is a minute
    visit([...all, ...unloaded, ...moments(live)].find((t) => t > at + STEP) ?? null);
  }
}

/** The number of events that the time line shows on a wide screen. */
const SHOWN = 6;

/** spanOf returns the part of time that the time line shows: the last events, or those around at. */
export function spanOf(f: Film, at: number | null, shown = SHOWN): Span {
  const marked = f.story.filter((e) => e.tag && e.t >= f.from && e.t <= f.until), last = marked[Math.min(shown, marked.length) - 1]; // newest first
  const edge = (e?: Event) => (e ? e.t - 400 : (moments(f)[0] ?? f.until - 60000));
  if (at === null || at >= edge(last)) return { from: Math.min(edge(last), f.until - 1000), to: f.until };
  const i = marked.findIndex((e) => e.t <= at), k = i < 0 ? marked.length - 1 : i;
  const first = marked[Math.min(marked.length - 1, k + 2)], end = marked[k - Math.max(1, shown - 3)];
  return { from: Math.min(edge(first), at - 400), to: end ? end.t : f.until };
}

let timer = 0;

/** play shows what happened, along the folded axis, so that quiet time passes quickly. */
export function play() {
  clearInterval(timer);
  if (view.playing) return set({ playing: false });
  const f = film(view.at);
  if (!f) return;
  const range = spanOf(f, view.at), s = fold(moments(f), range.from, range.to, 0, 1000);
  let x = view.at === null ? 0 : s.x(view.at);
  view.playing = true;
  timer = window.setInterval(() => {
    if (!view.playing) return clearInterval(timer);
    x += 2.8;
    if (x < 1000) return visit(s.t(x));
    clearInterval(timer);
    view.playing = false;
    visit(range.to >= f.now ? null : range.to);
  }, 40);
}

const KEYS: Record<string, () => void> = {
  ArrowLeft: () => step(-1),
  ArrowRight: () => step(1),
  End: () => {
    view.playing = false;
    visit(null);
  },
  ' ': play,
  '/': () => document.querySelector<HTMLElement>('.find input')?.focus(),
  Escape: () => go(''),
};

/** onKey handles the keys that work everywhere on the page. */
export function onKey(e: KeyboardEvent) {
  const at = e.target as HTMLElement;
  if (/^(INPUT|TEXTAREA|SELECT)$/.test(at.tagName)) {
    if (e.key === 'Escape') at.blur();
    return;
  }
  if (e.key === ' ' && at.closest('button,summary,a')) return;
  if (KEYS[e.key] && !e.metaKey && !e.ctrlKey && !e.altKey) {
    e.preventDefault();
    KEYS[e.key]();
  }
}
