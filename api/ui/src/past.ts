// Earlier moments, as the history of the node has them.
import { APIAct, APIChain, APIDecision, ChainList } from './api';
import { CHAINS_MAX, Live, PAGE, Refused, actOf, chainOf, logOf } from './live';
import { Chain, Film } from './model';
import { eventsOf } from './story';

/** A moment is loaded once the visitor has stayed there for so many milliseconds. */
const REST = 150;
/** A node may need this long to read days of history. */
const PATIENCE = 30000;
/** A cluster with more chains is not asked whether it had few enough to show each a short while ago. */
const HOPELESS = 10 * CHAINS_MAX;

/** What the node has said about a moment, so far. */
export interface Moment {
  t: number;
  node: string; // that is asked
  chains?: Chain[];
  error?: string;
}

export class Past {
  private moment: Moment = { t: NaN, node: '' };
  private earlier: Film | null = null; // a part of the history of which the live film knows too little

  constructor(private readonly live: Live, private readonly draw: () => void) {}

  /** The film that has a time, if one is loaded; null is now. */
  filmAt(t: number | null): Film | null {
    const { film } = this.live, part = this.earlier;
    if (!film || t === null || (t >= film.from && !film.counts)) return film;
    if (part && part.from <= t && t <= part.until) return part;
    return t >= film.from ? film : null;
  }

  /** Returns what is known of a moment, and loads the rest. */
  at(t: number): Moment {
    const { node } = this.live.via;
    if (t !== this.moment.t || node !== this.moment.node) {
      const m = (this.moment = { t, node });
      setTimeout(() => this.load(m), REST);
    }
    return this.moment;
  }

  private async load(m: Moment) {
    const known = this.filmAt(m.t);
    if (m !== this.moment || (known?.counts?.total ?? 0) > HOPELESS) return;
    try {
      const list = await this.list(m.t), chains = list.chains.map((c) => chainOf(c, () => 0));
      const part = known && !known.counts ? this.earlier : await this.part(m.t, list, chains);
      if (m !== this.moment) return;
      this.earlier = part;
      m.chains = chains;
    } catch (e) {
      if (e instanceof Refused && e.status === 400) m.error = e.message.replace(/^at: /, '');
      else setTimeout(() => this.load(m), 2000); // at the next node
    }
    this.draw();
  }

  private get<T>(what: string, query: string): Promise<T> {
    return this.live.call<T>(`/v1/${what}?consistency=stale&limit=${PAGE}&${query}`, undefined, 'GET', PATIENCE);
  }

  private async list(t: number): Promise<ChainList> {
    const chains: APIChain[] = [];
    for (let after = ''; chains.length < CHAINS_MAX; ) {
      const page = await this.get<ChainList>('chains', `at=${new Date(t).toISOString()}&after=${encodeURIComponent(after)}${this.live.unpooled}`);
      chains.push(...page.chains.filter((c) => !c.spec.pool));
      if (!page.next) return { ...page, chains };
      after = page.next;
    }
    throw new Refused(400, 'there were too many chains; “holdfast chain show CHAIN --at TIME” tells of each');
  }

  /** Loads the part of the history that ends at a time. */
  private async part(t: number, list: ChainList, chains: Chain[]): Promise<Film> {
    const until = 'until=' + new Date(t).toISOString(), now = this.live.film!;
    const [{ decisions, next }, { acts }, story] = await Promise.all([
      this.get<{ decisions: APIDecision[]; next: string | null }>('decisions', until), this.get<{ acts: APIAct[] }>('audit', until),
      this.live.storyOf('&' + until, PATIENCE),
    ]);
    const log = logOf(decisions, new Map(list.chains.map((c) => [c.id, c])));
    return {
      ...now, from: next ? Math.min(t, Date.parse(decisions.at(-1)!.wall_time) + 1) : 0, until: t,
      chains, log, counts: null, activity: null, leader: log.findLast((d) => d.kind === 'leader')?.to ?? null,
      story: [...now.story.filter((e) => e.t > t), ...eventsOf(story, now.now)],
      acts: [...acts.map(actOf).reverse(), ...now.acts.filter((a) => a.t > t)],
      members: list.nodes.map(({ id, state }) => ({
        zone: '', http: '', voter: false, weight: 1, ...now.members.find((m) => m.id === id),
        id, state: state ?? '', eligibility: 'eligible', copies: 0,
      })),
    };
  }
}
