/** One log while it is in memory: its session table, the rows of its state machine, and its running digest. */
import { assert } from '../base/assert.ts';
import { messageOf, shortened } from '../base/errors.ts';
import { Batch } from '../base/batch.ts';
import { varintSize } from '../machine/bytes.ts';
import { decodeEntry } from '../machine/entry.ts';
import type { Command, Entry } from '../machine/entry.ts';
import type { Applied, Sessions } from '../machine/sessions.ts';
import { Damage, HalfApplied, StoreDamage, TooLarge } from './damage.ts';
import type { DigestChain } from './digest.ts';
import type { MachineState } from './machine-state.ts';
import { encodeRecord, isUnusual, outcomeCode, usualOutcome } from './record.ts';
import type { StoredBatch } from './record.ts';
import type { ChosenBatch } from './types.ts';

export interface LogStateOptions {
  readonly sessions: Sessions;
  /** Undefined for a log that only keeps its values. */
  readonly machine: MachineState | undefined;
  /** The digest up to the end of the log, with the `fingerprint` of this state. */
  readonly chain: DigestChain;
}

/** Takes what applying a batch brings about. */
export interface ApplySink {
  /** The slots from `first` up to `next` are applied. To be stored together with everything that was reported before. */
  applied(first: number, next: number, record: Uint8Array): void;
  /** The digest over all slots below 256 · k. */
  checkpoint(k: number, digest: Uint8Array): void;
  /** A command took effect in the state machine. */
  result(slot: number, command: Command, result: Uint8Array): void;
}

export class LogState {
  readonly sessions: Sessions;
  readonly machine: MachineState | undefined;
  /** The session rows in the store are as of this slot. Later entries are replayed when the log is loaded. */
  saved: number;
  /** Bytes of those later entries. */
  bytesSinceSaved = 0;
  /** Clients whose rows are in the store, but whose sessions have expired since. */
  readonly expired = new Set<string>();
  readonly #chain: DigestChain;

  constructor({ sessions, machine, chain }: LogStateOptions) {
    this.sessions = sessions;
    this.machine = machine;
    this.saved = sessions.next;
    this.#chain = chain;
    sessions.onExpired = (client, number) => {
      // A session that was opened after the rows were saved has no row to remove.
      if (number < this.saved) this.expired.add(client);
    };
  }

  get next(): number {
    return this.sessions.next;
  }

  /**
   * Applies a batch up to the first entry that cannot be applied, so that all learners stop a log at the same slot, in the same state.
   * Returns why the log stops, there or behind a command whose result cannot be handled; otherwise undefined. Yields only while a command or a new fingerprint of the state machine takes long; what came
   * before it is reported as applied first. Throws `Damage` if the store cannot be read, and `HalfApplied`.
   */
  *apply(chosen: ChosenBatch, sink: ApplySink): Generator<void, string | undefined> {
    const { log, first, ballot } = chosen;
    assert(first === this.next, 'R11', () => `log "${log}" goes on at slot ${this.next}, not ${first}`);
    const values = chosen.batch.values();
    const batch = canonical(chosen.batch, values);
    this.bytesSinceSaved += batch.bytes.length;
    try {
      return yield* this.#applyEach({ log, first, ballot, batch }, values, sink);
    } catch (error) {
      if (error instanceof Damage || error instanceof StoreDamage || error instanceof HalfApplied) throw error;
      // Entries cannot cause it: their errors stop the log. But earlier commands of the batch may have changed rows.
      throw this.machine === undefined ? error : new HalfApplied(log, error);
    }
  }

