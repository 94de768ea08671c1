/**
 * Presents a cluster whose stores are spread over groups of learners (R19) as one source. The first learner supplies
 * the logs that all learners have, and its own group's stores. Each other store comes from the first learner of its
 * group that responds.
 */
import { SynodError } from '#shared/base/errors.ts';
import { storeLog, storeNumber } from '#shared/kv/log.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import { DEFAULT_STORE, isStoreLog } from '#shared/machine/stores.ts';
import type { StoresList } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP, groupsOf, isDefaultPlacement } from '#shared/membership/groups.ts';
import type { Placement } from '#shared/membership/groups.ts';
import type { Copy } from '#shared/replica/parts.ts';
import type { Learner, Listing, Question, Source } from './learner.ts';

type Open = () => Learner;

interface Connected {
  readonly open: Open;
  readonly learner: Learner;
}

/** Maximum number of a group's stores that an error message names. */
const NAMED_MAX = 5;

/** The error when no learner can be read in a group that has a store. */
export class Uncovered extends SynodError {}

export class GroupedSource implements Source {
  readonly #first: Connected;
  /** The other learners, in the order in which they are tried. */
  readonly #others: readonly Open[];
  /** All open connections, so that `close` also interrupts a listing that is still trying learners. */
  readonly #opened = new Map<Open, Learner>();
  /** The learner in use for each group, and the placements, as of the last listing. */
  #byGroup: ReadonlyMap<string, Open> = new Map();
  #placements: readonly Placement[] = [];
  /** The cached list of stores. It can have megabytes, so it is fetched again only when its log has grown. */
  #stores: { readonly applied: number; readonly list: StoresList } | undefined;
  #isClosed = false;

  constructor(first: Open, others: readonly Open[]) {
    this.#first = { open: first, learner: this.#connect(first) };
    this.#others = others;
  }

  get address(): string {
    return this.#first.learner.address;
  }

  cluster(): Promise<string> {
    return this.#first.learner.cluster();
  }

  /**
   * Lists the logs of all groups. Rejects if no learner responds in a group that has a store. The returned placements
   * omit the target groups of moves in progress.
   */
  async list(cluster: string): Promise<Listing> {
    const first = await this.#first.learner.list(cluster);
    const placements = withoutMoves(first.placements);
    const missing = await this.#storesElsewhere(cluster, first);
    const byGroup = new Map([[first.group, this.#first.open]]);
    const logs = [...first.logs];
    let { doubt } = first;
    let cause = 'none is among the endpoints';
    for (const open of new Set([...this.#byGroup.values(), ...this.#others])) {
      if (open === this.#first.open) continue;
      const listing = missing.size === 0 ? undefined : await this.#connect(open).list(cluster).catch(asFailure);
      if (listing instanceof SynodError) cause = listing.message;
      else if (listing !== undefined && missing.has(listing.group)) {
        // Use this learner only if its placements match. As a move ends, two learners with different lists may each
        // omit the store, expecting the other to have it.
        if (JSON.stringify(withoutMoves(listing.placements)) === JSON.stringify(placements)) {
          missing.delete(listing.group);
          byGroup.set(listing.group, open);
          logs.push(...listing.logs.filter(({ log }) => isStoreLog(log)));
          doubt ??= listing.doubt;
          continue;
        }
        cause = 'the learners do not agree yet on the groups of the stores';
      }
      this.#opened.get(open)?.close();
      this.#opened.delete(open);
    }
    if (missing.size > 0)
      throw new Uncovered('UNAVAILABLE', `${[...missing].map(describeUncovered).join('; ')} (${cause})`);
    [this.#byGroup, this.#placements] = [byGroup, placements];
    return { logs, doubt, group: first.group, placements };
  }

  async isEnded(cluster: string, log: string): Promise<boolean> {
    const learner = this.#findHolder(log);
    if (learner !== undefined) return learner.isEnded(cluster, log);
    // The store's group may be gone after its last store was deleted, and only that group could answer. Consult the
    // list of stores instead.
    const { stores, last } = await this.#first.learner.stores(cluster);
    const number = storeNumber(log) ?? Infinity;
    return number <= last && ![DEFAULT_STORE, ...stores].some((store) => store.number === number);
  }

  copy(cluster: string, question: Question): Copy {
    const learner = this.#findHolder(question.log);
    if (learner === undefined) throw new SynodError('UNAVAILABLE', `no learner is known for log "${question.log}"`);
    return learner.copy(cluster, question);
  }

  /** Returns a source for the same learners with separate connections, so that a snapshot survives a failed round. */
  fork(): GroupedSource {
    const fork = new GroupedSource(this.#first.open, this.#others);
    [fork.#byGroup, fork.#placements] = [this.#byGroup, this.#placements];
    return fork;
  }

  close(): void {
    this.#isClosed = true;
    for (const learner of this.#opened.values()) learner.close();
  }

  #connect(open: Open): Learner {
    if (this.#isClosed) throw new SynodError('CANCELLED', 'the connections to the learners are closed');
    return this.#opened.getOrInsertComputed(open, () => open());
  }

  #findHolder(log: string): Learner | undefined {
    if (!isStoreLog(log)) return this.#first.learner;
    const open = this.#byGroup.get(groupsOf({ placements: this.#placements }, log)[0] as string);
    return open && this.#connect(open);
  }

  /** Returns the names of the stores that are not in the first learner's group, by group. */
  async #storesElsewhere(cluster: string, first: Listing): Promise<Map<string, string[]>> {
    const byGroup = new Map<string, string[]>();
    // Without groups, skip the list of stores, so that the backup keeps working even if that list is damaged.
    if (first.group === DEFAULT_GROUP && first.placements.length === 0) return byGroup;
    const applied = first.logs.find(({ log }) => log === STORES_LOG)?.applied ?? 0;
    if (this.#stores?.applied !== applied) this.#stores = { applied, list: await this.#first.learner.stores(cluster) };
    for (const { name, number } of [DEFAULT_STORE, ...this.#stores.list.stores]) {
      const group = groupsOf(first, storeLog(number))[0] as string;
      if (group !== first.group) byGroup.getOrInsert(group, []).push(name);
    }
    return byGroup;
  }
}

function withoutMoves(placements: readonly Placement[]): Placement[] {
  return placements
    .map(({ log, groups }) => ({ log, groups: groups.slice(0, 1) }))
    .filter((each) => !isDefaultPlacement(each));
}

function asFailure(error: unknown): SynodError {
  if (error instanceof SynodError) return error;
  throw error;
}

function describeUncovered([group, names]: readonly [string, readonly string[]]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  const stores =
    names.length === 1 ? `store ${names.join()} is` : `stores ${names.slice(0, NAMED_MAX).join(', ')}${more} are`;
  return `${stores} not covered: no learner of group ${group} can be read`;
}
