/** Copies of logs between learners, as gRPC streams. */
import type { ServerWritableStream, ServiceError } from '@grpc/grpc-js';
import { SynodError } from '../../shared/base/errors.ts';
import type { Copy, CopyPart, CopyQuestion } from '../../shared/node/learner/copy-parts.ts';
import { STALL_MS } from '../../shared/node/learner/copying.ts';
import type { LearnerNode } from '../../shared/node/learner/node.ts';
import { COPY_LAYOUT } from '../../shared/replica/copies.ts';
import { realClock, within } from '../../shared/platform/clock.ts';
import type { Clock } from '../../shared/ports/clock.ts';
import type { Connection } from '../../shared/platform/grpc/connection.ts';
import { OTHER_ORIGIN, writeHeader } from '../../shared/wire/codec/header.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import type { CatchUpRequest, CatchUpResponse } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { answerDecoder, same } from '../../shared/wire/raw.ts';
import { writeTo } from './streaming.ts';

/** A stream reads 16 messages ahead. They wait as bytes, because decoded rows can take a hundred times as much memory. */
const UNDECODED = { ...LearnerServiceService.catchUp, responseSerialize: same, responseDeserialize: same };
const decode = answerDecoder(LearnerServiceService.catchUp);

/** The giver may wait `STALL_MS` for the end of a command before its first part. Milliseconds. */
const PATIENCE_MS = STALL_MS + 10_000;
/** What arrives earns more patience, so a trickle does not keep a copy alive. */
const BYTES_A_SECOND_MIN = 16 * 1024;

/** Asks another learner for a log. The copy fails with DEADLINE_EXCEEDED if it stands still, or nearly so. */
export function openCopy(connection: Connection, header: Header, question: CopyQuestion): Copy {
  const request = { header: writeHeader(header), layout: COPY_LAYOUT, ...question };
  const stream = connection.serverStream(UNDECODED, request);
  return {
    from: connection.address,
    parts: partsOf(inTime(stream, connection.address), connection),
    close: () => {
      stream.cancel();
    },
  };
}

/** Only the time that the reader waits counts. Whoever reads must end the stream after an error. */
export async function* inTime(
  stream: AsyncIterable<Buffer>,
  from: string,
  clock: Clock = realClock,
): AsyncGenerator<Buffer> {
  const messages = stream[Symbol.asyncIterator]();
  for (let leftMs = PATIENCE_MS; ;) {
    const [coming, since] = [messages.next(), clock.now()];
    if (!(await within(clock, Math.max(0, leftMs), coming)))
      throw new SynodError(
        'DEADLINE_EXCEEDED',
        `the copy from ${from} has stood still, or nearly so, for ${String(PATIENCE_MS / 1_000)} s`,
      );
    const next = await coming;
    if (next.done === true) return;
    leftMs = Math.min(PATIENCE_MS, leftMs - (clock.now() - since) + (1_000 * next.value.length) / BYTES_A_SECOND_MIN);
    yield next.value;
  }
}

async function* partsOf(stream: AsyncIterable<Buffer>, from: Connection): AsyncGenerator<CopyPart> {
  try {
    for await (const bytes of stream) {
      const { part } = decode(bytes);
      if (part === undefined) return;
      yield part;
    }
  } catch (error) {
    if (!isServiceError(error)) throw error;
    // The code of that refusal would mean that the other learner lacks the log.
    if (error.details.includes(OTHER_ORIGIN)) throw new SynodError('UNAVAILABLE', error.details);
    throw from.errorOf(error);
  }
}

function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'details' in error && 'metadata' in error;
}

/** A learner that takes nothing of a copy for this long gives up its place. It asks again if it still needs the log. Milliseconds. */
const UNREAD_MS = 60_000;
/** Meanwhile, the space that the copy costs is looked at so often. Milliseconds. */
const LOOK_MS = 1_000;
/** Of the eight copies that are served at a time. A learner asks for four, and may ask again before an end is seen here. */
const ONE_LEARNER_MAX = 6;

/** Answers other learners, as fast as they read. */
export class CopyStreams {
  readonly #node: Pick<LearnerNode, 'copies' | 'applier'>;
  readonly #clock: Clock;
  /** By the id of the learner that asks. */
  readonly #open = new Map<number, number>();

  constructor(node: Pick<LearnerNode, 'copies' | 'applier'>, clock: Clock = realClock) {
    this.#node = node;
    this.#clock = clock;
  }

  async serve(
    learner: number,
    request: CatchUpRequest,
    stream: ServerWritableStream<unknown, CatchUpResponse>,
  ): Promise<void> {
    const open = this.#open.get(learner) ?? 0;
    if (open >= ONE_LEARNER_MAX)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `learner ${String(learner)} is copying ${String(open)} logs from here, which is the limit for one learner`,
      );
    this.#open.set(learner, open + 1);
    try {
      await this.#send(request, stream);
    } finally {
      const left = (this.#open.get(learner) ?? 1) - 1;
      if (left > 0) this.#open.set(learner, left);
      else this.#open.delete(learner);
    }
  }

  async #send(request: CatchUpRequest, stream: ServerWritableStream<unknown, CatchUpResponse>): Promise<void> {
    for await (const part of this.#node.copies.partsInTurn(request, this.#node.applier)) {
      const written = writeTo(stream, { part });
      const until = this.#clock.now() + UNREAD_MS;
      while (!(await within(this.#clock, LOOK_MS, written))) {
        if (this.#clock.now() >= until)
          throw new SynodError('DEADLINE_EXCEEDED', `nothing of the copy was read for ${String(UNREAD_MS / 1_000)} s`);
        this.#node.copies.requirePace(request);
      }
      if (!(await written)) return;
    }
    stream.end();
  }
}
