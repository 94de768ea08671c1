/**
 * The oracle checks the safety rules against what nodes actually send, apply and answer, and what their disks hold. It
 * never trusts a node's internal state. A broken rule throws a Violation.
 */
import { createHash } from 'node:crypto';
import { Batch } from '#shared/base/batch.ts';
import { tombstoneOf } from '#shared/base/tombstone.ts';
import type { Applied } from '#shared/machine/sessions.ts';
import { decodeEntry, type Command, type Entry, type UnknownEntry } from '#shared/machine/entry.ts';
import type { AcceptorLogStatus } from '#shared/paxos/acceptor/acceptor.ts';
import {
  CLASSIC,
  compareBallots,
  formatBallot,
  isInherited,
  maxBallot,
  type Ballot,
  type Owner,
} from '#shared/paxos/ballot.ts';
import { ENDED_TIP } from '#shared/paxos/messages.ts';
import type { Accept, Prepare, Promised, ToLearner, VoteRange } from '#shared/paxos/messages.ts';
import type { Outgoing } from '../../services/acceptor/node.ts';
import { PROBE } from '#shared/paxos/messages.ts';
import { CounterModel } from './counters.ts';
import type { DiskView } from './disk-view.ts';
import { COUNTERS } from './plan.ts';
import type { QuorumSets } from './quorums.ts';

export class Violation extends Error {
  override readonly name = 'Violation';
}

const SEATS = 16;

/**
 * R17: returns an acceptor's "seat", the number by which the oracle knows it. The same acceptor has a different seat in
 * each configuration; in the first, the seat equals its position.
 */
export function seatOf(configuration: number, position: number): number {
  return (configuration - 1) * SEATS + position;
}

/** A value that was sent for a slot at a ballot, and who voted for it. At a fast ballot there may be several. */
interface Sent {
  readonly configuration: number;
  readonly ballot: Ballot;
  readonly value: string;
  /** Positions of acceptors, as a set of bits. */
  voters: number;
}

interface SlotRecord {
  /** The values sent for this slot, keyed by ballot and, for fast ballots, also by the value's identity. */
  readonly ballots: Map<string, Sent>;
  chosen: Sent | undefined;
  chosenAt: number;
  /** The outcome of the slot at the first learner that applied it. */
  applied: Applied | undefined;
}

interface LogRecord {
  readonly slots: Map<number, SlotRecord>;
  /** The greatest ballot that each acceptor was seen to promise. */
  readonly promised: Map<number, Ballot>;
  /** By acceptor and slot: the greatest ballot that it was seen to vote at. */
  readonly voted: Map<number, Map<number, Ballot>>;
  /** The slot in which each proposal id took effect, which must be the same at every learner. */
  readonly effects: Map<string, number>;
  /** The slot that was acknowledged to the client, by proposal id. */
  readonly answered: Map<string, number>;
  /** Ids that were refused with outcome none, and never sent again (R15). */
  readonly never: Set<string>;
  /** One above the greatest slot that was acknowledged, or read. */
  known: number;
  /** Some learner has dropped the entries below this slot, possibly before the oracle saw them applied. */
  dropped: number;
  /** True once a command has ended the log. */
  isEnded: boolean;
  /** Seats of the acceptors that have reported the log as ended. */
  readonly endedAt: Set<number>;
  /** The time at which a learner first confirmed that no more values can be chosen in the log. */
  overAt: number | undefined;
}

export interface OracleOptions {
  /** Returns the quorums of a configuration, computed independently of the production code. */
  readonly setsOf: (configuration: number) => QuorumSets;
  readonly noOp: Uint8Array;
  readonly now: () => number;
  readonly count: (what: string) => void;
}

export class Oracle {
  readonly #options: OracleOptions;
  readonly #logs = new Map<string, LogRecord>();
  readonly #counters = new CounterModel();
  readonly #proposed = new Set<string>();
  /** The greatest round that any proposer has used, by log. */
  readonly #rounds = new Map<string, number>();
  chosen = 0;
  answered = 0;
  reads = 0;

  constructor(options: OracleOptions) {
    this.#options = options;
    this.#proposed.add(text(options.noOp));
  }

