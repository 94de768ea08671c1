/** This learner among the members of a store. Clients find the other members by that list. */
import type { Change } from '../../../shared/kv/command.ts';
import type { Log } from '../../../shared/base/log.ts';
import { isStarted } from '../../../shared/kv/members.ts';
import type { Member } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { ServedStore } from './served-store.ts';

export class OwnMember {
  readonly #store: ServedStore;
  readonly #learner: number;
  readonly #usualId: (learner: number) => bigint;
  readonly #log: Log;
  /** Since this start. One that was removed stays away. */
  #state: 'new' | 'listed' | 'removed' = 'new';

  /** `usualId`: of a learner that has entered itself. */
  constructor(store: ServedStore, learner: number, usualId: (learner: number) => bigint, log: Log) {
    this.#store = store;
    this.#learner = learner;
    this.#usualId = usualId;
    this.#log = log;
  }

  /** The ids of those of these learners that are in the list. One that was taken over keeps the id that its operator was told. */
  idsOf(learners: readonly number[]): bigint[] {
    const members = this.#store.node.state.members.all;
    return learners.toSorted((a, b) => a - b).flatMap((learner) => this.#find(members, learner)?.ID ?? []);
  }

  /** Which of these learners clients take for the leader: the one that `MoveLeader` has named, or else the first. */
  leaderAmong(learners: readonly number[]): bigint {
    const ids = this.idsOf(learners);
    const named = this.#store.node.state.members.namedLeader;
    return ids.find((id) => id === named) ?? ids[0] ?? this.#usualId(Math.min(...learners));
  }

  /**
   * The list for clients. This learner is in it, at its present URL, before it has entered that: clients that take
   * their addresses from it must get one.
   */
  withSelf(members: Member[], url: string | undefined): Member[] {
    if (url === undefined) return members;
    const listed = this.#find(members, this.#learner);
    if (listed !== undefined) return members.map((each) => (each === listed ? { ...each, clientURLs: [url] } : each));
    if (this.#state !== 'new') return members;
    const [added, own] = [addedFor(members, url), this.#usual(url)];
    if (added === undefined) return [...members, own];
    return members.map((each) => (each === added ? { ...added, name: own.name, clientURLs: own.clientURLs } : each));
  }

  /** Brings the list up to date, where clients reach this learner at `url`. One call at a time. */
  async publish(url: string): Promise<void> {
    const { node } = this.#store;
    await node.ready();
    const next = (): Change | undefined => this.#next(node.state.members.all, url);
    if (next() === undefined) return;
    // An operator may have changed the list a moment ago.
    await node.barrier();
    const request = next();
    if (request === undefined) return;
    await node.submit({ request });
    this.#note(this.#find(node.state.members.all, this.#learner));
  }

  #next(members: readonly Member[], url: string): Change | undefined {
    const own = this.#find(members, this.#learner);
    const [name, clientURLs] = [nameOf(this.#learner), [url]];
    this.#note(own);
    if (own !== undefined) {
      if (own.clientURLs[0] === url) return undefined;
      // Those that an operator gave stay.
      const peerURLs = own.peerURLs.join() === own.clientURLs.join() ? clientURLs : own.peerURLs;
      return { $case: 'publish', value: { ...own, peerURLs, clientURLs } };
    }
    const added = addedFor(members, url);
    if (added !== undefined) return { $case: 'memberStart', value: { ...added, name, clientURLs } };
    return this.#state === 'removed' ? undefined : { $case: 'publish', value: this.#usual(url) };
  }

  #usual(url: string): Member {
    const learner = this.#learner;
    return { ID: this.#usualId(learner), name: nameOf(learner), peerURLs: [url], clientURLs: [url], isLearner: false };
  }

  #note(own: Member | undefined): void {
    if (own !== undefined) {
      this.#state = 'listed';
      this.#store.identity = { ...this.#store.identity, member: own.ID };
    } else if (this.#state === 'listed') {
      this.#state = 'removed';
      this.#log.warn(
        { log: this.#store.node.log },
        'this learner was removed from the members of a store. It still serves the store, and is listed again at its next start',
      );
    }
  }

  #find(members: readonly Member[], learner: number): Member | undefined {
    return members.find(({ name }) => name === nameOf(learner));
  }
}

export function nameOf(learner: number): string {
  return `learner-${learner}`;
}

/** The reverse of `nameOf`; undefined for a member that no learner has taken over. */
export function learnerNamed(name: string): number | undefined {
  const [, id] = /^learner-(\d+)$/.exec(name) ?? [];
  return id === undefined ? undefined : Number(id);
}

/**
 * The unstarted member with this URL, or else one on its host: operators of etcd give another port for peers than for
 * clients.
 */
function addedFor(members: readonly Member[], url: string): Member | undefined {
  const host = hostOf(url);
  const unstarted = members.filter((member) => !isStarted(member));
  return (
    unstarted.find(({ peerURLs }) => peerURLs.includes(url)) ??
    unstarted.find(({ peerURLs }) => peerURLs.map(hostOf).includes(host))
  );
}

/**
 * Only IPv6 addresses go through `URL`. A name can keep that busy for half a millisecond, and clients may add
 * thousands.
 */
function hostOf(url: string): string {
  const authority = url.slice(Math.max(url.indexOf('//') + 2, url.lastIndexOf('@') + 1));
  const address = `http://${/^\[[\da-f:.]+\]/i.exec(authority)?.[0] ?? ''}`;
  if (address.endsWith(']') && URL.canParse(address)) return new URL(address).hostname;
  return (authority.split(/[:/]/, 1)[0] ?? '').toLowerCase();
}
