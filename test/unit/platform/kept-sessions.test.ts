/** Goal: a flood on many connections cannot outrun the freeing of those that were ended. Method: sessions that the test drives itself. */
import { EventEmitter } from 'node:events';
import type { Http2Session } from 'node:http2';
import { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { KeptSessions } from '../../../shared/platform/grpc/kept-sessions.ts';
import { silentLog } from '../../support/silent-log.ts';

class Session extends EventEmitter {
  readonly socket = new Socket();
  isEnded = false;

  call(): void {
    this.emit('stream', new PassThrough(), {}, 0, []);
  }

  destroy(): void {
    this.isEnded = true;
  }
}

test.each([
  ['once much was ended, a connection that sends in the same turn is ended, too', false, true],
  ['control: in the next turn it stays', true, false],
])('%s', async (_, isLater, isEnded) => {
  const kept = new KeptSessions(1024 * 1024, silentLog);
  const [first, next] = [new Session(), new Session()];
  for (const session of [first, next]) kept.add(session as unknown as Http2Session, session.socket);
  for (let calls = 0; calls < 1_000 && !first.isEnded; calls++) first.call();
  if (isLater) await nextTurn();
  next.call();
  next.socket.destroy();
  expect([first.isEnded, next.isEnded]).toEqual([true, isEnded]);
});
