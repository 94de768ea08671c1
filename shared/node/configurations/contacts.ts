/**
 * Acceptors tell one another every second where they stand. That is how all hear of a new configuration (R17), and how an empty disk in
 * the place of a member is noticed.
 */
import { believedHistory, holdBothQuorums, wasRemoved } from '../../paxos/membership/belief.ts';
import { idsOf, isNamed, positionIn, quorumOf } from '../../paxos/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../paxos/membership/configuration.ts';
import { contradicted, notBelieved, withoutQuorum } from '../../paxos/membership/refusals.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Standing } from '../../wire/codec/succession.ts';
import { gather, setOf } from './peer.ts';
import type { Peer } from './peer.ts';

/** An acceptor where it is expected, on whatever disk. */
export type Place = Pick<ConfigurationMember, 'acceptor' | 'address' | 'isPinned'> & { readonly disk?: string };

/** This acceptor, as its parts see it. */
export interface Own {
  readonly acceptor: number;
  readonly disk: string;
  /** The configurations that it knows, the newest last. */
  readonly history: readonly Configuration[];
  /** A successor that has its vote. */
  readonly proposed: Configuration | undefined;
  /** The acceptors in its settings. */
  readonly listed: readonly Place[];
  /** Where it reaches an acceptor. */
  addressOf(place: Place): string;
  peerOf(place: Place): Peer;
  /** Takes note of configurations that are chosen. */
  learn(history: readonly Configuration[]): void;
  /** Goes over to the cluster with these configurations, if it is another one and this disk was never a member, nor made ready for a change in this start. */
  changeCluster(history: readonly Configuration[]): void;
}

export interface Heard {
  readonly standing: Standing;
  /** Since when this disk has answered there, and when it did last. */
  readonly since: number;
  readonly at: number;
}

interface Told {
  readonly history: readonly Configuration[];
  /** Since when this acceptor has told of later configurations, and when it did last. */
  readonly since: number;
  readonly at: number;
}

const EXCHANGE_MS = 1_000;
/**
 * Acceptors that are no members any more are asked less often. They may not know that yet, or have forgotten it with their disks; and to
 * an acceptor that was away for long, they can name the present members. Milliseconds.
 */
const FORMER_MS = 5_000;
/** A round of questions counts for so long: the next ones begin, and wait for the silent. Milliseconds. */
const ROUND_MS = 3 * EXCHANGE_MS;
/** With the secret, or a certificate for all acceptors, a caller chooses its id (R14). */
const TELLERS_MAX = 16;

export class Contacts {
  /** The id of the last later configuration that a learner was in. */
  namedByLearner: string | undefined;
  readonly #own: Own;
  readonly #clock: Clock;
  /** By id and address. */
  readonly #heard = new Map<string, Heard>();
  #askedAt = -Infinity;
  #formerAt = -Infinity;
  #checkedAt = -Infinity;
  #confirming: Promise<void> | undefined;
  /** When the last round of questions began that has ended. After a start or a pause, whoever calls first would be alone. */
  #roundAt = -Infinity;
  /** Later configurations of this cluster that are not believed yet, by the acceptor that told of them. */
  readonly #told = new Map<number, Told>();
  /** The origin that is attested in this start. */
  #attested: string | undefined;
  /** Since when the members of the newest configuration are asked, and why they are too few. */
  #asking: { readonly id: string; readonly since: number; trouble?: string | undefined } | undefined;

  constructor(own: Own, clock: Clock) {
    this.#own = own;
    this.#clock = clock;
  }

  /** Who answered last at a place. */
  heard(place: Place): Heard | undefined {
    return this.#heard.get(this.#key(place));
  }

  /** For people: that too few members of the newest configuration have answered for a while, if a later one than the first is known or was told. */
  get withoutQuorum(): string | undefined {
    return this.#asking?.id === this.#own.history.at(-1)?.id ? this.#asking?.trouble : undefined;
  }

