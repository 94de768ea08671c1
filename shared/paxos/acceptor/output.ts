/** The effects of one step of an acceptor. */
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

/** Maximum size of a journal record beyond its values. */
export const RECORD_BYTES = 1024;
/** The last bytes of a journal are for the records that free it. */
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

  /** `room`: the bytes that the journal takes in this step. */
  begin(room: number): void {
    this.effects = [];
    this.#room = room;
  }

  /** Whether a record with so many bytes of values may be persisted. */
  fits(bytes = 0): boolean {
    return bytes + RECORD_BYTES + TRIM_RESERVE <= this.#room;
  }

  /** The same for a record without values that helps to free the journal. */
  get fitsTrimming(): boolean {
    return RECORD_BYTES <= this.#room;
  }

  /** Returns the position of the record. No later effect leaves before it is durable (R3). */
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

  /** `voted`: the value that came first at a fast ballot. */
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
