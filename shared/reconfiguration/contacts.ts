/**
 * Acceptors exchange their status (`Standing`) every second. That is how all of them learn of a new configuration (R17)
 * or member list (R18), and how an empty disk in the place of a member is noticed.
 */
import { holdBothQuorums, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import { changeText } from '#shared/membership/differences.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { WAY_OUT } from '#shared/membership/refusals.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';
import { gather, setOf } from './peer.ts';
import type { Peer } from './peer.ts';

/** The id and address at which an acceptor is expected, whichever disk it runs on. */
export type Endpoint = Pick<ConfigurationMember, 'acceptor' | 'address' | 'isPinned'> & { readonly disk?: string };

/** The interface through which the reconfiguration code accesses its own acceptor. */
export interface Own {
  readonly acceptor: number;
  readonly disk: string;
  /** The configurations that this acceptor knows, oldest first. */
  readonly history: readonly Configuration[];
  /** The next configuration that this acceptor has voted for, if any. */
  readonly proposed: Configuration | undefined;
  /**
   * The newest member list that this acceptor knows to be chosen, and the list that it uses. They differ only until the
   * first list is chosen.
   */
  readonly members: { readonly chosen: ClusterMembers; readonly list: ClusterMembers };
  /** The acceptors in this acceptor's settings. */
  readonly listed: readonly Endpoint[];
  /** Throws UNAVAILABLE while this acceptor is starting or stopping. */
  requireRunning(): void;
  /** Returns the address at which this acceptor reaches another one. */
  addressOf(endpoint: Endpoint): string;
  peerOf(endpoint: Endpoint): Peer;
  /** Takes note of configurations that are chosen. */
  learn(history: readonly Configuration[]): void;
  /** Takes note of a list of members that is chosen. Call `learn` first. */
  learnMembers(members: ClusterMembers): void;
  /** Takes note of a successor that some acceptor has voted for. */
  learnVote(successor: Configuration): void;
}

export interface Contact {
  readonly standing: Standing;
  /** When this disk first answered at the endpoint, and when it last did. */
  readonly since: number;
  readonly at: number;
}

/**
 * Milliseconds between exchanges with former members. They are still contacted because they may not know that they were
 * removed, or may have lost that with their disks. They can also name the current members to an acceptor that was down
 * for long.
 */
const FORMER_MS = 5_000;

export class Contacts {
  readonly #own: Own;
  readonly #clock: Clock;
  /** The last contact with each endpoint, keyed by id and address. */
  readonly #contacts = new Map<string, Contact>();
  #formerAt = -Infinity;
  /**
   * The id of the newest configuration, when this acceptor began to contact its members, and a message if too few of
   * them reply.
   */
  #asking: { readonly id: string; readonly since: number; trouble?: string | undefined } | undefined;

  constructor(own: Own, clock: Clock) {
    this.#own = own;
    this.#clock = clock;
  }

  /** Returns the last reply from an endpoint, if there was one. */
  lastContact(endpoint: Endpoint): Contact | undefined {
    return this.#contacts.get(this.#key(endpoint));
  }

  /**
   * A message for operators if too few members of the newest configuration have replied for a while. Always undefined
   * in the first configuration.
   */
  get withoutQuorum(): string | undefined {
    return this.#asking?.id === this.#own.history.at(-1)?.id ? this.#asking?.trouble : undefined;
  }

  /** Exchanges the status with the other acceptors. Call it every second. */
  tick(): void {
    const now = this.#clock.now();
    const { history, listed } = this.#own;
    const newest = history.at(-1);
    const former = now - this.#formerAt < FORMER_MS ? [] : [...this.#needed(), ...listed];
    if (former.length > 0) this.#formerAt = now;
    void this.ask([...(newest?.members ?? listed), ...former]);
    for (const [key, { at }] of this.#contacts) if (now - at > 100 * FORMER_MS) this.#contacts.delete(key);
    if (newest !== undefined && newest.number > 1) this.#count(newest, now);
    else this.#asking = undefined;
  }

  #count(newest: Configuration, now: number): void {
    const { id, members } = newest;
    if (this.#asking?.id !== id) this.#asking = { id, since: now };
    if (now - this.#asking.since < FORMER_MS) return;
    const isThere = this.#hasAnswered.bind(this);
    const unreachable = members.flatMap((member) => (isThere(member) ? [] : member.acceptor));
    this.#asking.trouble = holdBothQuorums(newest, isThere)
      ? undefined
      : withoutQuorum(this.#own.history, newest, unreachable);
  }

  /** Returns the status of each of these members that has replied recently from the expected disk. */
  standings(members: readonly ConfigurationMember[]): Standing[] {
    return members.flatMap((member) => (this.#hasAnswered(member) ? (this.lastContact(member)?.standing ?? []) : []));
  }

  #hasAnswered(member: ConfigurationMember): boolean {
    const contact = this.lastContact(member);
    return contact?.standing.disk === member.disk && this.#clock.now() - contact.at <= FORMER_MS;
  }

  /**
   * Exchanges the status with the current members, and with the previous ones while a change is unfinished. Resolves
   * with the replies that arrived.
   */
  askAll(): Promise<readonly Standing[]> {
    return this.ask([...this.#needed(), ...(this.#own.history.at(-1)?.members ?? [])]);
  }

  /**
   * Returns the members of the previous configuration until the change is finished. They are not called after that,
   * because their addresses may be reassigned, and calls carry the cluster's secret.
   */
  #needed(): readonly ConfigurationMember[] {
    const [newest, previous] = [-1, -2].map((at) => this.#own.history.at(at));
    if (newest === undefined || previous === undefined) return [];
    const complete = newest.members.flatMap((member, position) => {
      const { number, disk, isComplete = false } = this.lastContact(member)?.standing ?? {};
      return isComplete && number === newest.number && disk === member.disk ? position : [];
    });
    return quorumOf(newest).isPhase2(setOf(complete)) ? [] : previous.members;
  }

  /** Whether the members of `newest` that reply now contain both a phase-1 and a phase-2 quorum. */
  async reachesQuorum(newest: Configuration): Promise<boolean> {
    const disks = (await this.ask(newest.members)).map(({ disk }) => disk);
    return holdBothQuorums(newest, ({ disk }) => disks.includes(disk));
  }

  /** Exchanges the status with these endpoints. Resolves with the replies that arrived. */
  async ask(endpoints: readonly Endpoint[]): Promise<readonly Standing[]> {
    const each = new Map(endpoints.map((endpoint) => [this.#key(endpoint), endpoint]));
    return (await gather([...each.values()].map((endpoint) => [endpoint.acceptor, this.exchange(endpoint)]))).answers;
  }

  /**
   * Exchanges the status with one endpoint, and rejects if it does not reply. `reserve` asks that acceptor to create
   * the journal for the next configuration.
   */
  async exchange(endpoint: Endpoint, reserve = false): Promise<Standing> {
    const own = this.#own;
    const number = own.history.at(-1)?.number ?? 0;
    const { chosen } = own.members;
    const known = this.lastContact(endpoint)?.standing;
    const { standing, history, proposed, members } = await own.peerOf(endpoint).exchange({
      number,
      history: !reserve && (known?.number ?? 0) >= number ? [] : own.history,
      reserve,
      memberList: chosen.number,
      members: (known?.memberList ?? 0) < chosen.number ? chosen : undefined,
    });
    const [before, at] = [this.lastContact(endpoint), this.#clock.now()];
    this.#contacts.set(this.#key(endpoint), {
      standing,
      since: before?.standing.disk === standing.disk ? before.since : at,
      at,
    });
    own.learn(history);
    if (members !== undefined) own.learnMembers(members);
    if (proposed !== undefined) own.learnVote(proposed);
    return standing;
  }

  #key(endpoint: Endpoint): string {
    return `${endpoint.acceptor}@${this.#own.addressOf(endpoint)}`;
  }
}

function withoutQuorum(
  history: readonly Configuration[],
  newest: Configuration,
  unreachable: readonly number[],
): string {
  const ids = unreachable.join(', ');
  const who =
    unreachable.length === 1
      ? `acceptor ${ids} does not answer on its disk`
      : `acceptors ${ids} do not answer on their disks`;
  return `configuration ${newest.number} (${changeText(history, newest)}) has no quorum, and the one before is closed for good: ${who}. ${WAY_OUT}`;
}