  /**
   * For people: that a later configuration has been told for a while, and members that it would have removed do not name it. This is no
   * reason to be silent: one lying spare could then stop the cluster.
   */
  get unbelieved(): string | undefined {
    const { history, disk } = this.#own;
    const answering = history.at(-1)?.members.filter((each) => each.disk !== disk && this.#hasAnswered(each)) ?? [];
    const claims = [...this.#told].flatMap(([teller, told]) => {
      const named = told.history.at(-1);
      if (named === undefined || this.#clock.now() - told.since < FORMER_MS || wasRemoved(teller, history)) return [];
      const namesIt = (id: number): boolean => this.#told.get(id)?.history.at(-1)?.id === named.id;
      const members = answering.filter((each) => positionIn(named, each) < 0 && !namesIt(each.acceptor));
      return members.length === 0 ? [] : { teller, named: named.number, posing: idsOf({ members }) };
    });
    return claims.length === 0 ? undefined : contradicted(claims);
  }

  /** Whether this disk is or was a member's, and another member has answered. Any other disk knows only what others told it. */
  get isAttested(): boolean {
    return this.#attested !== undefined && this.#attested === this.#own.history.at(-1)?.origin;
  }

  tick(): void {
    const now = this.#clock.now();
    if (now - this.#askedAt < EXCHANGE_MS) return;
    this.#askedAt = now;
    const { history, listed } = this.#own;
    const newest = history.at(-1);
    const former = now - this.#formerAt < FORMER_MS ? [] : [...this.#needed(), ...listed, ...this.#named(true)];
    if (former.length > 0) this.#formerAt = now;
    void this.#check(former);
    for (const [key, { at }] of this.#heard) if (now - at > 100 * FORMER_MS) this.#heard.delete(key);
    if (newest !== undefined && (newest.number > 1 || this.#told.size > 0)) this.#count(newest, now);
    else this.#asking = undefined;
  }

  #count(newest: Configuration, now: number): void {
    const { id, members } = newest;
    if (this.#asking?.id !== id) this.#asking = { id, since: now };
    if (now - this.#asking.since < FORMER_MS) return;
    const isThere = this.#hasAnswered.bind(this);
    const silent = members.flatMap((member) => (isThere(member) ? [] : member.acceptor));
    const [teller, told] = [...this.#told][0] ?? [0];
    const named = told?.history.at(-1)?.number ?? 0;
    if (holdBothQuorums(newest, isThere)) this.#asking.trouble = undefined;
    else if (named > newest.number)
      this.#asking.trouble = notBelieved(newest.number, silent, {
        teller,
        named,
        isRemoved: wasRemoved(teller, this.#own.history),
      });
    else this.#asking.trouble = withoutQuorum(this.#own.history, newest, silent);
  }

  #hasAnswered(member: ConfigurationMember): boolean {
    const heard = this.heard(member);
    return heard?.standing.disk === member.disk && this.#clock.now() - heard.at <= FORMER_MS;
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
      const { number, disk, isComplete = false } = this.heard(member)?.standing ?? {};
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
  async ask(places: readonly Place[]): Promise<readonly Standing[]> {
    const each = new Map(places.map((place) => [this.#key(place), place]));
    return (await gather([...each.values()].map((place) => [place.acceptor, this.exchange(place)]))).answers;
  }

  /** Rejects if nobody answers there. `reserve`: the acceptor is to make the journal for the next configuration. */
  async exchange(place: Place, reserve = false): Promise<Standing> {
    const own = this.#own;
    const isRival = !reserve && this.#isRival(place);
    // A rival tells its history only to one that knows less.
    const number = isRival ? 0 : (own.history.at(-1)?.number ?? 0);
    const knows = !reserve && (this.heard(place)?.standing.number ?? 0) >= number;
    const { standing, history } = await own
      .peerOf(place)
      .exchange({ from: own.acceptor, number, history: knows ? [] : own.history, reserve });
    const [before, at] = [this.heard(place), this.#clock.now()];
    this.#heard.set(this.#key(place), {
      standing,
      since: before?.standing.disk === standing.disk ? before.since : at,
      at,
    });
    this.hear(place.acceptor, history);
    const isOtherMember = standing.disk !== own.disk && isNamed(standing.disk, own.history.slice(-1));
    if (isOtherMember && isNamed(own.disk, own.history)) this.#attested = own.history.at(-1)?.origin;
    if (isRival && this.#isRival(place) && this.#works(history.at(-1))) own.changeCluster(history);
    return standing;
  }

  /** An acceptor tells of configurations. What is not believed yet (`belief.ts`) names whom to ask. */
  hear(teller: number, told: readonly Configuration[]): void {
    const { history } = this.#own;
    const [known, newest, now] = [history.at(-1), told.at(-1), this.#clock.now()];
    if (newest !== undefined && newest.number > (known?.number ?? 0)) {
      if (known === undefined || known.origin === newest.origin) this.#note(teller, told);
      // Nothing is taken from another cluster, but it may be a reason to pause.
      else if (!wasRemoved(teller, history)) this.#own.learn(told);
    }
    this.#weigh();
    if (now - this.#checkedAt >= EXCHANGE_MS) void this.confirm(teller);
  }

  /** Asks the others about what this acceptor has told, if that is not believed yet. What a removed one has told waits for its turn. */
  async confirm(teller: number): Promise<void> {
    if (!this.#told.has(teller) || wasRemoved(teller, this.#own.history)) return;
    this.#checkedAt = this.#clock.now();
    await (this.#confirming ??= this.#check().finally(() => (this.#confirming = undefined)));
  }

  /** Asks the members, and those of the later configurations that were told. `also`: further places. */
  async #check(also: readonly Place[] = []): Promise<void> {
    const { history, listed } = this.#own;
    const beganAt = this.#clock.now();
    await this.ask([...(history.at(-1)?.members ?? listed), ...this.#named(false), ...also]);
    this.#roundAt = Math.max(this.#roundAt, beganAt);
    this.#weigh();
  }

  #note(teller: number, history: readonly Configuration[]): void {
    const at = this.#clock.now();
    if (this.#told.has(teller) || this.#told.size < TELLERS_MAX)
      this.#told.set(teller, { history, since: this.#told.get(teller)?.since ?? at, at });
  }

  /** The members of the configurations that were told by removed acceptors, or by the others. */
  #named(byRemoved: boolean): Place[] {
    const isRemoved = (id: number): boolean => wasRemoved(id, this.#own.history);
    return [...this.#told]
      .flatMap(([teller, { history }]) => (isRemoved(teller) === byRemoved ? (history.at(-1)?.members ?? []) : []))
      .filter(({ acceptor }) => !isRemoved(acceptor));
  }

  /** Forgets what is old or known by now, and learns what is believed. */
  #weigh(): void {
    const { acceptor, disk, history, proposed } = this.#own;
    const [known, now] = [history.at(-1), this.#clock.now()];
    for (const [teller, told] of this.#told) {
      const { number = 0, origin } = told.history.at(-1) ?? {};
      const isNews = known === undefined || (number > known.number && origin === known.origin);
      if (!isNews || now - told.at > 2 * FORMER_MS) this.#told.delete(teller);
    }
    if (this.#told.size === 0 || now - this.#roundAt > ROUND_MS) return;
    const standings = [...this.#heard.values()].flatMap(({ standing, at }) => (now - at <= FORMER_MS ? standing : []));
    const believed = believedHistory({
      acceptor,
      history,
      told: new Map([...this.#told].map(([teller, told]) => [teller, told.history])),
      active: standings.flatMap((each) => (each.isMember ? each.acceptor : [])),
      hasAnswered: (member) => member.disk === disk || this.#hasAnswered(member),
      voted: proposed?.id,
      namedByLearner: this.namedByLearner,
    });
    if (believed !== undefined) this.#own.learn(believed);
    if (this.#own.history.at(-1) !== known) this.#weigh();
  }

  /**
   * Whether the acceptor there takes part in a cluster that this spare does not know, and no quorum that it knows did lately. It may then
   * have its configurations from a disk that is left over from an earlier cluster with the same id.
   */
  #isRival(place: Place): boolean {
    const { disk, history } = this.#own;
    const [there, newest] = [this.heard(place)?.standing, history.at(-1)];
    if (there?.speaks !== true || newest === undefined || isNamed(disk, history) || isNamed(there.disk, history))
      return false;
    return !wasRemoved(place.acceptor, history) && !this.#works(newest);
  }

  /** Whether members that hold both quorums of a configuration were heard to take part lately. */
  #works(configuration: Configuration | undefined): boolean {
    if (configuration === undefined) return false;
    const since = this.#clock.now() - FORMER_MS;
    return holdBothQuorums(configuration, (member) => {
      const { standing, at = -Infinity } = this.heard(member) ?? {};
      return at >= since && standing?.speaks === true && standing.disk === member.disk;
    });
  }

  #key(place: Place): string {
    return `${String(place.acceptor)}@${this.#own.addressOf(place)}`;
  }
}
