/** Sends a log's session table to the log's new leader, which uses it to recognize retries (R12). */
import type { Budget, Permit } from '#shared/base/budget.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Hash } from '#shared/replica/digest.ts';
import type { Stream } from '#shared/wire/calls.ts';
import { logName, NOTHING, whole } from '#shared/wire/codec/fields.ts';
import type { SessionsRequest, SessionsResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { LearnerNode } from '../node.ts';
import { drained } from './calls.ts';
import type { Resources } from './calls.ts';

const CHUNK_BYTES = 256 * 1024;
/** A table of at most this many bytes in memory counts as small, and does not wait behind large ones. */
const SMALL_BYTES = 1024 * 1024;
/**
 * The fraction of `#budget` that one export reserves. The real size is known only after the export, and reaches about
 * 80 MB.
 */
const PART = { small: 1 / 32, large: 3 / 4 };

export class SessionTables {
  readonly #node: LearnerNode;
  readonly #resources: Resources;
  readonly #newHash: () => Hash;
  /**
   * Bounds the memory of the tables being sent. Requests that do not fit wait instead of failing, because a new leader
   * of many logs needs all their tables.
   */
  readonly #budget: Budget;

  constructor(node: LearnerNode, resources: Resources, newHash: () => Hash) {
    const { members } = resources.memory;
    this.#node = node;
    this.#resources = resources;
    this.#newHash = newHash;
    this.#budget = members.share('session tables', members.max / 3);
  }

  /** Sends the table once all slots below `atLeast` are applied. */
  async send(request: SessionsRequest, stream: Stream<SessionsResponse>): Promise<void> {
    const log = logName(request.log);
    const atLeast = whole(request.atLeast, 'at_least');
    const { applier, barrier, followed, replica } = this.#node;
    const { scheduler, clock, timing } = this.#resources;
    followed.requireUnstopped(log);
    // Fail at once if the log is paused for lack of disk space. A proposer loads only a few tables at a time, and the
    // logs whose commands free space may need theirs.
    applier.requireSpace(log, atLeast);
    await barrier.applied(log, atLeast, Math.min(stream.timeoutMs, timing.callMs));
    await scheduler.run('member', log, replica.load(log));
    const size = (replica.loadedSessions(log)?.bytes ?? 0) <= SMALL_BYTES ? 'small' : 'large';
    const permit = await new Promise<Permit>((grant) => this.#budget.take(size, this.#budget.max * PART[size], grant));
    let cancel = (): void => undefined;
    try {
      if (stream.isCancelled) return;
      followed.requireUnstopped(log);
      const table = await scheduler.run('member', log, replica.sessionsAtLeast(log, atLeast));
      followed.requireUnstopped(log);
      if (table === undefined)
        throw new SynodError('INTERNAL', `the sessions of log "${log}" are not at slot ${atLeast}`);
      cancel = clock.after(timing.stallMs, () => {
        const message = `the table of sessions was not read within ${timing.stallMs} ms`;
        stream.fail(new SynodError('DEADLINE_EXCEEDED', message));
      });
      await this.#sendTable(table.next, table.bytes, stream);
    } finally {
      cancel();
      permit.release();
    }
  }

  async #sendTable(next: number, bytes: Uint8Array, stream: Stream<SessionsResponse>): Promise<void> {
    const hash = this.#newHash();
    for (let at = 0; (at === 0 || at < bytes.length) && !stream.isCancelled; at += CHUNK_BYTES) {
      const chunk = bytes.subarray(at, at + CHUNK_BYTES);
      hash.update(chunk);
      const head = at === 0 ? { applied: next, bytes: bytes.length } : { applied: 0, bytes: 0 };
      const sum = at + CHUNK_BYTES >= bytes.length ? hash.digest() : NOTHING;
      if (!stream.send({ ...head, chunk, sum })) await drained(stream);
    }
    stream.end();
  }
}
