/**
 * R18: the members of a role as a proposer or learner sees them. The cluster's member list decides who is a member. For
 * addresses, the settings or DNS take precedence over that list.
 */
import { listedIds, resolveAddresses } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import type { Directory, Watcher } from './directory.ts';

export class ListedDirectory {
  /** Addresses by id. A listed member is missing here while neither the list nor DNS has an address for it. */
  members: ReadonlyMap<number, string> = new Map();
  /** The ids of all members. */
  ids: readonly number[] = [];
  readonly #role: 'proposer' | 'learner';
  readonly #settings: Directory;
  #list: ClusterMembers | undefined;
  #watcher: Watcher | undefined;

  /** Until this process has the cluster's member list, the members are those that `settings` names. */
  constructor(role: 'proposer' | 'learner', settings: Directory, list?: ClusterMembers) {
    this.#role = role;
    this.#settings = settings;
    this.#list = list;
    this.#update();
  }

  /**
   * Whether `ids` is known to contain every member. DNS alone cannot prove that, because it omits a pod that is waiting
   * for a node.
   */
  get isComplete(): boolean {
    return this.#list !== undefined || this.#settings.isFixed;
  }

  get isAsked(): boolean {
    return this.#settings.isAsked;
  }

  get trouble(): string | undefined {
    return this.#settings.trouble;
  }

  /** Notifies the watcher whenever a member joins, leaves or changes its address. */
  watch(watcher: Watcher): void {
    this.#watcher = watcher;
    this.#settings.watch({ onMember: () => this.#update(), answers: watcher.answers });
  }

  adopt(list: ClusterMembers): void {
    this.#list = list;
    this.#update();
  }

  stop(): void {
    this.#watcher = undefined;
    this.#settings.stop();
  }

  #update(): void {
    const [list, named] = [this.#list, this.#settings.members];
    const [ids, members] = [this.ids, this.members];
    this.ids = list === undefined ? [...named.keys()] : listedIds(list, this.#role);
    this.members = list === undefined ? named : resolveAddresses(list, this.#role, named);
    for (const id of new Set([...ids, ...this.ids])) {
      const address = this.members.get(id);
      if (address !== members.get(id) || ids.includes(id) !== this.ids.includes(id))
        this.#watcher?.onMember(id, address);
    }
  }
}
