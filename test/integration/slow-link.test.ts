/**
 * Goal: large values cross a slow link, and a caller that takes them slowly is not given up. Method: a relay that passes so many bytes a
 * second, between real gRPC in one process.
 */
import { connect as connectTo, createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import { afterEach, expect, test } from '@jest/globals';
import { connect } from '#shared/rpc/connection.ts';
import type { ChannelTuning } from '#shared/rpc/tuning.ts';
import { FOR_VALUES } from '#shared/rpc/tuning.ts';
import { serve } from '#shared/rpc/serve.ts';
import { errorOf } from '#shared/wire/status.ts';
import { silentLog } from '../support/silent-log.ts';

const same = (bytes: Buffer): Buffer => bytes;
const GIVE = {
  path: '/test.Store/Give',
  requestStream: false,
  responseStream: false,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
} as const;
const VALUE_BYTES = 1_500_000;
const BYTES_PER_SECOND = 500_000;

const cleanups: (() => void | Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Passes on what comes, a piece at a time. */
function relay(port: number, makesUp: boolean): Server {
  const pass = (from: Socket, to: Socket): void => {
    /** Milliseconds by which timers were late. Unless they are made up for, a stalled machine makes the link slower. */
    let lateMs = 0;
    from.on('data', (bytes: Buffer) => {
      to.write(bytes);
      const waitMs = (1_000 * bytes.length) / BYTES_PER_SECOND - lateMs;
      lateMs = Math.max(0, -waitMs);
      if (waitMs <= 0) return;
      const due = performance.now() + waitMs;
      from.pause();
      setTimeout(() => {
        if (makesUp) lateMs = Math.max(0, performance.now() - due);
        from.resume();
      }, waitMs);
    });
    from.on('error', () => to.destroy()).on('close', () => to.destroy());
  };
  return createServer((caller) => {
    const server = connectTo(port, '127.0.0.1');
    pass(caller, server);
    pass(server, caller);
  });
}

async function give(tuning: ChannelTuning, makesUp: boolean): Promise<number> {
  const server = await serve({
    address: '127.0.0.1:0',
    facing: 'clients',
    log: silentLog,
    services: [{ definition: { give: GIVE }, handlers: { give: () => Buffer.alloc(VALUE_BYTES) } }],
  });
  cleanups.push(() => server.close(0));
  const link = relay(server.port, makesUp);
  await new Promise<void>((resolve) => link.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => {
    link.close();
  });
  const fromStatus = (status: Parameters<typeof errorOf>[0]): Error => errorOf(status).error;
  const address = `127.0.0.1:${(link.address() as AddressInfo).port}`;
  const connection = connect(address, { ...tuning, fromStatus: fromStatus as never });
  cleanups.push(() => {
    connection.close();
  });
  return (await connection.unary(GIVE, Buffer.alloc(1), { timeoutMs: 100_000 })).length;
}

test('a value of 1.5 MB arrives over a link that needs three seconds for it', async () => {
  expect(await give(FOR_VALUES, true)).toBe(VALUE_BYTES);
});

test('and does not on a connection that is to notice silence within two (control)', async () => {
  // To make up for a stall would let the value overtake the timers of the connection.
  await expect(give({}, false)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});
