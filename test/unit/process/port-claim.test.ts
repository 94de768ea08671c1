/** Goal: clusters and tests that run at the same time never meet on a port. Method: real sockets on loopback. */
import { createServer } from 'node:net';
import type { Server } from 'node:net';
import { expect, test } from '@jest/globals';
import { claimPortBase, DEFAULT_PORT_BASE, isFree, layout } from '../../../services/local/layout.ts';

function listening(port: number): Promise<Server> {
  const server = createServer();
  return new Promise((resolve, reject) => {
    server.once('error', reject).listen(port, '127.0.0.1', () => {
      resolve(server);
    });
  });
}

test('claims share no port, although nobody listens on the ports themselves', async () => {
  const claims = await Promise.all(Array.from({ length: 8 }, () => claimPortBase()));
  const ports = claims.flatMap((claim) => [claim.base, ...claim.ports]);
  expect(new Set(ports).size).toBe(8 * 201);
  expect(Math.max(...ports)).toBeLessThan(32_768);
  await Promise.all(claims.map((claim) => claim.release()));
});

test('a claim holds its base until it is let go, and leaves the ports to who made it', async () => {
  const { base, ports, release } = await claimPortBase();
  expect(await isFree(base)).toBe(false);
  const member = await listening(ports[0] ?? 0);
  expect(await isFree(ports[0] ?? 0)).toBe(false);
  await new Promise((resolve) => member.close(resolve));
  await release();
  // The control: it was the claim that held it.
  expect(await isFree(base)).toBe(true);
});

// A learner takes the port of a store whenever it is free, and then a member that was down for a moment could not come back.
test.each([
  [DEFAULT_PORT_BASE, { acceptors: 7, proposers: 8, learners: 8 }],
  [17_000, { acceptors: 7, proposers: 99, learners: 99 }],
])('on port base %i, none of a thousand stores wants the port of a member', (base, shape) => {
  const portOf = (address: string): number => Number(address.split(':')[1]);
  const members = layout(shape, base, '');
  const taken = new Set(members.flatMap(({ grpc, http, members: tls }) => [grpc, http, tls].map(portOf)));
  const stores = members.flatMap(({ etcd }) =>
    etcd === undefined ? [] : Array.from({ length: 1_000 }, (_, at) => portOf(etcd) + 10 * at),
  );
  expect(stores.filter((port) => taken.has(port))).toEqual([]);
});
