/**
 * Connects the acceptor's state machine to its journal. This is the one place that enforces "durable before sent" (R3).
 *
 * Each outgoing message is tagged with the newest journal position at the time it was produced, and is held until that
 * position is synced. Whatever the message depends on was appended before it, so the rule also covers repeated answers,
 * fetched votes and promises.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { Inbox, type InboxPorts } from '#shared/base/inbox.ts';
import type { Moment } from '#shared/base/step.ts';
import type { Journal } from '#shared/journal/port.ts';
import type { Acceptor, AcceptorEffect, AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { valueBytesOf, type Outgoing } from '#shared/paxos/acceptor/types.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import type { Note } from '#shared/paxos/notes.ts';
import { encodeRecord } from '#shared/wire/codec/record.ts';
import { Loads, type LoadLimits } from './loads.ts';
import type { AcceptorTrace } from './trace.ts';

export type { Outgoing };

export interface AcceptorPorts extends InboxPorts {
  readonly loads: LoadLimits;
  /** Sends a message. `position` is the journal position that it depends on, which is durable by now. */
  readonly send: (message: Outgoing, position: number) => void;
  readonly note: (note: Note) => void;
  /** Called after each sync with the number of journal entries that it made durable. */
  readonly recorded?: (count: number) => void;
  /** Records incoming events, notes and outgoing messages while a client is following the trace. */
  readonly trace?: AcceptorTrace | undefined;
}

interface Held {
  readonly position: number;
  readonly effect: Outgoing | (AcceptorEffect & { kind: 'trim' });
  /** The id of the trace event that caused this effect. */
  readonly cause: number;
}

export class AcceptorNode {
  readonly #machine: Acceptor;
  readonly #journal: Journal;
  readonly #ports: AcceptorPorts;
  readonly #trace: AcceptorTrace | undefined;
  readonly #inbox: Inbox<AcceptorEvent, AcceptorEffect>;
  readonly #loads: Loads;
  readonly #held = new Fifo<Held>();
  #inboxBytes = 0;
  #synced: number;
  /** The time at which the current event's step began. */
  #stepAt = 0;

  constructor(machine: Acceptor, journal: Journal, ports: AcceptorPorts) {
    this.#machine = machine;
    this.#journal = journal;
    this.#ports = ports;
    this.#trace = ports.trace;
    this.#synced = journal.synced;
    this.#loads = new Loads(journal, ports.loads, ports, (id, votes) => this.post({ kind: 'loaded', id, votes }));
    this.#inbox = new Inbox(
      { step: (event, moment) => this.#step(event, moment) },
      ports,
      (effect) => this.#perform(effect),
      () => this.#loads.endTick(),
    );
    journal.onSynced = (synced) => this.#onSynced(synced);
  }

  post(event: AcceptorEvent): void {
    this.#inboxBytes += valueBytesOf(event);
    this.#inbox.post(event);
  }

  /** Number of messages that are waiting for a sync. */
  get held(): number {
    return this.#held.length;
  }

  get isIdle(): boolean {
    return this.#held.length === 0 && this.#inbox.waiting === 0;
  }

  /** Bytes of values received but not yet written: in the inbox, waiting for a load, or in the journal's queue. */
  get queuedBytes(): number {
    return this.#inboxBytes + this.#loads.waitingBytes + this.#journal.queuedBytes;
  }

  stop(): void {
    this.#inbox.stop();
    this.#loads.stop();
  }

  #step(event: AcceptorEvent, moment: Moment): AcceptorEffect[] {
    this.#stepAt = moment.now;
    this.#inboxBytes -= valueBytesOf(event);
    if (event.kind === 'loaded') this.#loads.onHandled(event.id);
    if (event.kind === 'close') this.#loads.onClosed();
    if (this.#trace?.isOn === true) this.#trace.event(event);
    return this.#machine.step(event, moment);
  }

  #perform(effect: AcceptorEffect): void {
    switch (effect.kind) {
      case 'persist':
        return void this.#journal.append(encodeRecord(effect.record));
      case 'note':
        if (this.#trace?.isOn === true) this.#trace.note(effect.note);
        this.#trace?.remember(effect.note, this.#journal.newest, this.#stepAt);
        return this.#ports.note(effect.note);
      case 'load':
        return this.#loads.push(effect);
      default:
        this.#held.push({ position: this.#journal.newest, effect, cause: this.#trace?.cause ?? 0 });
        this.#release(this.#journal.synced);
    }
  }

  #onSynced(synced: number): void {
    this.#ports.recorded?.(synced - this.#synced);
    this.#trace?.synced(synced, synced - this.#synced);
    this.#synced = synced;
    this.#release(synced);
  }

  #release(synced: number): void {
    for (let held = this.#held.peek(); held !== undefined && held.position <= synced; held = this.#held.peek()) {
      this.#held.shift();
      if (held.effect.kind === 'trim')
        this.#journal.trim(held.effect.below).catch((error: unknown) => this.#ports.onFatal(error));
      else {
        if (this.#trace?.isOn === true) this.#trace.sent(held.effect, held.cause);
        this.#ports.send(held.effect, held.position);
      }
    }
  }
}

/** Rebuilds an acceptor from its journal. `heads` are the entries at the head of the oldest segment. */
export async function replay(
  machine: Acceptor,
  journal: Journal,
  heads: readonly Uint8Array[],
  decode: (bytes: Uint8Array) => AcceptorRecord,
): Promise<void> {
  for (const entry of heads) machine.state.restore(decode(entry), undefined);
  let failure: unknown;
  await journal.read(journal.first, journal.newest, (position, entry) => {
    try {
      machine.state.restore(decode(entry), position);
      return true;
    } catch (error) {
      failure = error;
      return false;
    }
  });
  if (failure !== undefined)
    throw new SynodError(
      'DATA_LOSS',
      `the journal holds a record that cannot be read: ${messageOf(failure)}`,
      'none',
      failure,
    );
}
