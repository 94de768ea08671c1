/**
 * Acceptors tell one another every second where they stand. That is how all hear of a new configuration (R17) or list of members (R18),
 * and how an empty disk in the place of a member is noticed.
 */
import { holdBothQuorums, quorumOf } from '../membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../membership/configuration.ts';
import { changeText } from '../membership/differences.ts';
import type { ClusterMembers } from '../membership/member-list.ts';
import { WAY_OUT } from '../membership/refusals.ts';
import type { Clock } from '../base/clock.ts';
import type { Standing } from '../wire/codec/succession.ts';
import { gather, setOf } from './peer.ts';
import type { Peer } from './peer.ts';

/** An acceptor where it is expected, on whatever disk. */
export type Endpoint = Pick<ConfigurationMember, 'acceptor' | 'address' | 'isPinned'> & { readonly disk?: string };

/** This acceptor, as its parts see it. */
export interface Own {
  readonly acceptor: number;
  readonly disk: string;
  /** The configurations that it knows, the newest last. */
  readonly history: readonly Configuration[];
  /** A successor that has its vote. */
  readonly proposed: Configuration | undefined;
  /** The newest list of members that it knows to be chosen, and the list that it goes by. They differ only before the first is chosen. */
  readonly members: { readonly chosen: ClusterMembers; readonly list: ClusterMembers };
  /** The acceptors in its settings. */
  readonly listed: readonly Endpoint[];
  /** Throws UNAVAILABLE while it starts or stops. */
  requireRunning(): void;
  /** Where it reaches an acceptor. */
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
  /** Since when this disk has answered there, and when it did last. */
  readonly since: number;
  readonly at: number;
}

/**
 * Acceptors that are no members any more are asked less often. They may not know that yet, or have forgotten it with their disks; and to
 * an acceptor that was away for long, they can name the present members. Milliseconds.
 */
const FORMER_MS = 5_000;

export class Contacts {
  readonly #own: Own;
  readonly #clock: Clock;
  /** By id and address. */
  readonly #contacts = new Map<string, Contact>();
  #formerAt = -Infinity;
  /** Since when the members of the newest configuration are asked, and why they are too few. */
  #asking: { readonly id: string; readonly since: number; trouble?: string | undefined } | undefined;

  constructor(own: Own, clock: Clock) {
    this.#own = own;
    this.#clock = clock;
  }

  /** Who answered last at a place. */
  lastContact(endpoint: Endpoint): Contact | undefined {
    return this.#contacts.get(this.#key(endpoint));
  }

  /** For people: that too few members of the newest configuration have answered for a while, if that is a later one than the first. */
  get withoutQuorum(): string | undefined {
    return this.#asking?.id === this.#own.history.at(-1)?.id ? this.#asking?.trouble : undefined;
  }

  /** Call it every second. */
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

  /** Where those of these acceptors stand that have answered lately, on the disks that they should have. */
  standings(members: readonly ConfigurationMember[]): Standing[] {
    return members.flatMap((member) => (this.#hasAnswered(member) ? (this.lastContact(member)?.standing ?? []) : []));
  }

  #hasAnswered(member: ConfigurationMember): boolean {
    const contact = this.lastContact(member);
    return contact?.standing.disk === member.disk && this.#clock.now() - contact.at <= FORMER_MS;
  }

  /** Tells and asks the members, and those before them while the change is not done. Resolves with the answers that came. */
  askAll(): Promise<readonly Standing[]> {
    return this.ask([...this.#needed(), ...(this.#own.history.at(-1)?.members ?? [])]);
  }

  /** The members before, until the change is done. Then their addresses may be given away, and calls carry the secret. */
  #needed(): readonly ConfigurationMember[] {
    const [newest, previous] = [-1, -2].map((at) => this.#own.history.at(at));
    if (newest === undefined || previous === undefined) return [];
    const complete = newest.members.flatMap((member, position) => {
      const { number, disk, isComplete = false } = this.lastContact(member)?.standing ?? {};
      return isComplete && number === newest.number && disk === member.disk ? position : [];
    });
    return quorumOf(newest).isPhase2(setOf(complete)) ? [] : previous.members;
  }

  /** Whether members of the newest configuration that hold both of its quorums answer now. */
  async reachesQuorum(newest: Configuration): Promise<boolean> {
    const disks = (await this.ask(newest.members)).map(({ disk }) => disk);
    return holdBothQuorums(newest, ({ disk }) => disks.includes(disk));
  }

  /** The same for these places. */
  async ask(endpoints: readonly Endpoint[]): Promise<readonly Standing[]> {
    const each = new Map(endpoints.map((endpoint) => [this.#key(endpoint), endpoint]));
    return (await gather([...each.values()].map((endpoint) => [endpoint.acceptor, this.exchange(endpoint)]))).answers;
  }

  /** Rejects if nobody answers there. `reserve`: the acceptor is to make the journal for the next configuration. */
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
