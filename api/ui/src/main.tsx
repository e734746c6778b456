// The page: it draws what live.ts knows, at the moment that state.ts says.
import { Fragment, h, render } from 'preact';
import { Overview as Present } from './api';
import { ChainPage } from './chain';
import { Live } from './live';
import { Overview } from './overview';
import { worldAt } from './model';
import { NodePage } from './node';
import { PastBar, Says, Top } from './parts';
import { Past } from './past';
import { PoolChainPage, PoolPage } from './pools';
import { bind, onKey, view } from './state';
import { parse } from './text';
import { Token } from './token';
import { disconnected, headline, sentence } from './words';

const root = document.getElementById('app')!;

function present(): Present | null {
  const text = root.dataset.overview;
  return text ? parse<Present>(text) : null;
}

let due = false;

/** draw draws the page soon, and no more than once. */
function draw() {
  if (due) return;
  due = true;
  requestAnimationFrame(() => {
    due = false;
    render(<App />, root);
  });
}

const live = new Live(present(), draw), past = new Past(live, draw);

function App() {
  if (live.via.state === 'token') return <Fragment><Top w={null} via={live.via} trying="" /><Token live={live} /></Fragment>;
  if (!live.film) {
    return (
      <Fragment>
        <Top w={null} via={live.via} trying={live.trying} />
        <main>{live.overview && <Says head={live.via.state === 'lost' ? disconnected(live.via) : headline(live.overview)} w={null} />}</main>
      </Fragment>
    );
  }
  const { now } = live.film, moment = view.at !== null && view.at < now ? past.at(view.at) : null;
  const f = past.filmAt(view.at), w = f && worldAt(f, moment?.t ?? now, moment?.chains);
  // While no node answers, a page is hidden and not removed, so that an open form keeps what was typed.
  const lost = !!view.page && !moment && live.via.state === 'lost';
  return (
    <Fragment>
      <Top w={w} via={live.via} trying={live.trying} />
      {moment && <PastBar t={moment.t} now={now} exact={!!moment.chains} live={live} />}
      {lost && <main><Says head={disconnected(live.via)} w={null} /></main>}
      <div hidden={lost}>
        {moment && live.film.older ? <Unknown why={`node ${live.via.node} runs an older version`} />
          : !f || !w || (moment && !w.nodes.length) ? <Unknown why={moment?.error ?? (f ? 'the cluster did not exist yet' : '')} />
          : view.page === 'pool' ? <PoolPage key={view.id} f={f} w={w} id={view.id} live={live} />
          : view.page === 'chain' && live.pooled && !w.chains.some((c) => c.id === view.id)
            ? <PoolChainPage key={view.id} f={f} w={w} id={view.id} live={live}><ChainPage f={f} w={w} id={view.id} live={live} /></PoolChainPage>
          : view.page === 'chain' ? <ChainPage key={view.id} f={f} w={w} id={view.id} live={live} />
          : view.page === 'node' ? <NodePage key={view.id} f={f} w={w} id={view.id} live={live} />
          : <Overview f={f} w={w} live={live} />}
      </div>
    </Fragment>
  );
}

/** Unknown stands for a moment that cannot be shown or, without a reason, is still being loaded. */
function Unknown({ why }: { why: string }) {
  const title = why ? 'That moment cannot be shown.' : 'Reading the history …';
  return <main><Says head={{ tone: 'blind', title, more: sentence(why) }} w={null} /></main>;
}

root.textContent = '';
bind(draw, (at) => past.filmAt(at));
addEventListener('resize', draw);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', draw);
addEventListener('keydown', onKey);
render(<App />, root);
void live.run();
