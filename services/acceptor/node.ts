/**
 * Runs an acceptor over a journal: persist before send, in this one place (R3).
 *
 * Every message carries the position of the newest journal entry at the time it was made, and is held until that is synced:
 * whatever it depends on, duplicates, catch-up reads and promises included, was appended before it.
 */
import { SynodError, messageOf } from '../../shared/base/errors.ts';
import { Fifo } from '../../shared/base/fifo.ts';
import type { Acceptor, AcceptorEffect, AcceptorEvent } from '../../shared/paxos/acceptor/acceptor.ts';
import type { AcceptorRecord } from '../../shared/paxos/messages.ts';
import type { Note, Phase } from '../../shared/paxos/notes.ts';
import type { Journal } from '../../shared/journal/port.ts';
import type { Moment } from '../../shared/base/step.ts';
import { Inbox, type InboxPorts } from '../../shared/base/inbox.ts';
import { LoadQueue } from './load-queue.ts';
import { ClosedLoads, readLoads } from './loads.ts';
import type { LoadPorts } from './loads.ts';
import type { Outgoing } from './outgoing.ts';
import { TurnTime } from '../../shared/base/turn-time.ts';
import { UnsentPages } from './unsent-pages.ts';
import type { AcceptorTrace } from './trace.ts';

export type { Outgoing } from './outgoing.ts';

export interface AcceptorPorts extends InboxPorts, LoadPorts {
  readonly encode: (record: AcceptorRecord) => Uint8Array;
  /** `position` is the journal position that the message depended on, durable when this is called. */
  readonly send: (message: Outgoing, position: number) => void;
  /** All that was held for one sync has been sent: frames can be closed. */
  readonly flush: () => void;
  readonly note: (note: Note) => void;
  /** A request was dropped, because its proposer has used up its time in this turn, or has too many pages waiting. */
  readonly onBusy?: (phase: Phase) => void;
  /** Told of all that comes in, happens and leaves, while somebody follows it. */
  readonly trace?: AcceptorTrace;
}

interface Held {
  readonly position: number;
  readonly effect: Outgoing | (AcceptorEffect & { kind: 'trim' });
  /** For the trace: what it follows from. */
  readonly cause: number;
}

/** A Prepare or an Accept. */
interface Request {
  readonly proposer: number;
  readonly phase: 'prepare' | 'accept';
  /** Its answer is a page of a promise. */
  readonly getsPage: boolean;
}

/** How often what pins a journal that fills is moved on. Milliseconds. */
const COMPACT_MS = 1_000;

export class AcceptorNode {
  readonly #journal: Journal;
  readonly #ports: AcceptorPorts;
  readonly #inbox: Inbox<AcceptorEvent, AcceptorEffect>;
  readonly #held = new Fifo<Held>();
  readonly #machine: Acceptor;
  readonly #trace: AcceptorTrace | undefined;
  readonly #loads: LoadQueue;
  readonly #time = new TurnTime();
  readonly #pages = new UnsentPages();
  /** From when the configuration closes. */
  #closed: ClosedLoads | undefined;
  #synced: number;
  #told = { hasRoom: true, room: Infinity };
  /** The requests that wait for loads, by the ids of these. The work after a load counts as theirs. */
  readonly #waitingFor = new Map<number, Request>();
  /** The request whose effects are being carried out. */
  #request: Request | undefined;
  #compactAt = -Infinity;

