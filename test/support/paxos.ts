/**
 * Shorthands for unit tests of the Paxos core: ballots, batches, messages, and an acceptor that the test steps by hand.
 */
import { rewritesFor } from '../../services/acceptor/compaction.ts';
import { JournalSpace, type SpaceLimits } from '../../services/acceptor/space.ts';
import { Batch } from '#shared/base/batch.ts';
import {
  Acceptor,
  type AcceptorEffect,
  type AcceptorEvent,
  type AcceptorOptions,
} from '#shared/paxos/acceptor/acceptor.ts';
import { CLASSIC, FAST, type Ballot, type Owner } from '#shared/paxos/ballot.ts';
import type {
  Accept,
  Accepted,
  AcceptorRecord,
  FromAcceptor,
  Prepare,
  Promised,
  Rejected,
  ToAcceptor,
  VoteRange,
  Votes,
} from '#shared/paxos/messages.ts';

export const LOG = 'orders';

/**
 * Returns a ballot's owner. The letter `start` selects the proposer's incarnation, which differs after each restart.
 */
export function owner(proposer: number, start = 'a'): Owner {
  return { proposer, incarnation: start.repeat(16) };
}

export function classic(round: number, proposer = 1, start = 'a'): Ballot {
  return { round, ...owner(proposer, start), kind: CLASSIC };
}

