/**
 * Watches the configurations from outside (R17). A successor is chosen when the disks of a phase-2 quorum hold votes for it at one ballot;
 * an acceptor has closed a configuration, or is complete in one, when its disk says so. Any disagreement with the rules throws a Violation.
 */
import { tombstoneOf } from '../../../shared/base/tombstone.ts';
import { compareBallots, formatBallot, type Ballot } from '../../../shared/paxos/ballot.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import type { Disks } from '../../../shared/membership/introduction.ts';
import type { ClusterMembers } from '../../../shared/membership/member-list.ts';
import { isConfiguration } from '../../../shared/membership/successor.ts';
import type { ConfigurationState, Decree, Register } from '../../../shared/membership/successor.ts';
import { writeMembers } from '../../../shared/wire/codec/members.ts';
import { MemberList } from '../../../shared/wire/gen/synod/v1/members.ts';
import type { SimDisk } from '../disk.ts';
import { seatOf, Violation, type Oracle } from '../oracle.ts';
import { setsOfSetting, type QuorumSets } from '../quorums.ts';

/** An acceptor with the id of its disk. */
export interface Holder {
  readonly acceptor: number;
  readonly disk: string;
}

/** A configuration that is chosen, or has a vote. Sets of members are bits, by position. */
export interface Link {
  readonly number: number;
  readonly id: string;
  readonly members: readonly Holder[];
  readonly sets: QuorumSets;
  closed: number;
  complete: number;
  /** Members that have handed over some of it after they closed it. */
  handedOver: number;
}

/** The id of the first configuration. */
export const FIRST = '5151515151515151';

export class Chain {
  readonly #oracle: Oracle;
  readonly #count: (what: string) => void;
  readonly #chosen: Link[];
  /** By the id of a configuration and a ballot. */
  readonly #votes = new Map<string, { readonly successor: Link; readonly decree: string; voters: number }>();
  /** The lists of members that are chosen, encoded, from number 1 on (R18). */
  readonly #lists: string[] = [];
  /** The voters for a list, by decree, ballot and list. */
  readonly #listVotes = new Map<string, number>();
  /** What each decree has chosen: a list, or the id of a configuration. */
  readonly #decided = new Map<string, string>();
  /** Disks that have made a journal for a successor, with its number. */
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

  /** The newest configuration, and the one before until a phase-2 quorum of the newest is complete. */
  get needed(): Link[] {
    const { sets, complete, number } = this.newest;
    return this.#chosen.slice(number === 1 || sets.isPhase2(complete) ? -1 : -2);
  }

  link(number: number): Link {
    const link = this.#chosen[number - 1];
    if (link === undefined) throw new Violation(`R17: configuration ${number} is in use, and is not chosen`);
    return link;
  }

  /** The first configuration has this roster: there is never another. */
  formed(roster: Disks): void {
    const first = this.link(1);
    const members = [...roster].sort(([a], [b]) => a - b).map(([acceptor, disk]) => ({ acceptor, disk }));
    if (first.members.length === 0) this.#chosen[0] = { ...first, members };
    else if (members.some((member) => positionIn(first, member) < 0))
      throw new Violation('R5: the first configuration has formed a second time');
  }

  /** Somebody takes this configuration for chosen. */
  believed({ number, id }: Configuration): void {
    if (this.link(number).id !== id)
      throw new Violation(`R17: ${id} is taken for configuration ${number}, which is ${this.link(number).id}`);
  }

  /** Somebody takes this list of members for chosen. */
  believedMembers(list: ClusterMembers): void {
    if (list.number > 0 && this.#lists[list.number - 1] !== textOf(list))
      throw new Violation(`R18: a list of members is taken for number ${list.number}, and is not chosen as that`);
  }

  /** The oracle's name for a member of a chosen configuration; undefined for anybody else. */
  seat(number: number, who: Holder): number | undefined {
    const position = positionIn(this.#chosen[number - 1], who);
    return position < 0 ? undefined : seatOf(number, position);
  }

  /** A member says something to a proposer or a learner. Returns its seat. */
  says(number: number, who: Holder): number {
    const link = this.link(number);
    const position = positionIn(link, who);
    if (position < 0) throw new Violation(`R5: acceptor ${who.acceptor} is no member of configuration ${number}`);
    if (has(link.handedOver, position))
      throw new Violation(`R17: acceptor ${who.acceptor} answers in configuration ${number}, which it has handed over`);
    return seatOf(number, position);
  }

  /** Somebody promises, votes or answers a read in a configuration: nobody may find a quorum in the one before any more. */
  inUse(number: number): void {
    if (number === 1) return;
    const { sets, closed } = this.link(number - 1);
    if (!sets.isPhase1(closed) || !sets.isPhase2(closed))
      throw new Violation(`R17: configuration ${number} is in use, and too few have closed the one before`);
  }

  reserved(after: number, disk: string): void {
    this.#reserved.add(`${after + 1} ${disk}`);
  }

  /** R3: an answer about the successor of the configuration with this id leaves an acceptor. */
  granted(who: Holder, decree: Decree, { promised, vote }: Register, { state }: SimDisk): void {
    // It has heard since what the decree has chosen.
    if ((state.history.at(-1)?.id ?? FIRST) !== decree.configuration || state.members.number > decree.memberList)
      return;
    const durable = state.register;
    const isBelow = (stored: Ballot | undefined, told: Ballot | undefined): boolean =>
      told !== undefined && (stored === undefined || compareBallots(stored, told) < 0);
    if (isBelow(durable.promised, promised) || isBelow(durable.vote?.ballot, vote?.ballot))
      throw new Violation(`R3: what acceptor ${who.acceptor} says of the successor left it before it was durable`);
  }

  /** An acceptor hands over logs of the configuration with this id to an heir in the one with this number. */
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

  /** This is durable on an acceptor's disk. */
  stored(who: Holder, disk: SimDisk): void {
    const { history, journals, members, register } = disk.state;
    this.believedMembers(members);
    for (const configuration of history) this.believed(configuration);
    const number = history.at(-1)?.number ?? 1;
    for (const link of this.#chosen.slice(0, number - 1)) link.closed |= bitOf(link, who);
    for (const journal of journals) if (journal.isComplete) this.#complete(this.link(journal.number), who, disk);
    if (register.vote !== undefined) this.#vote(this.link(number), members.number, who, register.vote);
  }

  /** It has all that was chosen before, or a floor above it. */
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

/** Whether a disk in this state may be without the journal of a configuration: it has inherited from it, or a phase-2 quorum has. */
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
