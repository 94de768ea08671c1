/**
 * The oracle for reconfiguration (R17). It counts a successor configuration as chosen when the disks of a phase-2
 * quorum hold votes for it at one ballot. It also reads from the disks whether an acceptor has closed a configuration,
 * and whether it is complete in one (has inherited all earlier logs). A broken rule throws a Violation.
 */
import { tombstoneOf } from '#shared/base/tombstone.ts';
import { compareBallots, formatBallot, type Ballot } from '#shared/paxos/ballot.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Disks } from '#shared/membership/introduction.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { isConfiguration } from '#shared/membership/successor.ts';
import type { ConfigurationState, Decree, Register } from '#shared/membership/successor.ts';
import { writeMembers } from '#shared/wire/codec/members.ts';
import { MemberList } from '#shared/wire/gen/synod/v1/members.ts';
import type { SimDisk } from '../disk.ts';
import { seatOf, Violation, type Oracle } from '../oracle.ts';
import { setsOfSetting, type QuorumSets } from '../quorums.ts';

/** An acceptor with the id of its disk. */
export interface Holder {
  readonly acceptor: number;
  readonly disk: string;
}

/** A configuration that is chosen or has a vote. Sets of members are bit masks, indexed by position. */
export interface Link {
  readonly number: number;
  readonly id: string;
  readonly members: readonly Holder[];
  readonly sets: QuorumSets;
  closed: number;
  complete: number;
  /** Members that have closed this configuration and then handed over some of its logs. */
  handedOver: number;
}

/** The id of the first configuration. */
export const FIRST = '5151515151515151';

export class Chain {
  readonly #oracle: Oracle;
  readonly #count: (what: string) => void;
  readonly #chosen: Link[];
  /** Votes for successors, keyed by decree (configuration id and member list number) and ballot. */
  readonly #votes = new Map<string, { readonly successor: Link; readonly decree: string; voters: number }>();
  /** R18: the chosen member lists, encoded. Index 0 holds list number 1. */
  readonly #lists: string[] = [];
  /** Bit mask of the voters for each member list, keyed by decree, ballot and list. */
  readonly #listVotes = new Map<string, number>();
  /** The value that each decree has chosen: an encoded member list, or a configuration id. */
  readonly #decided = new Map<string, string>();
  /** The disks that have created a journal for a successor, as "<configuration number> <disk id>". */
  readonly #reserved = new Set<string>();

  constructor(sets: QuorumSets, oracle: Oracle, count: (what: string) => void) {
    this.#oracle = oracle;
    this.#count = count;
    this.#chosen = [{ number: 1, id: FIRST, members: [], sets, closed: 0, complete: -1, handedOver: 0 }];
  }

