// One machine: may I stop it, what would follow, and the acts, each with its reason.
import { h } from 'preact';
import { Acts } from './acts';
import { useCanStop } from './ask';
import { Live } from './live';
import { Chain, Film, World } from './model';
import { NodeHas } from './needs';
import { Says, Story, To } from './parts';
import { Head, list, num, plural, sentence, span } from './words';

/** So many chains of a node are listed. */
const LISTED = 60;

export function NodePage({ f, w, id, live }: { f: Film; w: World; id: string; live: Live }) {
  const n = w.nodes.find((m) => m.id === id);
  // The overview does not know whether the services run that would take over what the node owns.
  const mustAsk = n?.up && w.leader && !w.past && live.overview?.status.owned.total;
  const asked = useCanStop(live, mustAsk ? id : null);
  if (!n) return <main><Says head={{ tone: 'blind', title: `There is no node “${id}”.`, more: `${plural(w.nodes.length, 'node')} exist.` }} w={null} /></main>;
  const trouble = !w.past && live.overview?.nodes.find((m) => m.id === id)?.trouble;
  const mine = w.chains.filter((c) => c.copies.has(id)).sort((a, b) => a.live - b.live);
  return (
    <main class="nodepage">
      <Says head={mayStop(f, w, id, mine, mustAsk ? asked : null)} w={w} />
      {trouble && <ul class="findings"><li class="short"><b>{trouble}</b></li></ul>}
      <NodeHas f={f} w={w} id={id} live={live} />
      <div class="two">
        {w.past ? <section><h2>Act on it</h2><p class="muted">That moment is over.</p></section> : <Acts live={live} w={w} node={n} />}
        <section>
          <h2>What it holds</h2>
          {!mine.length && <p class="muted">{n.copies ? `${num(n.copies)} copies` : 'Nothing'}.</p>}
          <ul class="held">{mine.slice(0, LISTED).map((c) => <li class={c.state}><To page={'chain/' + c.id}>{c.id}</To><span>{others(c, id)}</span></li>)}</ul>
          {mine.length > LISTED && <p class="muted">and {num(mine.length - LISTED)} more</p>}
        </section>
      </div>
      <Story f={f} w={w} about={id} />
    </main>
  );
}

function others(c: Chain, id: string): string {
  const rest = [...c.copies.keys()].filter((k) => k !== id).sort();
  return (c.owner === id ? (c.stale ? 'last known owner, ' : 'owner, ') : '') + (rest.length ? `also on ${list(rest)}` : 'only copy');
}

function mayStop(f: Film, w: World, id: string, mine: Chain[], asked: ReturnType<typeof useCanStop> | null): Head {
  const n = w.nodes.find((m) => m.id === id)!, can = f.stop.get(id), blocker = asked?.data?.blockers[0]?.text;
  if (n.state === 'sick') return { tone: 'short', title: `${id} is sick.`, more: 'Its copies count again as soon as the cause is gone.' };
  if (!n.up) return { tone: 'short', title: `${id} does not answer.`, more: 'Start it again with its old data directory, and its copies count at once.' };
  if (w.past) return { tone: 'well', title: n.servesOnly ? `${id} ran.` : `${id} held ${plural(n.copies, 'copy', 'copies')}.`, more: n.leads ? 'It led the cluster.' : '' };
  if (!w.leader) return { tone: 'short', title: `Do not stop ${id} now.`, more: 'Wait until there is a leader.' };
  if (w.stale) return { tone: 'blind', title: `It is not known whether ${id} may stop.`, more: 'Ask another node.' };
  if (!can?.ok || blocker) return { tone: 'short', title: `Do not stop ${id} yet.`, more: sentence(blocker ?? can?.why ?? '') };
  if (asked && !asked.data) return { tone: 'blind', title: `Asking the leader whether ${id} may stop.`, more: asked.error && sentence(asked.error) };
  const next = n.leads ? '; another node leads within a second' : '';
  if (n.servesOnly) return { tone: 'well', title: `You may stop ${id}.`, more: `Workers go on with the other servers${next}.` };
  const holds = mine.length || n.copies;
  const kept = holds ? `Its ${plural(holds, 'chain')} can be read elsewhere meanwhile${next}.` : `It holds nothing${next}.`;
  const when = n.eligibility === 'maintenance' ? 'before its maintenance ends' : `within ${span(f.settings.repairDelay)}`;
  return { tone: 'well', title: `You may stop ${id}.`, more: `${kept} If it is back ${when}, nothing is copied.` };
}
