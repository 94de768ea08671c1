/** Maintains this learner's entry in a store's member list, from which clients discover their endpoints. */
import type { Change } from '#shared/kv/command.ts';
import type { Log } from '#shared/base/log.ts';
import { isStarted } from '#shared/kv/members.ts';
import type { Member } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { ServedStore } from './served-store.ts';

export class OwnMember {
  readonly #store: ServedStore;
  readonly #learner: number;
  readonly #defaultId: (learner: number) => bigint;
  readonly #log: Log;
  /**
   * Whether this learner has been in the list since it started. Once removed, it does not add itself again until it
   * restarts.
   */
  #state: 'new' | 'listed' | 'removed' = 'new';

  /** `defaultId` returns the member id that a learner uses when it adds itself to the list. */
  constructor(store: ServedStore, learner: number, defaultId: (learner: number) => bigint, log: Log) {
    this.#store = store;
    this.#learner = learner;
    this.#defaultId = defaultId;
    this.#log = log;
  }

  /**
   * Returns the member ids of those of these learners that are in the list. A learner that took over a member from
   * `member add` keeps that member's id.
   */
  idsOf(learners: readonly number[]): bigint[] {
    const members = this.#store.node.state.members.all;
    return learners.toSorted((a, b) => a - b).flatMap((learner) => this.#find(members, learner)?.ID ?? []);
  }

  /**
   * Returns the member id to report as the leader: the target of `MoveLeader` if it is among these learners, and
   * otherwise the first of them.
   */
  leaderAmong(learners: readonly number[]): bigint {
    const ids = this.idsOf(learners);
    const named = this.#store.node.state.members.namedLeader;
    return ids.find((id) => id === named) ?? ids[0] ?? this.#defaultId(Math.min(...learners));
  }

  /**
   * Returns the member list for clients, with this learner at its current URL even before that is recorded in the
   * store. Clients that take their endpoints from the list must find at least one.
   */
  withSelf(members: Member[], url: string | undefined): Member[] {
    if (url === undefined) return members;
    const listed = this.#find(members, this.#learner);
    if (listed !== undefined) return members.map((each) => (each === listed ? { ...each, clientURLs: [url] } : each));
    if (this.#state !== 'new') return members;
    const [added, own] = [addedFor(members, url), this.#defaultMember(url)];
    if (added === undefined) return [...members, own];
    return members.map((each) => (each === added ? { ...added, name: own.name, clientURLs: own.clientURLs } : each));
  }

  /** Records `url` as this learner's address in the member list, if necessary. Calls must not overlap. */
  async publish(url: string): Promise<void> {
    const { node } = this.#store;
    await node.ready();
    const next = (): Change | undefined => this.#next(node.state.members.all, url);
    if (next() === undefined) return;
    // Catch up and decide again, because an operator may have changed the list a moment ago.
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
      // Keep peer URLs that an operator has set. Otherwise they follow the client URLs.
      const peerURLs = own.peerURLs.join() === own.clientURLs.join() ? clientURLs : own.peerURLs;
      return { $case: 'publish', value: { ...own, peerURLs, clientURLs } };
    }
    const added = addedFor(members, url);
    if (added !== undefined) return { $case: 'memberStart', value: { ...added, name, clientURLs } };
    return this.#state === 'removed' ? undefined : { $case: 'publish', value: this.#defaultMember(url) };
  }

  #defaultMember(url: string): Member {
    const learner = this.#learner;
    return {
      ID: this.#defaultId(learner),
      name: nameOf(learner),
      peerURLs: [url],
      clientURLs: [url],
      isLearner: false,
    };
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

/** Parses the learner id from a member's name. Returns undefined for a member that no learner has taken over. */
export function learnerNamed(name: string): number | undefined {
  const [, id] = /^learner-(\d+)$/.exec(name) ?? [];
  return id === undefined ? undefined : Number(id);
}

/**
 * Finds the member that `member add` created for this URL and that has not started yet. One on the same host matches
 * too, because etcd operators give a different port for peers than for clients.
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
 * Extracts the host from a URL. Only IPv6 addresses go through `URL`, because parsing a host name can take half a
 * millisecond, and clients may add thousands.
 */
function hostOf(url: string): string {
  const authority = url.slice(Math.max(url.indexOf('//') + 2, url.lastIndexOf('@') + 1));
  const address = `http://${/^\[[\da-f:.]+\]/i.exec(authority)?.[0] ?? ''}`;
  if (address.endsWith(']') && URL.canParse(address)) return new URL(address).hostname;
  return (authority.split(/[:/]/, 1)[0] ?? '').toLowerCase();
}
