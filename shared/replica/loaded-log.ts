/**
 * The part of a log that is in memory only while the log is in use: its session table (R12) and its running digest
 * (R11). Both can be recomputed from the entries, so their rows are written only occasionally, and loading replays the
 * entries applied since.
 */
import { isStoreLog } from '#shared/machine/stores.ts';
import { assert } from '#shared/base/assert.ts';
import { copyOf } from '#shared/base/bytes.ts';
import { varintSize } from '#shared/machine/bytes.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import type { SessionLimits } from '#shared/machine/sessions.ts';
import { Damage } from './damage.ts';
import { DIGEST_OF_NOTHING, DigestChain } from './digest.ts';
import type { CheckpointSpacing, Hash } from './digest.ts';
import type { Change } from './disk.ts';
import { storedBatches } from './entries.ts';
import { keys, KINDS } from './keys.ts';
import type { Progress } from './progress.ts';
import { outcomeCode, usualOutcome } from './record.ts';
import type { StoredBatch } from './record.ts';
import { loadRequests } from './request-rows.ts';
import type { Rows } from './rows.ts';

export interface LoadOptions {
  readonly newHash: () => Hash;
  readonly checkpoints: CheckpointSpacing;
  readonly sessions: SessionLimits | undefined;
}

/**
 * Missing session rows count as damage: the learner would refuse that session's commands, which clients saw succeed.
 */
export const SESSIONS_DAMAGED = 'lacks rows of sessions, or has too many';

/** Loading yields after this many bytes of entries. */
const STEP_BYTES = 2 * 1024 * 1024;

export class LoadedLog {
  readonly sessions: Sessions;
  readonly chain: DigestChain;
  /** Bytes of the entries applied since the session rows were last written, which a load would have to replay. */
  unsavedBytes = 0;
  /** The clients whose sessions have expired since the last save, and whose rows must therefore be deleted. */
  readonly #expired = new Set<string>();

  private constructor(sessions: Sessions, chain: DigestChain, log: Progress) {
    this.sessions = sessions;
    this.chain = chain;
    sessions.recordsChecksums = !isStoreLog(log.name);
    sessions.onExpired = (client, number) => {
      if (number < log.saved) this.#expired.add(client);
    };
  }

  /**
   * Rebuilds the session table and the digest from the rows. Nothing may be applied to the log meanwhile. Throws
   * `Damage`.
   */
  static *load(
    rows: Rows,
    log: Progress,
    { newHash, checkpoints, sessions: limits }: LoadOptions,
  ): Generator<void, LoadedLog> {
    const { name, number, checkpoint, saved, next } = log;
    const digest =
      checkpoint === 0 ? DIGEST_OF_NOTHING : rows.get(keys.checkpoint(number, checkpoint, checkpoints.slots));
    if (digest?.length !== DIGEST_OF_NOTHING.length) throw new Damage(name, `has no digest at slot ${checkpoint}`);
    const sessionRows: Uint8Array[] = [];
    yield* rows.scan(...keys.ofLog(KINDS.session, number), ({ value }) => sessionRows.push(copyOf(value)));
    const sessions = yield* Sessions.fromRowsInSteps(saved, log.expired, sessionRows, limits);
    if (sessions.size !== (log.sessions ??= sessions.size)) throw new Damage(name, SESSIONS_DAMAGED);
    yield* loadRequests(rows, log, sessions.requests);
    const loaded = new LoadedLog(sessions, new DigestChain(newHash, digest), log);
    for (let slot = Math.min(saved, checkpoint); slot < next;) {
      slot = loaded.#replayFrom(rows, log, slot);
      if (slot < next) yield;
    }
    return loaded;
  }

  /** Writes the rows of the sessions that were used since the last call, and deletes those of expired sessions. */
  saveSessions(rows: Rows, log: Progress): void {
    const { sessions } = this;
    const changes = Array.from(this.#expired, (client): Change => ({
      key: keys.session(log.number, client),
      value: undefined,
    }));
    for (const client of sessions.usedSince(log.saved))
      changes.push({ key: keys.session(log.number, client), value: sessions.exportSession(client) });
    rows.putAll(changes);
    this.#expired.clear();
    this.unsavedBytes = 0;
    [log.saved, log.expired, log.sessions] = [sessions.next, sessions.expired, sessions.size];
    [log.requestsFrom, log.requests] = [sessions.requests.firstSlot, sessions.requests.size];
  }

  /** Replays about `STEP_BYTES` of batches, and returns the slot after them. */
  #replayFrom(rows: Rows, log: Progress, from: number): number {
    let bytes = 0;
    for (const stored of storedBatches(rows, log, from, log.next)) {
      this.#replay(log, stored);
      if ((bytes += stored.batch.bytes.length) >= STEP_BYTES) return stored.first + stored.batch.count;
    }
    return log.next;
  }

  #replay({ name, saved, checkpoint }: Progress, { first, batch, exceptions }: StoredBatch): void {
    let at = 0;
    for (const [position, bytes] of batch.values().entries()) {
      const [slot, entry] = [first + position, decodeEntry(bytes)];
      const stored = exceptions.get(position) ?? usualOutcome(slot, entry);
      if (slot >= checkpoint) this.chain.add(batch.bytes, at, at + framedSize(bytes), outcomeCode(stored));
      at += framedSize(bytes);
      if (slot < saved) continue;
      this.unsavedBytes += bytes.length;
      const now = this.sessions.apply(slot, entry);
      const why = (): string =>
        `log "${name}", slot ${slot} was stored as ${stored.kind} and is ${now.kind} when applied again`;
      assert(outcomeCode(now) === outcomeCode(stored), 'R11', why);
    }
    this.chain.hashPending();
  }
}

/** Returns the bytes that an entry takes in a batch, including its protobuf tag and length. */
export function framedSize(entry: Uint8Array): number {
  return 1 + varintSize(entry.length) + entry.length;
}
