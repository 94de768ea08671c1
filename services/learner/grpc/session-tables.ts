/** Sends the session table of a log to its new leader, which answers retries from it (R12). */
import { createHash } from 'node:crypto';
import { SynodError } from '../../../shared/base/errors.ts';
import { Turns } from '../../../shared/base/shares.ts';
import type { LearnerNode } from '../node.ts';
import { realClock, within } from '../../../shared/process/clock.ts';
import { Slices } from '../../../shared/process/shared-work.ts';
import { logName, NOTHING, whole } from '../../../shared/wire/codec/fields.ts';
import type { SessionsRequest, SessionsResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { writeTo } from './streaming.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

const CHUNK_BYTES = 256 * 1024;
/**
 * Limit for large tables in flight, and for small ones: each is a copy in memory. The others wait: a new leader of many logs needs all of
 * them. Small ones have places of their own, because a client can make proposers ask for large ones again and again.
 */
const TABLES_MAX = 8;
/** A large table that is asked for so soon after its last turn gets one of only half of those places. Milliseconds. */
const AGAIN_MS = 60_000;
const SEND_MS_MAX = 10_000;

interface Table {
  readonly next: number;
  readonly bytes: Uint8Array;
}

export class SessionTables {
  readonly #node: LearnerNode;
  readonly #deadlineMs: number;
  readonly #sendMsMax: number;
  /** A table near the limits has some 80 MB. */
  readonly #slices = new Slices();
  readonly #turns = new Turns(2 * TABLES_MAX);
  readonly #again = new Turns(TABLES_MAX);
  /** When large tables had their last turn, by log, the earliest first. */
  readonly #hadTurn = new Map<string, number>();

  /**
   * `deadlineMs`: for calls without a deadline. `sendMsMax`: limit for the time that a table takes to leave, because whoever does not read
   * it keeps all others waiting.
   */
  constructor(node: LearnerNode, deadlineMs: number, sendMsMax = SEND_MS_MAX) {
    this.#sendMsMax = sendMsMax;
    this.#node = node;
    this.#deadlineMs = deadlineMs;
  }

  /** Sends the table once all slots below `atLeast` are applied. */
  async send(request: SessionsRequest, stream: Stream<SessionsResponse>, timeoutMs: number): Promise<void> {
    const log = logName(request.log);
    const atLeast = whole(request.atLeast, 'at_least');
    const { applier, barrier, stopped } = this.#node;
    stopped.require(log);
    // A proposer loads only some tables at a time, and the logs that free the disk may need one, too.
    applier.requireSpace(log, atLeast);
    await barrier.applied(log, atLeast, Math.min(timeoutMs, this.#deadlineMs));
    if (this.#node.store.hasSmallSessions(log)) await this.#load(log, stream);
    await this.#inTurn(log, async () => {
      stopped.require(log);
      const table = stream.isCancelled ? undefined : await this.#export(log, atLeast);
      stopped.require(log);
      if (table !== undefined && !(await within(realClock, this.#sendMsMax, this.#sendTable(log, table, stream))))
        throw new SynodError('DEADLINE_EXCEEDED', `the table of sessions was not read within ${this.#sendMsMax} ms`);
      stream.end();
    });
  }

  /** A log with large values is slow to load although its table is small. That must not keep a place from other small tables. */
  async #load(log: string, stream: { readonly isCancelled: boolean }): Promise<void> {
    const steps = this.#node.store.load(log);
    while (!stream.isCancelled && (await this.#slices.get(log, () => steps.next())).done !== true);
  }

  #inTurn(log: string, work: () => Promise<void>): Promise<void> {
    if (this.#node.store.hasSmallSessions(log)) return this.#turns.run('small', work);
    for (const [each, at] of this.#hadTurn) {
      if (performance.now() - at < AGAIN_MS) break;
      this.#hadTurn.delete(each);
    }
    const asLarge = (): Promise<void> =>
      this.#turns.run('large', () => {
        this.#hadTurn.delete(log);
        this.#hadTurn.set(log, performance.now());
        return work();
      });
    return this.#hadTurn.has(log) ? this.#again.run('large', asLarge) : asLarge();
  }

  async #export(log: string, atLeast: number): Promise<Table> {
    const steps = this.#node.store.sessionsAtLeast(log, atLeast);
    for (;;) {
      const step = await this.#slices.get(log, () => steps.next());
      if (step.done !== true) continue;
      if (step.value !== undefined) return step.value;
      throw new SynodError('INTERNAL', `the sessions of log "${log}" are not at slot ${atLeast}`);
    }
  }

  async #sendTable(log: string, { next, bytes }: Table, stream: Stream<SessionsResponse>): Promise<void> {
    const hash = createHash('sha256');
    for (let at = 0; at === 0 || at < bytes.length; at += CHUNK_BYTES) {
      const isLast = at + CHUNK_BYTES >= bytes.length;
      const chunk = bytes.subarray(at, at + CHUNK_BYTES);
      await this.#slices.get(log, () => hash.update(chunk));
      const part: SessionsResponse = {
        applied: at === 0 ? next : 0,
        bytes: at === 0 ? bytes.length : 0,
        chunk,
        sum: isLast ? hash.digest() : NOTHING,
      };
      if (!(await writeTo(stream, part))) return;
    }
  }
}