  get newest(): Link {
    return this.link(this.#chosen.length);
  }

  /** Successors of the newest configuration that have a vote. */
  get pending(): Link[] {
    return [...this.#votes.values()].flatMap(({ successor, decree }) =>
      successor.number > this.#chosen.length && !this.#decided.has(decree) ? successor : [],
    );
  }

  /**
   * The configurations that must keep working: the newest, and also its predecessor until a phase-2 quorum of the
   * newest is complete.
   */
  get needed(): Link[] {
    const { sets, complete, number } = this.newest;
    return this.#chosen.slice(number === 1 || sets.isPhase2(complete) ? -1 : -2);
  }

  link(number: number): Link {
    const link = this.#chosen[number - 1];
    if (link === undefined) throw new Violation(`R17: configuration ${number} is in use, and is not chosen`);
    return link;
  }

  /** Records the roster of the first configuration. Throws if a different roster was recorded before. */
  formed(roster: Disks): void {
    const first = this.link(1);
    const members = [...roster].sort(([a], [b]) => a - b).map(([acceptor, disk]) => ({ acceptor, disk }));
    if (first.members.length === 0) this.#chosen[0] = { ...first, members };
    else if (members.some((member) => positionIn(first, member) < 0))
      throw new Violation('R5: the first configuration has formed a second time');
  }

  /** Checks that a configuration which some node treats as chosen really is chosen. */
  believed({ number, id }: Configuration): void {
    if (this.link(number).id !== id)
      throw new Violation(`R17: ${id} is taken for configuration ${number}, which is ${this.link(number).id}`);
  }

  /** Checks that a member list which some node treats as chosen really is chosen. */
  believedMembers(list: ClusterMembers): void {
    if (list.number > 0 && this.#lists[list.number - 1] !== textOf(list))
      throw new Violation(`R18: a list of members is taken for number ${list.number}, and is not chosen as that`);
  }

  /**
   * Returns the oracle's number for a member of a chosen configuration (see `seatOf`), or undefined for a non-member.
   */
  seat(number: number, who: Holder): number | undefined {
    const position = positionIn(this.#chosen[number - 1], who);
    return position < 0 ? undefined : seatOf(number, position);
  }

  /**
   * Checks that an acceptor may send a message to a proposer or learner in this configuration, and returns its seat
   * number.
   */
  says(number: number, who: Holder): number {
    const link = this.link(number);
    const position = positionIn(link, who);
    if (position < 0) throw new Violation(`R5: acceptor ${who.acceptor} is no member of configuration ${number}`);
    if (has(link.handedOver, position))
      throw new Violation(`R17: acceptor ${who.acceptor} answers in configuration ${number}, which it has handed over`);
    return seatOf(number, position);
  }

  /**
   * Call when an acceptor promises, votes or answers a read in a configuration. Checks that enough members have closed
   * the previous configuration that no quorum can form there any more.
   */
  inUse(number: number): void {
    if (number === 1) return;
    const { sets, closed } = this.link(number - 1);
    if (!sets.isPhase1(closed) || !sets.isPhase2(closed))
      throw new Violation(`R17: configuration ${number} is in use, and too few have closed the one before`);
  }

  reserved(after: number, disk: string): void {
    this.#reserved.add(`${after + 1} ${disk}`);
  }

  /** R3: checks that the promise and vote which an acceptor reports in a reconfiguration ballot are already durable. */
  granted(who: Holder, decree: Decree, { promised, vote }: Register, { state }: SimDisk): void {
    // Skip the check if the acceptor has since stored the decree's outcome: its register then belongs to a later
    // decree.
    if ((state.history.at(-1)?.id ?? FIRST) !== decree.configuration || state.members.number > decree.memberList)
      return;
    const durable = state.register;
    const isBelow = (stored: Ballot | undefined, told: Ballot | undefined): boolean =>
      told !== undefined && (stored === undefined || compareBallots(stored, told) < 0);
    if (isBelow(durable.promised, promised) || isBelow(durable.vote?.ballot, vote?.ballot))
      throw new Violation(`R3: what acceptor ${who.acceptor} says of the successor left it before it was durable`);
  }

  /**
   * Checks and records that an acceptor hands over logs of configuration `id` to a member of configuration number
   * `heirs`.
   */
  handedOver(who: Holder, id: string, heirs: number, disk: SimDisk): void {
    const link = this.#chosen.find((each) => each.id === id);
    const position = positionIn(link, who);
    if (link === undefined || position < 0 || !has(link.complete, position))
      throw new Violation(`R17: acceptor ${who.acceptor} hands over logs of ${id}, and is not complete there`);
    this.#count(link.number === heirs ? 'logs from a complete member' : 'logs from a closed member');
    if (link.number === heirs) return;
    if (!has(link.closed, position))
      throw new Violation(`R17: acceptor ${who.acceptor} hands over configuration ${link.number} before it is closed`);
    link.handedOver |= 1 << position;
    disk.viewOf(link.number).isSealed = true;
  }

  /** Checks and records the configuration state that is durable on an acceptor's disk. */
  stored(who: Holder, disk: SimDisk): void {
    const { history, journals, members, register } = disk.state;
    this.believedMembers(members);
    for (const configuration of history) this.believed(configuration);
    const number = history.at(-1)?.number ?? 1;
    for (const link of this.#chosen.slice(0, number - 1)) link.closed |= bitOf(link, who);
    for (const journal of journals) if (journal.isComplete) this.#complete(this.link(journal.number), who, disk);
    if (register.vote !== undefined) this.#vote(this.link(number), members.number, who, register.vote);
  }

  /**
   * Records that an acceptor is complete in a configuration, and checks that it holds every slot chosen in earlier
   * ones, apart from those below its trim floor.
   */
  #complete(link: Link, who: Holder, disk: SimDisk): void {
    if ((link.complete & bitOf(link, who)) !== 0) return;
    link.complete |= bitOf(link, who);
    this.#count('a member is complete');
    this.inUse(link.number);
    const view = disk.viewOf(link.number);
    for (const log of this.#oracle.logs) {
      if (view.ended.has(tombstoneOf(log))) continue;
      const { floor, votes } = view.log(log);
      for (const [slot] of this.#oracle.chosenBefore(log, link.number))
        if (slot >= floor && !votes.has(slot))
          throw new Violation(
            `R17: acceptor ${who.acceptor} is complete in configuration ${link.number} without slot ${slot} of ${log}`,
          );
    }
  }

  #vote(present: Link, memberList: number, who: Holder, { ballot, successor }: NonNullable<Register['vote']>): void {
    if ((present.complete & bitOf(present, who)) === 0)
      throw new Violation(`R17: acceptor ${who.acceptor} votes on a successor, and is no complete member`);
    const decree = `${present.id} ${memberList}`;
    const key = `${decree} ${ballot.round} ${ballot.proposer} ${ballot.incarnation}`;
    if (!isConfiguration(successor)) return this.#voteForList(present, decree, key, who, successor);
    if (successor.previous !== present.id || successor.number !== present.number + 1)
      throw new Violation(`R17: acceptor ${who.acceptor} votes for the successor of another configuration`);
    const vote = this.#votes.get(key) ?? { successor: this.#proposed(successor), decree, voters: 0 };
    this.#votes.set(key, vote);
    if (vote.successor.id !== successor.id) throw new Violation(`R2: two successors at ballot ${formatBallot(ballot)}`);
    vote.voters |= bitOf(present, who);
    if (!present.sets.isPhase2(vote.voters)) return;
    this.#decide(decree, successor.id);
    this.#choose(vote.successor, successor);
  }

  #voteForList(present: Link, decree: string, ballot: string, who: Holder, list: ClusterMembers): void {
    const text = textOf(list);
    const voters = (this.#listVotes.get(ballot + text) ?? 0) | bitOf(present, who);
    this.#listVotes.set(ballot + text, voters);
    if (!present.sets.isPhase2(voters)) return;
    this.#decide(decree, text);
    if (list.number > this.#lists.length) this.#count('a list of members is chosen');
    if ((this.#lists[list.number - 1] ??= text) !== text)
      throw new Violation(`agreement: two lists of members have the number ${list.number}`);
  }

  #decide(decree: string, value: string): void {
    if (this.#decided.getOrInsert(decree, value) !== value)
      throw new Violation(`agreement: two changes follow configuration and list ${decree}`);
  }

  #proposed({ number, id, members, quorum }: Configuration): Link {
    const sets = setsOfSetting(quorum, members.length);
    const ready = members.flatMap(({ disk }, position) => (this.#reserved.has(`${number} ${disk}`) ? position : []));
    if (!sets.isCore(ready))
      throw new Violation(`R17: configuration ${number} is proposed, and too few of its members said that they run`);
    const others = [...this.#votes.values()].filter(({ successor }) => successor.number === number);
    for (const { successor } of others)
      this.#count(successor.id === id ? 'a change is taken up again' : 'rival successors have votes');
    return { number, id, members, sets, closed: 0, complete: 0, handedOver: 0 };
  }

  #choose(link: Link, { by, change, quorum }: Configuration): void {
    const known = this.#chosen[link.number - 1];
    if (known !== undefined && known.id !== link.id)
      throw new Violation(`agreement: configuration ${link.number - 1} has two successors`);
    if (known !== undefined) return;
    this.#chosen.push(link);
    this.#count(`configuration ${link.number < 5 ? link.number : '5 or later'}`);
    this.#count(`successor with quorums: ${quorum.replace(/:.*/, '')}`);
    for (const what of ['replace', 'add', 'remove']) if (change.includes(what)) this.#count(`change: ${what}`);
    if (by.includes('replace.after')) this.#count('replaced without an operator');
  }
}

/**
 * Whether an acceptor in this state may delete the journal of configuration `number`. It may once it has inherited that
 * journal's logs, or once it knows a configuration two steps later, which implies that a phase-2 quorum has inherited
 * them.
 */
export function mayDelete({ history, journals }: ConfigurationState, number: number): boolean {
  const isInherited = journals.some((journal) => journal.number > number && journal.isComplete);
  return isInherited || (history.at(-1)?.number ?? 1) > number + 1;
}

function textOf(list: ClusterMembers): string {
  return Buffer.from(MemberList.encode(writeMembers(list)).finish()).toString('base64');
}

function positionIn(link: Link | undefined, { acceptor, disk }: Holder): number {
  return link?.members.findIndex((member) => member.acceptor === acceptor && member.disk === disk) ?? -1;
}

function bitOf(link: Link, who: Holder): number {
  const position = positionIn(link, who);
  return position < 0 ? 0 : 1 << position;
}

function has(set: number, position: number): boolean {
  return (set & (1 << position)) !== 0;
}