  constructor(machine: Acceptor, journal: Journal, ports: AcceptorPorts) {
    this.#machine = machine;
    this.#journal = journal;
    this.#ports = ports;
    this.#trace = ports.trace;
    this.#synced = journal.synced;
    this.#loads = new LoadQueue({
      now: () => ports.now(),
      fetchedWith: (position) => journal.fetchedWith(position),
      read: (loads) => this.#closed?.read(loads) ?? readLoads(journal, loads, ports),
      onLoaded: (id, votes) => {
        this.#inbox.post({ kind: 'loaded', id, votes });
      },
      onFatal: (error) => {
        ports.onFatal(error);
      },
    });
    this.#inbox = new Inbox(
      { step: (event, moment) => this.#step(event, moment) },
      ports,
      (effect) => {
        this.#perform(effect);
      },
      () => {
        this.#time.endTurn();
        this.#pages.release(this.#journal.synced);
        this.#loads.goOn();
        this.#ports.flush();
      },
    );
    journal.onSynced = (synced) => {
      if (this.#trace?.isOn === true) this.#trace.synced(synced, synced - this.#synced);
      this.#synced = synced;
      this.#pages.release(synced);
      this.#release(synced);
    };
  }

  post(event: AcceptorEvent): void {
    this.#inbox.post(event);
  }

  /** Messages that wait for a sync. */
  get held(): number {
    return this.#held.length;
  }

  get waiting(): number {
    return this.#inbox.waiting;
  }

  stop(): void {
    this.#inbox.stop();
  }

  /** Call now and then: time passes. */
  tick(): void {
    const now = this.#ports.now();
    if (this.#journal.wantsTrim && now - this.#compactAt >= COMPACT_MS) {
      this.#compactAt = now;
      // What is moved frees nothing until it is synced. More than half a segment could wait for room that only its own trim would make.
      const bytes = this.#journal.entryBytesMax - this.#journal.queuedBytes;
      this.post({ kind: 'compact', below: this.#journal.pinnedBelow, bytes });
    }
    this.post({ kind: 'tick' });
  }

  /** The machine always knows what the journal takes, so that it refuses what `append` would. */
  #step(event: AcceptorEvent, moment: Moment): AcceptorEffect[] {
    const request = event.kind === 'loaded' ? this.#waitingFor.get(event.id) : requestOf(event);
    if (event.kind === 'loaded') this.#waitingFor.delete(event.id);
    this.#request = request;
    const hasTime = this.#time.admits(request?.proposer, moment.now);
    if (request !== undefined && (!hasTime || (request.getsPage && this.#pages.isFull(request.proposer)))) {
      if (event.kind === 'loaded') return this.#machine.step({ ...event, votes: undefined }, moment);
      this.#ports.onBusy?.(request.phase);
      return [];
    }
    const { hasRoom, room } = this.#journal;
    if (hasRoom !== this.#told.hasRoom || room !== this.#told.room) {
      this.#told = { hasRoom, room };
      this.#machine.step({ kind: 'room', hasRoom, bytes: room }, moment);
    }
    if (event.kind === 'close') this.#closed ??= new ClosedLoads(this.#journal, this.#ports);
    if (this.#trace?.isOn === true) this.#trace.event(event);
    return this.#machine.step(event, moment);
  }

  #perform(effect: AcceptorEffect): void {
    switch (effect.kind) {
      case 'persist':
        this.#journal.append(this.#ports.encode(effect.record));
        return;
      case 'note':
        if (this.#trace?.isOn === true) this.#trace.note(effect.note);
        return this.#ports.note(effect.note);
      case 'load':
        if (this.#request !== undefined) this.#waitingFor.set(effect.id, this.#request);
        this.#loads.push(effect);
        return;
      default:
        if (this.#request !== undefined && effect.kind === 'reply' && effect.message.kind === 'promised')
          this.#pages.add(this.#request.proposer, effect.message, this.#journal.newest);
        this.#held.push({ position: this.#journal.newest, effect, cause: this.#trace?.cause ?? 0 });
        this.#release(this.#journal.synced, false);
    }
  }

  #release(synced: number, flush = true): void {
    let released = 0;
    for (let held = this.#held.peek(); held !== undefined && held.position <= synced; held = this.#held.peek()) {
      this.#held.shift();
      released++;
      if (held.effect.kind === 'trim') this.#trim(held.effect.below);
      else {
        if (this.#trace?.isOn === true) this.#trace.sent(held.effect, held.cause);
        this.#ports.send(held.effect, held.position);
      }
    }
    if (flush && released > 0) this.#ports.flush();
  }

  #trim(below: number): void {
    this.#journal.trim(below).catch((error: unknown) => {
      this.#ports.onFatal(error);
    });
  }
}

/** The other messages of a proposer cost little, and some are sent only once. */
function requestOf(event: AcceptorEvent): Request | undefined {
  if (event.kind !== 'proposer') return undefined;
  const { message, owner } = event;
  if (message.kind !== 'prepare' && message.kind !== 'accept') return undefined;
  return { proposer: owner.proposer, phase: message.kind, getsPage: message.kind === 'prepare' && !message.ask };
}

/** Rebuilds an acceptor from its journal. `heads` are the entries at the head of the oldest segment. */
export async function replay(
  machine: Acceptor,
  journal: Journal,
  heads: readonly Uint8Array[],
  decode: (bytes: Uint8Array) => AcceptorRecord,
): Promise<void> {
  for (const entry of heads) machine.restore(decode(entry), undefined);
  let failure: unknown;
  await journal.read(journal.first, journal.newest, (position, entry) => {
    try {
      machine.restore(decode(entry), position);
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
