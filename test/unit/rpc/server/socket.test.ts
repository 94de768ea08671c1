/** Goal: `readInto` still finds what it needs in Node, which does not document it. Method: a connection on loopback. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { expect, test } from '@jest/globals';
import { readInto } from '#shared/rpc/server/socket.ts';
import { until } from '../../../support/until.ts';

test('an accepted socket reads into the same memory each time', async () => {
  await using server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  await using client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  const reads: Buffer[] = [];
  readInto(socket, (bytes) => reads.push(bytes));
  client.write('a');
  await until(() => reads.length === 1);
  client.write('b');
  await until(() => reads.length === 2);
  expect(reads.map(String)).toEqual(['b', 'b']);
});
