/** Collects the effects of one step of an acceptor, and tracks how much journal space they use. */
import { BALLOT_ZERO } from '../ballot.ts';
import type {
  Accept,
  AcceptorRecord,
  Any,
  Ended,
  FromAcceptor,
  Prepare,
  RejectReason,
  ToLearner,
} from '../messages.ts';
import type { Note } from '../notes.ts';
import { blockingBallot, type LogRecord } from './log.ts';
import type { AcceptorEffect } from './types.ts';

/** Upper bound on the bytes of a journal record, excluding its values. */
export const RECORD_BYTES = 1024;
/** Journal bytes that are reserved for the records needed to trim it, so that a full journal can still be freed. */
export const TRIM_RESERVE = 8 * RECORD_BYTES;

type Request = Pick<Prepare | Accept | Any, 'kind' | 'log' | 'ballot'> & { readonly first?: number };

export class Output {
  effects: AcceptorEffect[] = [];
  /** The journal position of the next record. */
  position: number;
  #room = Infinity;

  constructor(position: number) {
    this.position = position;
  }

  /** Starts a step. `room` is the number of bytes that the journal can still take. */
  begin(room: number): void {
    this.effects = [];
    this.#room = room;
  }

  /** Whether the journal has room for a record whose values take `bytes`, without using the trim reserve. */
  fits(bytes = 0): boolean {
    return bytes + RECORD_BYTES + TRIM_RESERVE <= this.#room;
  }

  /**
   * Whether the journal has room for a record that trimming needs. Such a record has no values, and may use the
   * reserve.
   */
  get fitsTrimming(): boolean {
    return RECORD_BYTES <= this.#room;
  }

  /**
   * Emits a journal record and returns its position. R3: the node sends no later message until the record is durable.
   */
  persist(record: AcceptorRecord): number {
    this.#room -= RECORD_BYTES + (record.kind === 'vote' ? record.batch.bytes.length : 0);
    this.effects.push({ kind: 'persist', record });
    return this.position++;
  }

  push(effect: AcceptorEffect): void {
    this.effects.push(effect);
  }

  reply(to: string, message: FromAcceptor): void {
    this.push({ kind: 'reply', to, message });
  }

  replyLearner(to: string, message: ToLearner | Ended): void {
    this.push({ kind: 'reply-learner', to, message });
  }

  note(note: Note): void {
    this.push({ kind: 'note', note });
  }

  /** Emits a rejection. For a conflict at a fast ballot, `voted` is the value that this acceptor has voted for. */
  reject(to: string, asked: Request, reason: RejectReason, log?: LogRecord, voted?: Uint8Array): void {
    const promised = log === undefined ? BALLOT_ZERO : blockingBallot(log);
    this.reply(to, {
      kind: 'rejected',
      log: asked.log,
      ballot: asked.ballot,
      first: asked.first,
      reason,
      promised,
      state: log?.state ?? 'open',
      leader: log?.state === 'led' ? log.promised.proposer : undefined,
      highest: log?.highest ?? -1,
      watermark: log?.watermark ?? 0,
      floor: log?.floor ?? 0,
      ...(voted === undefined ? {} : { voted }),
    });
    this.note({ kind: 'rejected', phase: asked.kind, log: asked.log, reason, ballot: asked.ballot, promised });
  }
}
