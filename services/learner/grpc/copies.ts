/** Copies of logs between learners, as gRPC streams. */
import { SynodError } from '#shared/base/errors.ts';
import type { Copy, CopyPart, CopyQuery } from '#shared/replica/parts.ts';
import { STALL_MS } from '../copy/receive.ts';
import type { LearnerNode } from '../node.ts';
import { COPY_LAYOUT } from '#shared/replica/copies.ts';
import { realClock, within } from '#shared/process/clock.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Channel } from '#shared/rpc/link/channel.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { CatchUpRequest, CatchUpResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { drained } from '../serve/calls.ts';
import type { Stream } from '#shared/wire/calls.ts';

/**
 * How long to wait for each part of a copy, in milliseconds. The sender may have to load a large session table before
 * the first.
 */
const PART_TIMEOUT_MS = STALL_MS + 10_000;

/** Requests a copy of a log from another learner. The copy fails with DEADLINE_EXCEEDED if it stalls. */
export function openCopy(connection: Channel, header: Header, question: CopyQuery): Copy {
  const request = { header: writeHeader(header), layout: COPY_LAYOUT, ...question };
  const abort = new AbortController();
  const stream = connection.serverStream(LearnerServiceService.catchUp, request, { signal: abort.signal });
  return { from: connection.address, parts: partsOf(inTime(stream, connection.address)), close: () => abort.abort() };
}

/**
 * Wraps a stream so that it throws if a message takes longer than `PART_TIMEOUT_MS`. Time spent by the consumer does
 * not count. After an error, the caller must close the stream.
 */
export async function* inTime<T>(stream: AsyncIterable<T>, from: string, clock: Clock = realClock): AsyncGenerator<T> {
  const messages = stream[Symbol.asyncIterator]();
  for (;;) {
    const coming = messages.next();
    if (!(await within(clock, PART_TIMEOUT_MS, coming)))
      throw new SynodError(
        'DEADLINE_EXCEEDED',
        `the copy from ${from} has stood still for ${PART_TIMEOUT_MS / 1_000} s`,
      );
    const next = await coming;
    if (next.done === true) return;
    yield next.value;
  }
}

async function* partsOf(stream: AsyncIterable<CatchUpResponse>): AsyncGenerator<CopyPart> {
  try {
    for await (const { part } of stream) {
      if (part === undefined) return;
      yield part;
    }
  } catch (error) {
    // Report a learner of another cluster as UNAVAILABLE. The original code would be taken to mean that the intended
    // learner lacks the log.
    const isOfOthers = error instanceof SynodError && error.reason === 'other-cluster';
    throw isOfOthers ? new SynodError('UNAVAILABLE', error.message) : error;
  }
}

/**
 * A copy is aborted if its receiver reads nothing for this many milliseconds. The receiver asks again if it still needs
 * the log.
 */
const UNREAD_MS = 60_000;
/**
 * While waiting for the receiver, check this often (in milliseconds) that the copy's snapshot is not filling the disk.
 */
const SPACE_CHECK_MS = 1_000;

/** Streams a copy to another learner, as fast as it reads. */
export async function serveCopy(
  { copies }: Pick<LearnerNode, 'copies'>,
  request: CatchUpRequest,
  stream: Stream<CatchUpResponse>,
  clock: Clock = realClock,
): Promise<void> {
  await copies.prepare(request);
  for (const part of copies.parts(request)) {
    if (stream.send({ part })) continue;
    const written = drained(stream);
    const until = clock.now() + UNREAD_MS;
    while (!(await within(clock, SPACE_CHECK_MS, written))) {
      if (clock.now() >= until)
        throw new SynodError('DEADLINE_EXCEEDED', `nothing of the copy was read for ${UNREAD_MS / 1_000} s`);
      copies.requireSpace(request);
    }
    if (stream.isCancelled) return;
  }
  stream.end();
}
