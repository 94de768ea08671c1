/**
 * Wraps the production state machines as nodes for the model checker. A node handles one action at a time and collects
 * its outcome; `key` identifies its state. This file contains no protocol logic.
 */
import { setImmediate } from 'node:timers/promises';
import { Batch } from '#shared/base/batch.ts';
import type { Fifo } from '#shared/base/fifo.ts';
import { Acceptor, type AcceptorEvent, type AcceptorOptions } from '#shared/paxos/acceptor/acceptor.ts';
import { wholeRecord } from '#shared/paxos/acceptor/inheritance.ts';
import { compareBallots, sameBallot, type Ballot } from '#shared/paxos/ballot.ts';
import { Learner } from '#shared/paxos/learner.ts';
import type { LearnerEvent } from '#shared/paxos/learner-events.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import type { Note } from '#shared/paxos/notes.ts';
import { Proposer, type ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import type { Admission, ProposerEffect, ProposerOptions } from '#shared/paxos/proposer/context.ts';
import { bitCount, type QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { acceptorLimits } from '../support/acceptor.ts';
import { AcceptorNode, replay, type Outgoing } from '../../services/acceptor/node.ts';
import { decodeRecord } from '#shared/wire/codec/record.ts';
import { canonical, TIME_BEGIN, TIME_JUMP } from './canonical.ts';
import type { Claim, Action, Out, Outcome } from './actions.ts';
import { ModelJournal } from './journal.ts';

export const LOG = 'log';
export const NO_OP = 'no-op';

/** A production state machine, driven by the search's actions. */
export abstract class ModelNode {
  protected outs: Out[] = [];
  protected claims: Claim[] = [];
  protected marks = new Set<string>();
  protected complaint: string | undefined;
  protected isBeyond = false;

  /** Returns the actions that are possible now, other than receiving a message. */
  abstract offers(): Action[];
  abstract key(): string;
  protected abstract handle(action: Action): void | Promise<void>;

  async do(action: Action): Promise<Outcome> {
    this.outs = [];
    this.claims = [];
    this.marks = new Set();
    this.complaint = undefined;
    this.isBeyond = false;
    try {
      await this.handle(action);
    } catch (error) {
      this.complaint = error instanceof Error ? error.message : String(error);
    }
    const { outs, claims, complaint, isBeyond } = this;
    return { outs, claims, marks: [...this.marks], complaint, isBeyond };
  }
}

/**
 * Disables the leader's grace period. The model has no real time, so the grace period may have run out at any moment.
 */
const ACCEPTOR_OPTIONS: Partial<AcceptorOptions> = { graceMs: 0 };

export class AcceptorInWorld extends ModelNode {
  readonly #canCrash: boolean;
  #restarts = 0;
  #journal = new ModelJournal([]);
  #machine = new Acceptor(0, ACCEPTOR_OPTIONS);
  #node: AcceptorNode;
  /** Votes that were on the disk before the last restart. */
  #votesBefore: AcceptorRecord[] = [];
  /** While set, outgoing messages are collected here for `answers` instead of being sent. */
  #collected: Outgoing[] | undefined;

  /**
   * With `canCrash`, syncs are separate actions until the acceptor has crashed once. Otherwise they happen immediately,
   * because without a crash a late sync looks the same as a late message.
   */
  constructor(canCrash: boolean, inherited: readonly AcceptorRecord[] = []) {
    super();
    this.#canCrash = canCrash;
    this.#node = this.#shell();
    // Like the production code, write no record for a log with nothing to inherit.
    for (const records of inherited.length > 0 ? [inherited, [wholeRecord(LOG)]] : []) {
      this.#node.post({ kind: 'inherit', from: 'heir', records, learners: [] });
      this.#journal.sync();
    }
  }

  /** Delivers an event outside the search, and returns all messages that the acceptor sends in response. */
  async answers(event: AcceptorEvent): Promise<Outgoing[]> {
    const collected: Outgoing[] = (this.#collected = []);
    this.#node.post(event);
    await this.handle({ kind: 'sync' });
    if (this.complaint !== undefined) throw new Error(this.complaint);
    return collected;
  }

  #shell(): AcceptorNode {
    return new AcceptorNode(this.#machine, this.#journal, {
      now: () => TIME_BEGIN,
      random: () => 0.5,
      soon: (callback) => {
        callback();
      },
      onFatal: (error) => {
        this.complaint = error instanceof Error ? error.message : String(error);
      },
      loads: acceptorLimits().loads,
      send: (message) => {
        this.#send(message);
      },
      note: (note) => {
        if (note.kind === 'rejected') this.marks.add(`a reject: ${note.reason}`);
      },
    });
  }

  get #syncsAtOnce(): boolean {
    return !this.#canCrash || this.#restarts > 0;
  }

  offers(): Action[] {
    if (this.#syncsAtOnce) return [];
    const restart = { kind: 'restart', higher: false } as const;
    if (this.#journal.isSynced) return [{ ...restart, keeps: false }];
    return [{ kind: 'sync' }, { ...restart, keeps: false }, { ...restart, keeps: true }];
  }

  protected async handle(action: Action): Promise<void> {
    if (action.kind === 'sync') this.#journal.sync();
    else if (action.kind === 'restart') await this.#restart(action.keeps);
    else if (action.kind === 'hear') this.#hear(action);
    // The acceptor reads old votes from the journal asynchronously; wait until those reads have finished.
    while (this.#journal.takeReads() > 0) await setImmediate();
    if (this.#syncsAtOnce) this.#journal.sync();
  }

  #hear(action: Action & { kind: 'hear' }): void {
    const { body } = action;
    if (!isForAcceptor(body)) return;
    const owner = 'ballot' in body ? body.ballot : { proposer: action.from + 1, incarnation: '' };
    this.#node.post({ kind: 'proposer', from: String(action.from), owner, message: body });
  }

  async #restart(keeps: boolean): Promise<void> {
    this.#node.stop();
    this.#restarts++;
    this.#journal = new ModelJournal(keeps ? this.#journal.all : this.#journal.durable);
    this.#machine = new Acceptor(this.#journal.newest + 1, ACCEPTOR_OPTIONS);
    await replay(this.#machine, this.#journal, [], decodeRecord);
    this.#journal.takeReads();
    this.#node = this.#shell();
    this.#votesBefore = this.#journal.durable.map(decodeRecord).filter((record) => record.kind === 'vote');
  }

  #send(message: Outgoing): void {
    if (this.#collected !== undefined) return void this.#collected.push(message);
    if (message.kind === 'publish') this.outs.push({ to: 'record', body: message.votes });
    if (message.kind !== 'reply') return;
    const body = message.message;
    this.outs.push({ to: Number(message.to), body });
    const durable = this.#journal.durable.map(decodeRecord);
    if (
      body.kind === 'promised' &&
      !durable.some((r) => r.kind === 'promise' && compareBallots(r.ballot, body.ballot) >= 0)
    )
      this.complaint ??= 'R3: a promise left before it was durable';
    if (body.kind === 'accepted' && !durable.some((r) => isVoteOf(r, body.ballot, body.first)))
      this.complaint ??= 'R3: a vote left before it was durable';
    if (body.kind !== 'promised') return;
    for (const vote of body.votes)
      if (this.#votesBefore.some((r) => isVoteOf(r, vote.ballot, vote.first)))
        this.marks.add('a vote survives a crash');
  }

  key(): string {
    const restored = this.#restored(this.#journal.all, true);
    const live = `${canonical(this.#machine)} ${restored}`;
    if (!this.#canCrash) return live;
    const then = `${this.#restored(this.#journal.durable, false)} ${this.#restored(this.#journal.all, false)}`;
    return `${live} ${then} ${this.#held()} ${this.#restarts} ${this.#votesBefore.length}`;
  }

  /**
   * Serializes the messages waiting for the next sync, which releases them all. Duplicates are removed, because the
   * network is a set.
   */
  #held(): string {
    const { $held } = this.#node as unknown as { $held: Fifo<{ effect: unknown }> };
    return [...new Set($held.toArray().map(({ effect }) => canonical(effect)))].sort().join();
  }

  /**
   * Returns the state that the production `restore` builds from these journal entries. With `whole`, watermarks are
   * removed so that the votes below them are included too, since the acceptor can still read those from the journal.
   */
  #restored(entries: readonly Uint8Array[], whole: boolean): string {
    const machine = new Acceptor(entries.length, ACCEPTOR_OPTIONS);
    entries.forEach((entry, position) => {
      const record = decodeRecord(entry);
      machine.state.restore(whole && record.kind === 'vote' ? { ...record, watermark: 0 } : record, position);
    });
    return canonical(machine);
  }
}

export function isForAcceptor(body: {
  kind: string;
}): body is Extract<Parameters<AcceptorNode['post']>[0], { kind: 'proposer' }>['message'] {
  return ['prepare', 'accept', 'any', 'resign', 'tell', 'alive'].includes(body.kind);
}

function isVoteOf(record: AcceptorRecord, ballot: Ballot, slot: number): boolean {
  return (
    record.kind === 'vote' &&
    sameBallot(record.ballot, ballot) &&
    record.first <= slot &&
    slot < record.first + record.batch.count
  );
}

/**
 * The probe and resends are switched off: a message stays in the model's network for ever, so resending it adds
 * nothing.
 */
const PROPOSER_OPTIONS: Partial<ProposerOptions> = {
  // Heartbeats are never delivered here, but a leader announces its watermark after a fifth of this interval, which
  // must be shorter than a tick.
  heartbeatMs: 4 * TIME_JUMP,
  probeMs: Infinity,
  resendMs: Infinity,
  // With these limits, a leader that gets FAST proposals opens its log for them at the next tick.
  fastWaitMsMin: TIME_JUMP,
  fastWaitMsMax: TIME_JUMP,
};

/**
 * A stand-in for a learner's session table, which identifies values by their bytes. Real sessions are tested by the
 * simulator.
 */
class Known implements Admission {
  readonly slots = new Map<string, number>();
  next = 0;

  get bytes(): number {
    return this.slots.size;
  }

  /** Returns a copy with only the slots below `end`. */
  upTo(end: number): Known {
    const known = new Known();
    known.next = end;
    for (const [entry, slot] of this.slots) if (slot < end) known.slots.set(entry, slot);
    return known;
  }

  check(entry: Uint8Array): ReturnType<Admission['check']> {
    const slot = this.slots.get(textOf(entry));
    return slot === undefined ? { kind: 'new' } : { kind: 'known', slot };
  }
  feed(slot: number, entry: Uint8Array): void {
    this.next = slot + 1;
    if (textOf(entry) !== NO_OP && !this.slots.has(textOf(entry))) this.slots.set(textOf(entry), slot);
  }
}

export interface ProposerLimits {
  /** Maximum number of ballots that the proposer may use in one start. */
  readonly ballots: number;
  readonly ballotsAfterRestart: number;
  /** The values that clients may propose here: one from each group, with the groups in order. */
  readonly asks: readonly (readonly string[])[];
  readonly asksAfterRestart: readonly (readonly string[])[];
  /**
   * How the proposer proposes:
   * - `basic`, `fast`: a decree, with that protocol;
   * - `multi`: a log, with Multi-Paxos;
   * - `opener`: a log, with Multi-Paxos for the first value and FAST for later ones, for which it opens the log;
   * - `voter`: a log, with FAST only.
   */
  readonly protocol: 'basic' | 'multi' | 'fast' | 'opener' | 'voter';
  readonly canCrash: boolean;
  /** A learner may ask this proposer once to finish the slots below this one; 0 for never. */
  readonly finishTo: number;
}

const INCARNATION = '8'.repeat(16);

export class ProposerInWorld extends ModelNode {
  readonly #position: number;
  readonly #quorum: QuorumSystem;
  readonly #limits: ProposerLimits;
  #machine: Proposer;
  #incarnation = INCARNATION;
  #now = TIME_BEGIN;
  #restarts = 0;
  #asked: string[] = [];
  /** The session table most recently given to the state machine, which keeps updating it. */
  #known = new Known();
  #wasAskedToFinish = false;
  readonly #ballots = new Set<string>();

  constructor(position: number, quorum: QuorumSystem, limits: ProposerLimits) {
    super();
    this.#position = position;
    this.#quorum = quorum;
    this.#limits = limits;
    this.#machine = this.#start();
  }

  #start(): Proposer {
    const owner = { proposer: this.#position + 1, incarnation: this.#incarnation };
    return new Proposer(owner, this.#quorum, [owner.proposer], bytesOf(NO_OP), PROPOSER_OPTIONS);
  }

  offers(): Action[] {
    const { protocol, canCrash, finishTo } = this.#limits;
    const asks = this.#restarts > 0 ? this.#limits.asksAfterRestart : this.#limits.asks;
    const actions: Action[] = [{ kind: 'tick' }];
    const by = protocol === 'opener' ? (this.#asked.length === 0 ? 'multi' : 'fast') : protocol;
    for (const value of asks[this.#asked.length] ?? [])
      actions.push({ kind: 'ask', value, protocol: by === 'voter' ? 'fast' : by });
    if (finishTo > 0 && !this.#wasAskedToFinish) actions.push({ kind: 'finish', to: finishTo });
    // A restart before any ballot was used is equivalent to no restart, so it is not offered.
    if (canCrash && this.#restarts === 0 && this.#ballots.size > 0)
      for (const higher of [false, true]) actions.push({ kind: 'restart', keeps: false, higher });
    return actions;
  }

  protected handle(action: Action): void {
    switch (action.kind) {
      case 'ask': {
        const token = this.#asked.push(action.value);
        this.outs.push({ to: 'record', body: { kind: 'asked', value: action.value } });
        const { value, protocol } = action;
        return this.#step({
          kind: 'propose',
          token,
          log: LOG,
          entries: Batch.of([bytesOf(value)]),
          protocol,
          decree: this.#isDecree,
          retry: false,
          timeoutMs: Infinity,
        });
      }
      case 'tick':
        this.#now += TIME_JUMP;
        return this.#step({ kind: 'tick' });
      case 'finish':
        this.#wasAskedToFinish = true;
        return this.#step({ kind: 'finish', log: LOG, from: 0, to: action.to });
      case 'restart':
        this.#restarts++;
        this.#incarnation = (action.higher ? 'c' : '4').repeat(16);
        this.#asked = [];
        this.#known = new Known();
        this.#ballots.clear();
        this.#machine = this.#start();
        return;
      case 'configured':
        return this.#step({ kind: 'configured', quorum: this.#quorum });
      case 'hear':
        if (isForProposer(action.body)) this.#step({ kind: 'acceptor', from: action.from, message: action.body });
        return;
      case 'sync':
    }
  }

  /** Steps the machine as production does when its inbox empties: first the event, then the end of the turn. */
  #step(event: ProposerEvent): void {
    const moment = { now: this.#now, random: 0.5 };
    for (const next of [event, { kind: 'turn' } as const]) {
      const effects = this.#machine.step(next, moment);
      this.#machine.checkInvariants();
      for (const effect of effects) this.#perform(effect);
    }
  }

  #perform(effect: ProposerEffect): void {
    switch (effect.kind) {
      case 'to-acceptor':
        return this.#toAcceptor(effect);
      case 'load-sessions':
        return this.#loadSessions(effect.slot);
      case 'answer': {
        const { answer } = effect;
        const own = this.#asked[effect.token - 1] ?? '';
        if (answer.kind !== 'chosen') return;
        const value = answer.entry === undefined ? own : textOf(answer.entry);
        this.claims.push({ who: `proposer ${this.#position + 1}`, slot: answer.slot, value });
        this.marks.add(value === own ? 'an answer: the own value' : 'an answer: the value of another');
        return;
      }
      case 'note':
        return this.#note(effect.note);
      case 'to-peer':
      case 'read-slot':
      case 'drained':
      case 'configured':
      case 'ended':
      case 'progress':
      // These effects are irrelevant here: there are no peers, nothing is trimmed, and no proposer drains.
    }
  }

  get #isDecree(): boolean {
    return this.#limits.protocol === 'basic' || this.#limits.protocol === 'fast';
  }

  /**
   * Answers the machine's request for a session table. With FAST proposals it gets an accurate table (built from the
   * slots that it led itself) or none, because a table that lacks a chosen value would make it propose that value
   * twice. Otherwise an empty table is enough for the properties checked here.
   */
  #loadSessions(slot: number): void {
    const { protocol } = this.#limits;
    const isFast = protocol === 'opener' || protocol === 'voter';
    if (isFast && this.#known.next < slot) return;
    this.#known = isFast ? this.#known.upTo(slot) : new Known();
    this.#step({ kind: 'sessions', log: LOG, next: slot, admission: this.#known });
  }

  #toAcceptor(effect: ProposerEffect & { kind: 'to-acceptor' }): void {
    const { message } = effect;
    // With a grace period of 0, a heartbeat has no effect.
    if (message.kind === 'alive') return;
    if (message.kind === 'prepare') {
      this.#ballots.add(canonical(message.ballot));
      const { ballots, ballotsAfterRestart } = this.#limits;
      if (this.#ballots.size > (this.#restarts > 0 ? ballotsAfterRestart : ballots)) this.isBeyond = true;
      if (message.ask) return this.#answerAsk(message.ballot);
    }
    this.outs.push({ to: effect.to ?? 'all', body: message });
  }

  /**
   * Answers a pre-vote (a Prepare with `ask`) at once with a yes from every acceptor. A pre-vote changes no acceptor,
   * so this covers all cases: a refusal is equivalent to the following Prepare never being delivered.
   */
  #answerAsk(ballot: Ballot): void {
    for (let from = 0; bitCount((1 << from) - 1) < this.#quorum.size; from++) {
      const message = { kind: 'would-promise', log: LOG, ballot, highest: -1, watermark: 0 } as const;
      this.#step({ kind: 'acceptor', from, message });
    }
  }

  #note(note: Note): void {
    if (note.kind === 'no-op') this.marks.add('a no-op fills a slot');
    if (note.kind === 'reproposed') this.marks.add('what phase 1 found is proposed again');
    if (note.kind === 'quorum' && note.outcome !== 'reached')
      this.marks.add(`a phase ends: ${note.phase} ${note.outcome}`);
    if (note.kind === 'collision') this.marks.add('a collision');
    if (note.kind === 'fast') this.marks.add(`a fast proposal: ${note.outcome}`);
    if (note.kind === 'opened') this.marks.add('a log is opened');
    if (note.kind === 'left') this.marks.add(`FAST proposals go to a leader: ${note.why}`);
    if (note.kind === 'leader') this.marks.add(`a leader: ${note.change}`);
    // These worlds send no invalid input, so a stopped log indicates a bug.
    if (note.kind === 'stopped') this.complaint ??= note.why;
  }

  key(): string {
    const own = [this.#restarts, this.#incarnation[0], this.#asked, this.#wasAskedToFinish, [...this.#ballots].sort()];
    const table = canonical(this.#known);
    return `${canonical(this.#machine, this.#now)} ${JSON.stringify(own)} ${table}`;
  }
}

function isForProposer(body: { kind: string }): body is Extract<ProposerEvent, { kind: 'acceptor' }>['message'] {
  return ['promised', 'would-promise', 'rejected', 'accepted', 'opened'].includes(body.kind);
}

export class LearnerInWorld extends ModelNode {
  readonly #machine: Learner;
  readonly #quorum: QuorumSystem;

  constructor(quorum: QuorumSystem) {
    super();
    this.#machine = new Learner(quorum, 0);
    this.#quorum = quorum;
  }

  offers(): Action[] {
    return [];
  }

  protected handle(action: Action): void {
    if (action.kind === 'configured') this.#step({ kind: 'configured', quorum: this.#quorum, source: 0 });
    if (action.kind === 'hear' && action.body.kind === 'votes')
      this.#step({ kind: 'acceptor', from: action.from, message: action.body });
  }

  #step(event: LearnerEvent): void {
    for (const effect of this.#machine.step(event, { now: TIME_BEGIN, random: 0.5 })) {
      if (effect.kind === 'stopped') this.complaint ??= effect.why;
      if (effect.kind !== 'chosen') continue;
      valuesOf(effect.batch).forEach((value, i) => {
        this.claims.push({ who: 'the learner', slot: effect.first + i, value });
      });
      this.marks.add('a learner learns');
      this.#step({ kind: 'applied', log: LOG, next: effect.first + effect.batch.count });
    }
  }

  key(): string {
    return canonical(this.#machine);
  }
}

export function bytesOf(value: string): Uint8Array {
  return new Uint8Array(Buffer.from(value, 'latin1'));
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}

export function valuesOf(batch: Batch): string[] {
  return batch.values().map(textOf);
}
