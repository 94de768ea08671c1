/** Copies of logs between learners, as gRPC streams. */
import type { ServerWritableStream, ServiceError } from '@grpc/grpc-js';
import type { Copy, CopyPart } from '../../shared/node/learner/copying.ts';
import type { LearnerNode } from '../../shared/node/learner/node.ts';
import { COPY_LAYOUT } from '../../shared/replica/copies.ts';
import type { Connection } from '../../shared/platform/grpc/connection.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import type { CatchUpRequest, CatchUpResponse } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { writeTo } from './streaming.ts';

/** Asks another learner for a log from slot `from` on; `whole`: for all of it, because the data here is damaged. */
export function openCopy(connection: Connection, header: Header, log: string, from: number, whole: boolean): Copy {
  const request = { header: writeHeader(header), log, from, layout: COPY_LAYOUT, whole };
  const stream = connection.serverStream(LearnerServiceService.catchUp, request);
  return {
    from: connection.address,
    parts: partsOf(stream, connection),
    close: () => {
      stream.cancel();
    },
  };
}

async function* partsOf(stream: AsyncIterable<CatchUpResponse>, from: Connection): AsyncGenerator<CopyPart> {
  try {
    for await (const { part } of stream) {
      if (part === undefined) return;
      yield part;
    }
  } catch (error) {
    throw isServiceError(error) ? from.errorOf(error) : error;
  }
}

function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'details' in error && 'metadata' in error;
}

/** Answers another learner, as fast as it reads. */
export async function serveCopy(
  { copies, applier }: Pick<LearnerNode, 'copies' | 'applier'>,
  request: CatchUpRequest,
  stream: ServerWritableStream<unknown, CatchUpResponse>,
): Promise<void> {
  for await (const part of copies.partsInTurn(request, applier)) if (!(await writeTo(stream, { part }))) return;
  stream.end();
}