  *#applyEach(
    { log, first, ballot, batch }: ChosenBatch,
    values: readonly Uint8Array[],
    sink: ApplySink,
  ): Generator<void, string | undefined> {
    let reported = first;
    let exceptions: Map<number, Applied> | undefined;
    const report = (next: number): void => {
      if (next === reported) return;
      sink.applied(reported, next, encodeRecord(ballot, batch.slice(reported - first, next - first), exceptions));
      reported = next;
      exceptions = undefined;
    };
    let slot = first;
    let at = 0;
    let halt: string | undefined;
    for (const bytes of values) {
      const entry = readEntry(log, slot, bytes);
      if (typeof entry === 'string') {
        report(slot);
        return entry;
      }
      let applied: Applied;
      try {
        if (entry.kind === 'open-session' && entry.beginsFingerprint === true && this.machine?.sum.version === 1) {
          report(slot);
          yield* this.machine.renewSum();
        }
        applied = this.sessions.apply(slot, entry);
        if (this.machine !== undefined && entry.kind === 'command' && applied.kind === 'applied') {
          let result = this.machine.step(entry.payload);
          if (result === undefined) report(slot);
          for (; result === undefined; result = this.machine.step(entry.payload)) yield;
          halt = handOn(sink, log, slot, entry, result);
        }
      } catch (error) {
        if (error instanceof HalfApplied) throw error;
        // What was applied before it is applied, also where the store cannot be read on.
        report(slot);
        if (error instanceof Damage || error instanceof StoreDamage) throw error;
        return whyStopped(log, slot, error);
      }
      if (isUnusual(slot, applied)) (exceptions ??= new Map()).set(slot - reported, applied);
      at = this.#hash(batch, at, bytes, applied, sink);
      slot++;
      if (halt !== undefined) break;
    }
    report(slot);
    // Until then the chain holds the bytes of the batch, and a log may get no other for long.
    this.#chain.hashPending();
    return halt;
  }

  /** Applies a stored batch to the session table again. The outcomes must be the same as the first time. */
  replay(log: string, stored: StoredBatch): void {
    this.bytesSinceSaved += stored.batch.bytes.length;
    let slot = stored.first;
    for (const bytes of stored.batch.values()) {
      const entry = decodeEntry(bytes);
      const before = stored.exceptions.get(slot - stored.first) ?? usualOutcome(slot, entry);
      const now = this.sessions.apply(slot, entry);
      assert(
        outcomeCode(now) === outcomeCode(before),
        'R11',
        () => `log "${log}", slot ${slot} was stored as ${before.kind} and is ${now.kind} when applied again`,
      );
      slot++;
    }
  }

  fingerprint(): Uint8Array {
    return fingerprintOf(this.sessions, this.machine);
  }

  /** The digest over all slots below `next`, also between two checkpoints. */
  digest(): Uint8Array {
    return this.#chain.digest();
  }

  /** Adds an entry, framed in the batch from position `at` on, to the digest. Returns the position after it. */
  #hash(batch: Batch, at: number, bytes: Uint8Array, applied: Applied, sink: ApplySink): number {
    const end = at + framedSize(bytes);
    const digest = this.#chain.add(batch.bytes, at, end, outcomeCode(applied));
    if (digest !== undefined) sink.checkpoint(this.#chain.block, digest);
    return end;
  }
}

/** Hashes the part of a stored batch that is not hashed yet. It must lie above the last checkpoint, so that no state is needed. */
export function rehash(chain: DigestChain, { first, batch, exceptions }: StoredBatch): void {
  let slot = first;
  let at = 0;
  for (const bytes of batch.values()) {
    const end = at + framedSize(bytes);
    if (slot >= chain.next) {
      const applied = exceptions.get(slot - first) ?? usualOutcome(slot, decodeEntry(bytes));
      chain.add(batch.bytes, at, end, outcomeCode(applied));
    }
    at = end;
    slot++;
  }
  chain.hashPending();
}

/** Returns why the log stops behind this command, if it does. Its rows are written, so it counts as applied in any case. */
function handOn(sink: ApplySink, log: string, slot: number, command: Command, result: Uint8Array): string | undefined {
  try {
    sink.result(slot, command, result);
    return undefined;
  } catch (error) {
    const what = `slot ${slot} of log "${log}" is applied, but its result could not be handled: ${messageOf(error)}`;
    return `${shortened(what, 800)}. Restart the learner, and keep its log file for a bug report`;
  }
}

/** The entry, or why no learner of this version can apply it. */
function readEntry(log: string, slot: number, bytes: Uint8Array): Entry | string {
  try {
    const entry = decodeEntry(bytes);
    if (entry.kind !== 'unknown') return entry;
    return `slot ${slot} of log "${log}" holds an entry of kind ${entry.number}, which this version of Synod does not know. Start the learners with a newer version that does, or continue in another log`;
  } catch (error) {
    return `slot ${slot} of log "${log}" holds ${bytes.length} bytes that are no entry (${messageOf(error)}). No version of Synod can apply them. See docs/run/alerts.md#synodlogstopped`;
  }
}

/** Bytes that differ between any two states that differ. A log without a state machine has the fingerprint that it always had. */
function fingerprintOf(sessions: Sessions, machine: MachineState | undefined): Uint8Array {
  const ofSessions = sessions.fingerprint();
  if (machine === undefined) return ofSessions;
  const out = new Uint8Array(ofSessions.length + 8);
  out.set(ofSessions);
  const view = new DataView(out.buffer, ofSessions.length);
  view.setUint32(0, machine.sum.high);
  view.setUint32(4, machine.sum.low);
  return out;
}

/** The batch in its shortest framing. A length can be encoded in more bytes than necessary, which must not affect the digest. */
function canonical(batch: Batch, values: readonly Uint8Array[]): Batch {
  let size = 0;
  for (const value of values) size += framedSize(value);
  return size === batch.bytes.length ? batch : Batch.of(values);
}

function framedSize(value: Uint8Array): number {
  return 1 + varintSize(value.length) + value.length;
}

function whyStopped(log: string, slot: number, error: unknown): string {
  // The error of a module may quote the whole command.
  const what = shortened(`slot ${slot} of log "${log}" cannot be applied: ${messageOf(error)}`, 800);
  if (error instanceof TooLarge) return what;
  return `${what}. This is a bug in Synod, in a member that sent the value, or in the state machine if the log has one of yours: keep the learner's log file for the bug report`;
}
