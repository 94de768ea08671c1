/** Goal: a stream ends once, however much of its work fails. Method: a guard around a stream without a socket. */
import { EventEmitter } from 'node:events';
import { Metadata } from '@grpc/grpc-js';
import type { ServerDuplexStream } from '@grpc/grpc-js';
import { expect, jest, test } from '@jest/globals';
import { InvariantError } from '../../../shared/base/assert.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { Guard } from '../../../shared/platform/grpc/guard.ts';
import { statusOf } from '../../../shared/wire/status.ts';
import { silentLog } from '../../support/silent-log.ts';

test.each([
  ['has failed', 1, false],
  ['was given up', 0, true],
])('no status is made for a stream that %s, but a broken invariant is still reported', (_, statuses, isGivenUp) => {
  const [toStatus, onInvariant] = [jest.fn(statusOf), jest.fn()];
  const limits = { callsMax: 10, streamsMax: 10, requestBytesMax: 1_000, deadlineMs: 1_000, streamAgeMsMax: undefined };
  const guard = new Guard({ ...limits, toStatus, onInvariant, log: silentLog });
  const stream = Object.assign(new EventEmitter(), {
    metadata: new Metadata(),
    getPath: () => '/a/b',
    getPeer: () => 'peer',
    getDeadline: () => Infinity,
    sendMetadata: () => undefined,
  });
  let fail: (error: unknown) => void = () => undefined;
  guard.bidi((_stream, call) => {
    ({ fail } = call);
  })(stream as unknown as ServerDuplexStream<unknown, unknown>);
  if (isGivenUp) stream.emit('cancelled');
  for (let i = 0; i < 3; i++) fail(new SynodError('UNAVAILABLE', 'no quorum'));
  expect(toStatus).toHaveBeenCalledTimes(statuses);
  fail(new InvariantError('broken'));
  expect(onInvariant).toHaveBeenCalledTimes(1);
});