export function fast(round: number, proposer = 1, start = 'a'): Ballot {
  return { round, ...owner(proposer, start), kind: FAST };
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Builds a batch with one value per word: `batch('x y')` fills two slots. */
export function batch(words: string): Batch {
  return Batch.of(words.split(' ').map(bytes));
}

/** The inverse of `batch`: joins a batch's values with spaces. */
export function words(of: Batch | undefined): string | undefined {
  return of
    ?.values()
    .map((value) => new TextDecoder().decode(value))
    .join(' ');
}

export function prepare(ballot: Ballot, overrides: Partial<Prepare> = {}): Prepare {
  return {
    kind: 'prepare',
    log: LOG,
    ballot,
    from: 0,
    to: undefined,
    purpose: 'lead',
    fromWatermark: false,
    override: false,
    ask: false,
    ...overrides,
  };
}

export function accept(ballot: Ballot, first: number, values: string, watermark = 0): Accept {
  return { kind: 'accept', log: LOG, ballot, first, batch: batch(values), watermark };
}

export function promised(ballot: Ballot, overrides: Partial<Promised> = {}): Promised {
  const votes = overrides.votes ?? [];
  const highest = Math.max(-1, ...votes.map((v) => v.first + v.batch.count - 1));
  return {
    kind: 'promised',
    log: LOG,
    ballot,
    from: 0,
    until: undefined,
    votes,
    highest,
    watermark: 0,
    floor: 0,
    ...overrides,
  };
}

export function vote(first: number, ballot: Ballot, values: string): VoteRange {
  return { first, ballot, batch: batch(values) };
}

export function accepted(ballot: Ballot, first: number, count: number): Accepted {
  return { kind: 'accepted', log: LOG, ballot, first, count };
}

export function rejected(ballot: Ballot, higher: Ballot, overrides: Partial<Rejected> = {}): Rejected {
  return {
    kind: 'rejected',
    log: LOG,
    ballot,
    first: undefined,
    reason: 'ballot',
    promised: higher,
    state: 'closed',
    leader: undefined,
    highest: -1,
    watermark: 0,
    floor: 0,
    ...overrides,
  };
}

/** Builds the message in which an acceptor reports votes to a learner, with or without their values. */
export function votes(ballot: Ballot, first: number, values: string, withValues = true): Votes {
  const all = batch(values);
  return {
    kind: 'votes',
    log: LOG,
    ballot,
    first,
    count: all.count,
    batch: withValues ? all : undefined,
    watermark: 0,
  };
}

/** An acceptor state machine with an in-memory journal, from which it can load old votes and restart. */
export class AcceptorRig {
  now = 1_000;
  records: AcceptorRecord[];
  readonly options: Partial<AcceptorOptions & SpaceLimits>;
  readonly journal = { hasRoom: true, room: Infinity };
  readonly space: JournalSpace;
  readonly machine: Acceptor;
  /** The effects of the last call, including those that followed from loading votes. */
  effects: AcceptorEffect[] = [];
  loads = 0;

  constructor(options: Partial<AcceptorOptions & SpaceLimits> = {}, records: readonly AcceptorRecord[] = []) {
    this.options = options;
    this.records = [...records];
    this.space = new JournalSpace(this.journal, options);
    this.machine = new Acceptor(records.length, { ...options, space: this.space });
    records.forEach((record, position) => {
      this.machine.state.restore(record, position);
    });
  }

  /** Returns a new acceptor that has recovered from the first `upTo` records of this journal (default: all). */
  restarted(upTo = this.records.length): AcceptorRig {
    const rig = new AcceptorRig(this.options, this.records.slice(0, upTo));
    rig.now = this.now;
    return rig;
  }

  setRoom(hasRoom: boolean, room: number): void {
    Object.assign(this.journal, { hasRoom, room });
  }

  /** Returns the events that rewrite live records, so that the journal can drop everything below `pinnedBelow`. */
  rewrites(pinnedBelow: number): AcceptorEvent[] {
    const journal = {
      wantsTrim: true,
      pinnedBelow,
      newest: this.records.length - 1,
      entryBytesMax: Infinity,
      queuedBytes: 0,
    };
    return rewritesFor(this.machine.state, journal, this.space);
  }

  compact(below: number): AcceptorEffect[] {
    return this.step(...this.rewrites(below));
  }

  /** Like `compact`, but leaves the `load` effects for the test to complete. */
  beginCompaction(below: number): AcceptorEffect[] {
    return this.rewrites(below).flatMap((event) => this.machine.step(event, { now: this.now, random: 0 }));
  }

  step(...events: AcceptorEvent[]): AcceptorEffect[] {
    this.effects = [];
    for (const event of events) this.#step(event);
    return this.effects;
  }

  #step(event: AcceptorEvent): void {
    const effects = this.machine.step(event, { now: this.now, random: 0.5 });
    // Append these records first: the machine has already assigned their positions, ahead of any records that a load
    // causes.
    for (const effect of effects) if (effect.kind === 'persist') this.records.push(effect.record);
    for (const effect of effects) {
      this.effects.push(effect);
      if (effect.kind !== 'load') continue;
      this.loads++;
      const found: VoteRange[] = [];
      for (const { first, last } of effect.pieces)
        for (const record of this.records.slice(first, last + 1)) {
          if (record.kind !== 'vote' || record.log !== effect.log) continue;
          const from = Math.max(record.first, effect.from);
          const to = Math.min(record.first + record.batch.count, effect.to);
          if (from >= to) continue;
          found.push({ ...record, first: from, batch: record.batch.slice(from - record.first, to - record.first) });
        }
      this.#step({ kind: 'loaded', id: effect.id, votes: found });
    }
  }

  /** Delivers a proposer's message and returns the reply. The sender defaults to the owner of the message's ballot. */
  ask(message: ToAcceptor, from?: Owner): FromAcceptor | undefined {
    const sender = from ?? ('ballot' in message ? message.ballot : owner(1));
    const { proposer, incarnation } = sender;
    this.step({ kind: 'proposer', from: 'stream', owner: { proposer, incarnation }, message });
    return this.reply;
  }

  /** Like `ask`, but throws if there is no reply. */
  answer(message: ToAcceptor, from?: Owner): FromAcceptor {
    const reply = this.ask(message, from);
    if (reply === undefined) throw new Error(`no reply to ${message.kind}`);
    return reply;
  }

  promise(message: Prepare): Promised {
    const reply = this.answer(message);
    if (reply.kind !== 'promised') throw new Error(`not promised: ${JSON.stringify(reply)}`);
    return reply;
  }

  get reply(): FromAcceptor | undefined {
    for (const effect of this.effects) if (effect.kind === 'reply') return effect.message;
    return undefined;
  }

  get persisted(): AcceptorRecord[] {
    return this.effects.flatMap((effect) => (effect.kind === 'persist' ? [effect.record] : []));
  }

  /**
   * Makes each learner disk report that it holds the first `slots` slots, then runs the tick on which the acceptor
   * trims them.
   */
  hold(slots: number, disks: readonly string[] = ['disk-1', 'disk-2']): void {
    for (const disk of disks)
      this.step({
        kind: 'learner',
        from: 'learner',
        disk,
        message: { kind: 'held', log: LOG, held: slots, agreed: slots },
      });
    this.now += 1_000;
    this.step({ kind: 'tick' });
  }
}
