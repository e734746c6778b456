// The acts that the page offers. Each asks for a reason, and first shows what can-stop says.
import { Fragment, h } from 'preact';
import { useState } from 'preact/hooks';
import { APIChain } from './api';
import { useCanStop } from './ask';
import { Live } from './live';
import { Chain, Node, World } from './model';
import { plural } from './words';

/** An act on a node or chain. */
interface Deed {
  name: string;
  says: string;
  path: string;
  method?: string;
  body?: Record<string, unknown>;
  field?: { name: string; label: string; value: string; type: 'text' | 'number'; options?: string[] };
}

function deedsOf(n: Node): Deed[] {
  const at = `/v1/nodes/${encodeURIComponent(n.id)}/`, all: Deed[] = [];
  if (n.eligibility === 'maintenance') all.push({ name: 'End maintenance', says: 'It is back.', path: at + 'maintenance', method: 'DELETE' });
  else {
    all.push({
      name: 'Maintenance', says: 'Back soon: nothing is copied meanwhile.', path: at + 'maintenance',
      field: { name: 'for', label: 'For how long', value: '15m', type: 'text' },
    });
  }
  if (/^dr/.test(n.eligibility)) all.push({ name: 'Cancel drain', says: 'It keeps what it still has, and stays cordoned.', path: at + 'drain', method: 'DELETE' });
  else all.push({ name: 'Drain', says: 'Its copies go elsewhere. Remove it before you stop it.', path: at + 'drain' });
  if (n.eligibility === 'eligible') all.push({ name: 'Cordon', says: 'Keeps what it has, gets nothing new.', path: at + 'cordon' });
  else if (n.eligibility !== 'maintenance') all.push({ name: 'Uncordon', says: 'It gets copies again.', path: at + 'uncordon' });
  all.push({
    name: 'Weight', says: `Now ${n.weight}. Less makes its chains leave.`, path: at + 'weight',
    field: { name: 'weight', label: 'Weight, from 0 to 1', value: String(n.weight), type: 'number' },
  });
  return all;
}

function handover(c: Chain): Deed[] {
  const to = [...c.copies.values()].filter((k) => k.live && k.node !== c.owner).map((k) => k.node).sort();
  return [{
    name: 'Hand over', says: c.owner ? `${c.owner} gives it back, and another node owns it.` : 'It has no owner now.',
    path: `/v1/chains/${encodeURIComponent(c.id)}/handover`, field: { name: 'to', label: 'To', value: '', type: 'text', options: to },
  }];
}

/** The leader chooses the next worker: there may be thousands. */
function handoverInPool(c: APIChain): Deed[] {
  return [{ name: 'Hand over', says: `${c.owner?.node} gives it back, and another worker owns it.`, path: `/v1/chains/${encodeURIComponent(c.id)}/handover` }];
}

/** Acts offers what can be done with a node or a chain. */
export function Acts({ live, w, node, chain, pooled }: { live: Live; w: World; node?: Node; chain?: Chain; pooled?: APIChain }) {
  const [chosen, choose] = useState(''), deeds = node ? deedsOf(node) : pooled ? handoverInPool(pooled) : handover(chain!), deed = deeds.find((d) => d.name === chosen);
  const close = () => {
    document.querySelector<HTMLElement>('.acts [aria-expanded=true]')?.focus();
    choose('');
  };
  return (
    <section class="acts">
      <h2>Act on it</h2>
      {!w.leader && <p class="muted">Nothing can be changed until a node leads.</p>}
      {deeds.map((d) => (
        <Fragment key={d.name}>
          <p><button aria-expanded={d === deed} disabled={!w.leader} onClick={() => choose(d === deed ? '' : d.name)}>{d.name}</button><span>{d.says}</span></p>
          {d === deed && <Confirm live={live} deed={d} node={node?.id ?? chain?.owner ?? null} done={close} />}
        </Fragment>
      ))}
    </section>
  );
}

/** Confirm shows what stopping the node would mean, and asks for the reason. */
function Confirm({ live, deed, node, done }: { live: Live; deed: Deed; node: string | null; done(): void }) {
  const [says, setSays] = useState(''), [busy, setBusy] = useState(false);
  const submit = async (e: SubmitEvent) => {
    e.preventDefault();
    const data = new FormData(e.currentTarget as HTMLFormElement), f = deed.field, body: Record<string, unknown> = { reason: data.get('reason') };
    if (f) {
      const value = String(data.get(f.name) ?? '');
      if (value) body[f.name] = f.type === 'number' ? Number(value) : value;
    }
    setBusy(true);
    try {
      await live.call(deed.path, body, deed.method ?? 'POST');
      done();
    } catch (x) {
      setSays((x as Error).message);
    }
    setBusy(false);
  };
  return (
    <form class="confirm" onSubmit={submit}>
      {node && <Stop live={live} node={node} />}
      {deed.field && <Field {...deed.field} />}
      <label>Why? It is kept with every move that follows.<input name="reason" placeholder="slow disk, ticket 4711" required pattern=".*\S.*" autocomplete="off" /></label>
      {says && <p class="refused" role="alert">{says}</p>}
      <p><button disabled={busy}>{deed.name} now</button><button type="button" onClick={done}>Leave it</button>{says && live.token && <button type="button" onClick={() => (live.token = '')}>Use another token</button>}</p>
    </form>
  );
}

function Field({ name, label, value, type, options }: NonNullable<Deed['field']>) {
  if (options) {
    return <label>{label}<select name={name}><option value="">whoever is best</option>{options.map((o) => <option>{o}</option>)}</select></label>;
  }
  const same = { name, required: true, defaultValue: value }; // with value, the next picture would undo what was typed
  return <label>{label}{type === 'number' ? <input {...same} type="number" min="0" max="1" step="any" /> : <input {...same} type="text" />}</label>;
}

/** Stop is what can-stop says of a node. */
function Stop({ live, node }: { live: Live; node: string }) {
  const { data, error } = useCanStop(live, node);
  if (!data) return <p class="muted" role="status">{error || `Asking what ${node} is needed for …`}</p>;
  if (data.ok) return <p role="status"><b>{node} may be stopped.</b> {plural(data.voters_left, 'voter')} would be left.</p>;
  return (
    <div class="blocked" role="status">
      <b>{node} may not be stopped now.</b>
      <ul>{data.blockers.slice(0, 3).map((b) => <li>{b.text}</li>)}</ul>
      {data.blockers_total > 3 && <span>and {plural(data.blockers_total - 3, 'more reason', 'more reasons')}</span>}
    </div>
  );
}