  #log(name: string): LogRecord {
    let log = this.#logs.get(name);
    if (log === undefined) {
      log = {
        slots: new Map(),
        promised: new Map(),
        voted: new Map(),
        effects: new Map(),
        answered: new Map(),
        never: new Set(),
        known: 0,
        dropped: 0,
        isEnded: false,
        endedAt: new Set(),
        overAt: undefined,
      };
      this.#logs.set(name, log);
    }
    return log;
  }

  #slot(log: LogRecord, slot: number): SlotRecord {
    let record = log.slots.get(slot);
    if (record === undefined)
      log.slots.set(slot, (record = { ballots: new Map(), chosen: undefined, chosenAt: 0, applied: undefined }));
    return record;
  }

  // ── proposers ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Records a value that a client proposes. Only recorded values may be chosen. */
  proposes(bytes: Uint8Array): void {
    this.#proposed.add(text(bytes));
  }

  /** Records that a proposer has used a round in a log. */
  asked(name: string, round: number): void {
    this.#rounds.set(name, Math.max(round, this.#rounds.get(name) ?? 0));
  }

  /**
   * Checks a Prepare: its round may be at most one above the greatest used in this log, regardless of rounds in other
   * logs.
   */
  prepares({ log, ballot }: Prepare, configuration: number): void {
    // An inherited log begins with a promise in round 1.
    const greatest = Math.max(this.#rounds.get(log) ?? 0, configuration === 1 ? 0 : 1);
    if (ballot.round > greatest + 1)
      throw new Violation(`R2: ${formatBallot(ballot)} in log ${log}, where nobody was above round ${greatest}`);
    this.asked(log, ballot.round);
  }

  /**
   * Checks an Accept: there is only ever one value per log, slot and classic ballot, and it must not contradict a
   * chosen value (R2, R8).
   */
  accepts(message: Accept, owner: Owner, configuration = 1): void {
    const { ballot } = message;
    const isOwners = ballot.proposer === owner.proposer && ballot.incarnation === owner.incarnation;
    if (ballot.kind === CLASSIC && !isOwners)
      throw new Violation(`R2: proposer ${owner.proposer} sends an Accept at ${formatBallot(ballot)}`);
    if (configuration > 1 && !this.#isPromised(message, configuration))
      throw new Violation(`R17: an Accept at ${formatBallot(ballot)} has no phase 1 in configuration ${configuration}`);
    this.#values(message.log, configuration, ballot, message.first, message.batch);
  }

  /** Whether a phase-1 quorum of the configuration has promised the Accept's round, or a later one. */
  #isPromised({ log, ballot }: Accept, configuration: number): boolean {
    let promised = 0;
    for (const [seat, { round }] of this.#log(log).promised)
      if (configurationOf(seat) === configuration && round >= ballot.round) promised |= 1 << (seat % SEATS);
    // A proposal or recovery at a fast ballot relies on phase 1 by the proposer that opened that ballot.
    return ballot.round === 0 || ballot.kind !== CLASSIC || this.#options.setsOf(configuration).isPhase1(promised);
  }

  #values(name: string, configuration: number, ballot: Ballot, first: number, batch: Batch): void {
    const log = this.#log(name);
    let slot = first;
    for (const bytes of batch.values()) {
      const value = text(bytes);
      const record = this.#slot(log, slot);
      const key = sentKey(configuration, ballot, identityBySight(ballot, bytes));
      const known = record.ballots.get(key);
      if (known === undefined) {
        this.#countFound(record, ballot, value);
        record.ballots.set(key, { configuration, ballot, value, voters: 0 });
        // R8: a proposer that completed phase 1 at a higher ballot than the chosen one must have found the chosen
        // value.
        const { chosen } = record;
        // Senders at a fast ballot do not run phase 1, so they may send any value. `#vote` checks the votes instead.
        const isAbove = chosen !== undefined && compareSent({ configuration, ballot }, chosen) > 0;
        if (isAbove && ballot.kind === CLASSIC && chosen.value !== value)
          throw new Violation(
            `R8: ${formatBallot(ballot)} sends another value for slot ${slot} of ${name} than was chosen at ${formatBallot(chosen.ballot)}`,
          );
      } else if (known.value !== value)
        throw new Violation(`R2: two values at ballot ${formatBallot(ballot)} in slot ${slot} of ${name}`);
      slot++;
    }
  }

  #countFound(record: SlotRecord, ballot: Ballot, value: string): void {
    if (ballot.kind !== CLASSIC) return;
    for (const other of record.ballots.values())
      if (other.ballot.kind !== CLASSIC && other.voters !== 0)
        this.#options.count(other.value === value ? 'fast votes found by phase 1' : 'fast votes of no use');
  }

  // ── acceptors ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Checks a message that an acceptor sends: its content must obey the rules and already be durable on the acceptor's
   * disk.
   */
  left(acceptor: number, effect: Outgoing, disk: DiskView): void {
    switch (effect.kind) {
      case 'reply': {
        const { message } = effect;
        if (message.kind === 'promised') this.#promised(acceptor, message, disk);
        else if (message.kind === 'accepted') {
          const { log, ballot, first, count, identity } = message;
          this.#voted(acceptor, log, { ballot, first, count, batch: undefined, identity }, true, disk);
        } else if (message.kind === 'rejected' && message.reason === 'ended') {
          this.#ended(acceptor, message.log, disk);
        } else if (message.kind === 'rejected') {
          const durable = disk.log(message.log);
          if (compareBallots(message.promised, maxBallot(durable.promised, durable.voted)) > 0)
            this.#notDurable(acceptor, `a reject for ballot ${formatBallot(message.promised)}`, message.log);
          this.#floor(acceptor, message.log, message.floor, disk);
          const { log, ballot, first = 0, voted } = message;
          if (voted !== undefined)
            this.#voted(acceptor, log, { ballot, first, count: 1, batch: Batch.of([voted]) }, false, disk);
        }
        return;
      }
      case 'publish': {
        return this.#voted(acceptor, effect.votes.log, effect.votes, true, disk);
      }
      case 'reply-learner':
        if (effect.message.kind === 'ended') return this.#ended(acceptor, effect.message.log, disk);
        return this.#toldLearner(acceptor, effect.message, disk);
      case 'reply-tip': {
        const { log, tip, id } = effect.message;
        if (tip === ENDED_TIP) return this.#ended(acceptor, log, disk);
        const durable = disk.log(log);
        if (tip > Math.max(durable.highest, durable.floor - 1)) this.#notDurable(acceptor, `tip ${tip}`, log);
        if (id !== PROBE.id) this.#reaches(acceptor, log, tip);
        return;
      }
      case 'reply-inherit':
    }
  }

  #ended(acceptor: number, log: string, disk: DiskView): void {
    if (!disk.ended.has(tombstoneOf(log))) this.#notDurable(acceptor, 'the end', log);
    if (!this.#log(log).isEnded) throw new Violation(`${who(acceptor)} ended ${log}, which nobody ended`);
    this.#log(log).endedAt.add(acceptor);
  }

  /** Checks that an acceptor does not take part in a log that it has reported as ended. */
  #notEnded(acceptor: number, log: string): void {
    if (this.#log(log).endedAt.has(acceptor))
      throw new Violation(`${who(acceptor)} takes part in ${log} after its end`);
  }

  #notDurable(acceptor: number, what: string, log: string): never {
    throw new Violation(`R3: ${what} of ${log} left ${who(acceptor)} before it was durable`);
  }

  #floor(acceptor: number, log: string, floor: number, disk: DiskView): void {
    if (floor > disk.log(log).floor) this.#notDurable(acceptor, `floor ${floor}`, log);
  }

  #promised(acceptor: number, message: Promised, disk: DiskView): void {
    const { ballot, from, until, votes, floor, highest } = message;
    this.#notEnded(acceptor, message.log);
    if (highest < floor - 1)
      throw new Violation(`R10: ${who(acceptor)} says that ${message.log} ends at ${highest}, below floor ${floor}`);
    const log = this.#log(message.log);
    const before = log.promised.get(acceptor);
    if (before !== undefined && compareBallots(ballot, before) < 0)
      throw new Violation(`R1: ${who(acceptor)} promised ${formatBallot(ballot)} after ${formatBallot(before)}`);
    log.promised.set(acceptor, ballot);
    if (compareBallots(disk.log(message.log).promised, ballot) < 0)
      this.#notDurable(acceptor, `promise ${formatBallot(ballot)}`, message.log);
    this.#floor(acceptor, message.log, floor, disk);
    this.#inherited(acceptor, message, disk);
    for (const { ballot: at, first, batch } of votes.filter((vote) => !isInherited(vote.ballot)))
      this.#voted(acceptor, message.log, { ballot: at, first, count: batch.count, batch }, false, disk);
    // R10: for the slots that the promise covers, it must report every vote that this acceptor has ever sent.
    const mine = log.voted.get(acceptor);
    if (mine === undefined) return;
    const end = until ?? Math.max(message.highest, ...mine.keys()) + 1;
    for (let slot = from; slot < end; slot++) {
      const seen = mine.get(slot);
      if (seen === undefined) continue;
      const told = votes.find((v) => v.first <= slot && slot < v.first + v.batch.count);
      if (told === undefined || compareBallots(told.ballot, seen) < 0)
        throw new Violation(
          `R10: ${who(acceptor)} voted in slot ${slot} of ${message.log} at ${formatBallot(seen)} and its promise does not say so`,
        );
    }
  }

  /**
   * R17: checks that a promise includes every value chosen in an earlier configuration, and that each inherited value
   * was really sent by a proposer.
   */
  #inherited(acceptor: number, { log: name, from, until = Infinity, votes, highest }: Promised, disk: DiskView): void {
    const chosen = new Map(this.chosenBefore(name, configurationOf(acceptor)));
    const covers = (slot: number, { first, batch }: VoteRange): boolean => first <= slot && slot < first + batch.count;
    this.#reaches(acceptor, name, highest);
    for (const slot of chosen.keys())
      if (from <= slot && slot < until && !votes.some((vote) => covers(slot, vote)))
        throw new Violation(`R17: ${who(acceptor)} has not inherited slot ${slot} of ${name}, which is chosen`);
    for (const { ballot, first, batch } of votes.filter((vote) => isInherited(vote.ballot)))
      for (const [slot, value] of batch.values().map((bytes, i) => [first + i, text(bytes)] as const)) {
        const sent = [...this.#slot(this.#log(name), slot).ballots.values()];
        if (!disk.hasVote(name, slot, ballot, undefined)) this.#notDurable(acceptor, `inherited slot ${slot}`, name);
        if ((chosen.get(slot) ?? value) !== value || !sent.some((each) => each.value === value))
          throw new Violation(`R17: ${who(acceptor)} has inherited a wrong value in slot ${slot} of ${name}`);
        this.#options.count('an inherited value in a promise');
      }
  }

  /**
   * R17: checks that the highest slot which an acceptor reports is not below any slot chosen in an earlier
   * configuration.
   */
  #reaches(acceptor: number, name: string, highest: number): void {
    for (const [slot] of this.chosenBefore(name, configurationOf(acceptor)))
      if (slot > highest)
        throw new Violation(`R17: ${who(acceptor)} says that ${name} ends at ${highest}, and slot ${slot} is chosen`);
  }

  #toldLearner(acceptor: number, message: ToLearner, disk: DiskView): void {
    if (message.kind === 'votes') return this.#voted(acceptor, message.log, message, false, disk);
    if (message.highest > disk.log(message.log).highest)
      this.#notDurable(acceptor, `highest slot ${message.highest}`, message.log);
    this.#floor(acceptor, message.log, message.floor, disk);
  }

  /**
   * Checks a vote that an acceptor reports. `isFresh` marks a vote that is being cast now, as opposed to a report of an
   * earlier one; a fresh vote must not be below a promise that the acceptor has sent.
   */
  #voted(
    acceptor: number,
    name: string,
    { ballot, first, count, batch, identity }: ReportedVote,
    isFresh: boolean,
    disk: DiskView,
  ): void {
    this.#notEnded(acceptor, name);
    const log = this.#log(name);
    if (isInherited(ballot))
      throw new Violation(`R17: ${who(acceptor)} gives an inherited value of ${name} for a vote`);
    const promised = log.promised.get(acceptor);
    if (isFresh && promised !== undefined && compareBallots(ballot, promised) < 0)
      throw new Violation(
        `R2: ${who(acceptor)} votes at ${formatBallot(ballot)} below its promise ${formatBallot(promised)}`,
      );
    if (batch !== undefined) this.#values(name, configurationOf(acceptor), ballot, first, batch);
    let mine = log.voted.get(acceptor);
    if (mine === undefined) log.voted.set(acceptor, (mine = new Map<number, Ballot>()));
    const bytes = ballot.kind === CLASSIC ? undefined : batch?.values()[0];
    const which = bytes === undefined ? identity : identityBySight(ballot, bytes);
    if (identity !== undefined && which !== identity)
      throw new Violation(`R9: ${who(acceptor)} gives slot ${first} of ${name} another identity than its value has`);
    const key = sentKey(configurationOf(acceptor), ballot, which);
    for (let slot = first; slot < first + count; slot++) {
      if (!disk.hasVote(name, slot, ballot, which))
        this.#notDurable(acceptor, `the vote in slot ${slot} at ${formatBallot(ballot)}`, name);
      const before = mine.get(slot);
      if (before === undefined || compareBallots(before, ballot) < 0) mine.set(slot, ballot);
      this.#vote(log, name, acceptor, key, slot);
    }
  }

  /**
   * Counts a vote. R2: an acceptor votes for at most one value per slot and ballot. R9: a value is chosen when its
   * voters form a phase-2 quorum, or a fast quorum at a fast ballot.
   */
  #vote(log: LogRecord, name: string, acceptor: number, key: string, slot: number): void {
    const record = this.#slot(log, slot);
    const vote = record.ballots.get(key);
    if (vote === undefined) throw new Violation(`a vote in slot ${slot} of ${name} for a value that nobody sent`);
    const bit = 1 << (acceptor % SEATS);
    if ((vote.voters & bit) !== 0) return;
    for (const other of record.ballots.values())
      if (other !== vote && (other.voters & bit) !== 0 && compareSent(other, vote) === 0)
        throw new Violation(`R2: ${who(acceptor)} voted for two values at one ballot in slot ${slot} of ${name}`);
    vote.voters |= bit;
    const { chosen } = record;
    if (chosen !== undefined && chosen.value !== vote.value && compareSent(vote, chosen) > 0)
      throw new Violation(
        `R8: ${who(acceptor)} votes at ${formatBallot(vote.ballot)} for another value in slot ${slot} of ${name} than was chosen at ${formatBallot(chosen.ballot)}`,
      );
    const sets = this.#options.setsOf(vote.configuration);
    if (!(vote.ballot.kind === CLASSIC ? sets.isPhase2(vote.voters) : sets.isFast(vote.voters))) return;
    if (record.chosen === undefined && vote.ballot.kind !== CLASSIC) this.#options.count('chosen at a fast ballot');
    if (record.chosen === undefined) this.#choose(record, vote, name, slot);
    else if (record.chosen.value !== vote.value)
      throw new Violation(`agreement: two values are chosen in slot ${slot} of ${name}`);
  }

  #choose(record: SlotRecord, vote: Sent, name: string, slot: number): void {
    record.chosen = vote;
    record.chosenAt = this.#options.now();
    this.chosen++;
    if (!this.#proposed.has(vote.value))
      throw new Violation(`validity: what is chosen in slot ${slot} of ${name} was proposed by nobody`);
    for (const other of record.ballots.values())
      if (
        other.value !== vote.value &&
        compareSent(other, vote) > 0 &&
        (other.ballot.kind === CLASSIC || other.voters !== 0)
      )
        throw new Violation(
          `R8: slot ${slot} of ${name} is chosen at ${formatBallot(vote.ballot)}, and ${formatBallot(other.ballot)} sent another value`,
        );
  }

  /** Checks that a restarted acceptor has recovered every promise and vote that it ever sent (R1, R3, R6). */
  recovered(acceptor: number, status: Iterable<AcceptorLogStatus>, disk: DiskView): void {
    const recovered = new Map<string, AcceptorLogStatus>();
    for (const log of status) recovered.set(log.log, log);
    for (const [name, log] of this.#logs) {
      if (log.isEnded && disk.ended.has(tombstoneOf(name))) continue;
      const now = recovered.get(name);
      const promised = log.promised.get(acceptor);
      if (promised !== undefined && (now === undefined || compareBallots(now.promised, promised) < 0))
        throw new Violation(`R1: ${who(acceptor)} lost promise ${formatBallot(promised)} of ${name} in a restart`);
      for (const [slot, ballot] of log.voted.get(acceptor) ?? []) {
        if (slot < (now?.floor ?? 0) || disk.hasVote(name, slot, ballot, undefined)) continue;
        const later = disk.log(name).votes.get(slot)?.at(-1);
        if (later === undefined || compareBallots(later, ballot) < 0)
          throw new Violation(
            `R6: ${who(acceptor)} lost its vote in slot ${slot} of ${name} at ${formatBallot(ballot)} in a restart`,
          );
      }
    }
  }

  // ── learners and clients ─────────────────────────────────────────────────────────────────────────────────────────────

  /** Checks that a learner applied the chosen value of a slot, with the same outcome as all other learners. */
  applied(
    learner: number,
    name: string,
    slot: number,
    bytes: Uint8Array,
    entry: Entry | UnknownEntry,
    applied: Applied,
  ): void {
    const log = this.#log(name);
    const record = log.slots.get(slot);
    if (record?.chosen === undefined)
      throw new Violation(`R9: learner ${learner} applied slot ${slot} of ${name}, where nothing is chosen`);
    if (record.chosen.value !== text(bytes))
      throw new Violation(`R9: learner ${learner} applied another value in slot ${slot} of ${name}`);
    if (record.applied !== undefined) {
      if (!sameApplied(record.applied, applied))
        throw new Violation(
          `R11: learners differ in slot ${slot} of ${name}: ${JSON.stringify(record.applied)} and ${JSON.stringify(applied)}`,
        );
      return;
    }
    record.applied = applied;
    if (applied.kind === 'duplicate')
      this.#options.count(`a value chosen twice, one effect${name === COUNTERS ? ' on the state machine' : ''}`);
    else if (applied.kind === 'refused') this.#options.count(`refused at apply: ${applied.reason}`);
    if (entry.kind === 'command' && applied.kind === 'applied')
      this.#effect(log, name, idOf(entry.client, entry.session, entry.sequence), slot);
  }

  /** Checks the result of a counter command at a learner against the model. */
  result(learner: number, name: string, slot: number, command: Command, result: Uint8Array): void {
    const { client, session, sequence, payload } = command;
    this.#effect(this.#log(name), name, idOf(client, session, sequence), slot);
    const expected = this.#counters.check(slot, payload, result);
    if (expected !== undefined)
      throw new Violation(
        `R11: learner ${learner} answers the command in slot ${slot} of ${name} with ${Buffer.from(result).toString()}, not with ${expected}`,
      );
    this.#options.count('command applied');
  }

  get counters(): CounterModel['state'] {
    return this.#counters.state;
  }

  #effect(log: LogRecord, name: string, id: string, slot: number): void {
    const effect = log.effects.get(id);
    if (effect !== undefined && effect !== slot)
      throw new Violation(`R12: ${id} took effect in slots ${effect} and ${slot} of ${name}`);
    if (log.never.has(id))
      throw new Violation(`R15: ${id} was refused with outcome none and took effect in slot ${slot} of ${name}`);
    log.effects.set(id, slot);
  }

  /** Records that a command has ended the log. Its entries may then be dropped before any learner has applied them. */
  ended(name: string): void {
    const log = this.#log(name);
    log.isEnded = true;
    log.dropped = Infinity;
  }

  isEnded(name: string): boolean {
    return this.#log(name).isEnded;
  }

  /** Records a learner's confirmation that no more values can be chosen in the log. */
  over(name: string): void {
    this.#log(name).overAt ??= this.#options.now();
  }

  /** Returns when `over` was first called for the log, or Infinity. */
  overAt(name: string): number {
    return this.#logs.get(name)?.overAt ?? Infinity;
  }

  /** Records that a learner has dropped the log's entries below a slot because of a retention limit. */
  dropped(name: string, below: number): void {
    const log = this.#log(name);
    log.dropped = Math.max(log.dropped, below);
  }

  /** Checks an acknowledgement to a client that its proposal was chosen in `slot`. */
  answer(name: string, client: string, session: number, sequence: number, slot: number, entry: Uint8Array): void {
    const log = this.#log(name);
    const id = idOf(client, session, sequence);
    const chosen = log.slots.get(slot)?.chosen;
    if (chosen === undefined)
      throw new Violation(`R9: ${id} was acknowledged at slot ${slot} of ${name}, where nothing is chosen`);
    if (payloadOf(Buffer.from(chosen.value, 'latin1')) !== payloadOf(entry))
      throw new Violation(
        `R12: ${id} was acknowledged at slot ${slot} of ${name}, where another value stands: its own is lost`,
      );
    const before = log.answered.get(id);
    if (before !== undefined && before !== slot)
      throw new Violation(`R12: ${id} was answered with slots ${before} and ${slot} of ${name}`);
    log.answered.set(id, slot);
    log.known = Math.max(log.known, slot + 1);
    this.answered++;
  }

  /** Checks the value of a decree that was returned to a client. */
  decree(name: string, payload: Uint8Array, proposed: Uint8Array, isOwn: boolean): void {
    const log = this.#log(name);
    const value = this.chosenAt(name, 0)?.value;
    const chosen = value === undefined ? undefined : decodeEntry(Buffer.from(value, 'latin1'));
    if (chosen?.kind !== 'decree' || text(chosen.payload) !== text(payload) || isOwn !== (value === text(proposed)))
      throw new Violation(`R9: a client was told a value of decree ${name} that is not chosen`);
    log.known = Math.max(log.known, 1);
    this.answered++;
  }

  /**
   * R15: records that a proposal, sent once and never retried, was refused with outcome 'none'. It must never take
   * effect.
   */
  refused(name: string, client: string, session: number, sequence: number): void {
    const log = this.#log(name);
    const id = idOf(client, session, sequence);
    const effect = log.effects.get(id);
    if (effect !== undefined)
      throw new Violation(`R15: ${id} took effect in slot ${effect} of ${name} and was refused with outcome none`);
    log.never.add(id);
  }

  /** Call when a linearizable read begins. Returns the slot below which the read must see everything. */
  readBegan(name: string): number {
    return this.#log(name).known;
  }

  /** Checks a linearizable read that saw all slots below `end`. `atLeast` is what `readBegan` returned. */
  readEnded(name: string, atLeast: number, end: number): void {
    this.reads++;
    if (end < atLeast)
      throw new Violation(
        `R13: a read of ${name} ended below slot ${end}, and slot ${atLeast - 1} was acknowledged or read before it began`,
      );
    const log = this.#log(name);
    log.known = Math.max(log.known, end);
  }

  /** What is chosen in a slot, and when. */
  chosenAt(name: string, slot: number): { readonly value: string; readonly at: number } | undefined {
    const record = this.#logs.get(name)?.slots.get(slot);
    return record?.chosen === undefined ? undefined : { value: record.chosen.value, at: record.chosenAt };
  }

  /** The slots that are chosen in configurations below this one, with their values. */
  *chosenBefore(name: string, configuration: number): Iterable<[slot: number, value: string]> {
    if (configuration === 1) return;
    for (const [slot, { chosen }] of this.#logs.get(name)?.slots ?? [])
      if (chosen !== undefined && chosen.configuration < configuration) yield [slot, chosen.value];
  }

  /** The value of a slot that some learner has applied. */
  chosenIn(name: string, slot: number): Uint8Array {
    const value = this.#logs.get(name)?.slots.get(slot)?.chosen?.value;
    if (value === undefined) throw new Violation(`R9: slot ${slot} of ${name} is applied, and nothing is chosen there`);
    return Buffer.from(value, 'latin1');
  }

  /** What a slot was applied as; undefined if its entry was dropped before a learner showed it. */
  outcomeAt(name: string, slot: number): Applied | undefined {
    return this.#logs.get(name)?.slots.get(slot)?.applied;
  }

  /** Positions of the acceptors whose votes in a slot at a ballot were seen to leave them, as a set of bits. */
  votersOf(name: string, slot: number, ballot: Ballot): number {
    let voters = 0;
    // At a fast ballot each value has voters of its own.
    for (const sent of this.#logs.get(name)?.slots.get(slot)?.ballots.values() ?? [])
      if (compareBallots(sent.ballot, ballot) === 0) voters |= sent.voters;
    return voters;
  }

  /**
   * Checks at the end of a run that every acknowledged proposal took effect in the acknowledged slot, unless its entry
   * was dropped before the oracle saw it.
   */
  finish(): void {
    for (const [name, log] of this.#logs)
      for (const [id, slot] of log.answered) {
        const effect = log.effects.get(id);
        if (effect === undefined && slot < log.dropped && log.slots.get(slot)?.applied === undefined) continue;
        if (effect !== slot)
          throw new Violation(
            `R12: ${id} was acknowledged at slot ${slot} of ${name} and took effect at ${String(effect)}`,
          );
      }
  }

  /** One above the greatest chosen slot. */
  end(name: string): number {
    let end = 0;
    for (const [slot, record] of this.#logs.get(name)?.slots ?? [])
      if (record.chosen !== undefined) end = Math.max(end, slot + 1);
    return end;
  }

  get logs(): string[] {
    return [...this.#logs.keys()];
  }
}

function configurationOf(seat: number): number {
  return Math.floor(seat / SEATS) + 1;
}

function who(seat: number): string {
  return seat < SEATS ? `acceptor ${seat}` : `position ${seat % SEATS} of configuration ${configurationOf(seat)}`;
}

/**
 * Orders ballots across configurations: every ballot of a later configuration is above all ballots of an earlier one.
 */
function compareSent(a: Pick<Sent, 'configuration' | 'ballot'>, b: Pick<Sent, 'configuration' | 'ballot'>): number {
  return a.configuration - b.configuration || compareBallots(a.ballot, b.ballot);
}

function sameApplied(a: Applied, b: Applied): boolean {
  if (a.kind === 'duplicate') return b.kind === 'duplicate' && a.slot === b.slot;
  if (a.kind === 'opened') return b.kind === 'opened' && a.session === b.session;
  if (a.kind === 'refused') return b.kind === 'refused' && a.reason === b.reason;
  return a.kind === b.kind;
}

function idOf(client: string, session: number, sequence: number): string {
  return `${client.slice(0, 8)}/${session}#${sequence}`;
}

/** A vote as an acceptor's message reports it. */
interface ReportedVote {
  readonly ballot: Ballot;
  readonly first: number;
  readonly count: number;
  readonly batch: Batch | undefined;
  readonly identity?: string | undefined;
}

/**
 * Returns the key of a sent value. A classic ballot has only one value; at a fast ballot the identity distinguishes
 * several.
 */
function sentKey(configuration: number, ballot: Ballot, identity: string | undefined): string {
  return `${configuration}.${ballot.round}.${ballot.proposer}.${ballot.incarnation}.${ballot.kind}/${identity ?? ''}`;
}

/**
 * Computes the identity of a value at a fast ballot like the production code, but with Node's SHA-256 implementation.
 */
export function identityBySight(ballot: Ballot, bytes: Uint8Array): string | undefined {
  if (ballot.kind === CLASSIC) return undefined;
  return createHash('sha256').update(bytes).digest('hex').slice(0, 32);
}

/**
 * Returns the client's payload in an entry. Two attempts of one proposal share it, although their `acknowledged` fields
 * may differ.
 */
function payloadOf(bytes: Uint8Array): string | undefined {
  const entry = decodeEntry(bytes);
  return entry.kind === 'command' ? text(entry.payload) : undefined;
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}
