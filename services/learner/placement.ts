/**
 * Decides which stores this learner holds (R19). When a store moves to another group, this learner stops following it
 * at once. It keeps the data, and serves copies of it, until every learner of the new group has all of it on disk. So
 * moving a store cannot lose a value.
 */
import type { Log } from '#shared/base/log.ts';
import { SynodError } from '#shared/base/errors.ts';
import { follows, groupsOf, owns } from '#shared/membership/groups.ts';
import { groupOfLearner, learnersIn } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { Learner } from '#shared/paxos/learner.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { Learned } from '#shared/wire/gen/synod/v1/learner.ts';
import type { Agreement } from './compare/agreement.ts';

interface Node {
  readonly id: number;
  readonly replica: Replica;
  readonly machine: Learner;
  readonly agreement: Agreement;
  readonly comparison: { changed(log: string): void };
  /** Removes a log from this learner only. */
  dropStore(log: string): void;
}

/**
 * The new group needs at least this many learners before a store is dropped here. A group may have shrunk to one by
 * accident, if the others restarted without their `group` setting.
 */
const HOLDERS_MIN = 2;

export class Placement {
  readonly group: string;
  readonly #node: Node;
  readonly #log: Log;
  /**
   * For each store that has left this group but is still on disk here: the durable positions that its new holders have
   * reported since, by learner id.
   */
  readonly #leaving = new Map<string, Map<number, number>>();

  constructor(node: Node, group: string, log: Log) {
    this.#node = node;
    this.group = group;
    this.#log = log;
  }

  get #list(): ClusterMembers | undefined {
    return this.#node.replica.known.members();
  }

  /** The logs of the stores that have left this group, and are still here. */
  get leaving(): Iterable<string> {
    return this.#leaving.keys();
  }

  /** Whether this learner receives and applies the log's values. */
  follows(log: string): boolean {
    return follows(this.#list, this.group, log);
  }

  /**
   * Like `follows`, but false for a store that is still moving to this group. Such a store is expected to lack slots.
   */
  owns(log: string): boolean {
    return owns(this.#list, this.group, log);
  }

  /** Throws UNAVAILABLE if this learner does not follow the log, so that the client tries another learner. */
  requireFollowed(log: string): void {
    if (this.follows(log)) return;
    const groups = groupsOf(this.#list, log).join(' and ');
    const text = `log "${log}" is held by the learners of group ${groups}, and this one is in group ${this.group}`;
    throw new SynodError('UNAVAILABLE', text);
  }

  /** Whether another learner follows the log. */
  isFollowedBy(learner: number, log: string): boolean {
    return this.#list === undefined || follows(this.#list, groupOfLearner(this.#list, learner), log);
  }

  isOwnedBy(learner: number, log: string): boolean {
    return this.#list === undefined || owns(this.#list, groupOfLearner(this.#list, learner), log);
  }

  /**
   * Whether to compare this log's digests with another learner. A store's digests are compared only within a group
   * (R11).
   */
  isPeer(learner: number, log: string): boolean {
    return !isStoreLog(log) || this.#list === undefined || groupOfLearner(this.#list, learner) === this.group;
  }

  /** Returns the value for `Learned.placedBy`: the number of the list of members that places this store here, or 0. */
  placedBy(log: string): number {
    return isStoreLog(log) && this.owns(log) ? (this.#list?.number ?? 0) : 0;
  }

  /**
   * Call this at startup and for each new list of members. It discards earlier reports, because their senders may have
   * dropped the store since.
   */
  onMembers(): void {
    const { id, agreement } = this.#node;
    const peers = this.#list && learnersIn(this.#list, this.group);
    agreement.groupSize = peers && new Set([id, ...peers]).size;
    this.#leaving.clear();
  }

  /**
   * Records a new holder's durable position, but only if it has the same list of members. Otherwise, if a store moves
   * back, each of two groups could drop it on the strength of the other's report.
   */
  onReport(learner: number, { log, held, placedBy }: Learned): void {
    if (placedBy === this.#list?.number) this.#leaving.get(log)?.set(learner, held);
  }

  /** Drops the stores that have left this group once their new holders have them. Call this about once a second. */
  tick(): void {
    const { replica, machine } = this.#node;
    for (const { log } of [...replica.logsWithRows(), ...machine.unsettled()])
      if (!this.follows(log)) this.#leaving.getOrInsert(log, new Map());
    for (const [log, reports] of this.#leaving) {
      if (!this.#isHeldElsewhere(log, reports)) {
        this.#node.comparison.changed(log);
        continue;
      }
      this.#leaving.delete(log);
      this.#node.dropStore(log);
      this.#log.info({ log }, 'a store of another group is removed from this learner');
    }
  }

  #isHeldElsewhere(log: string, reports: ReadonlyMap<number, number>): boolean {
    const holders = this.#list === undefined ? [] : learnersIn(this.#list, groupsOf(this.#list, log)[0] as string);
    const applied = this.#node.replica.progress(log)?.next ?? 0;
    return holders.length >= HOLDERS_MIN && holders.every((learner) => (reports.get(learner) ?? -1) >= applied);
  }
}
