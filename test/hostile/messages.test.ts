/**
 * Goal: the hostile caller of `cluster.test.ts` knows every method, and finds a handler that breaks. Method: the methods of `proto/` against
 * those that servers have; and a server with a planted fault.
 */
import { afterEach, expect, test } from '@jest/globals';
import { firstConfiguration } from '#shared/membership/configuration.ts';
import { service } from '#shared/rpc/methods.ts';
import { serve } from '#shared/rpc/serve.ts';
import { TipRequest } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { RIGHTS } from '#shared/wire/rights.ts';
import { Prng } from '../support/prng.ts';
import { silentLog } from '../support/silent-log.ts';
import { loadGenerated } from '../support/reflect.ts';
import { attackOf } from './attack.ts';
import { Builder, identityFor } from './builder.ts';
import { attackAll } from './campaign.ts';
import type { Known } from './known.ts';
import { encode, METHODS } from './message.ts';

const generated = await loadGenerated();

const byAcceptor = (of: (id: number) => string): Map<number, string> => new Map([1, 2, 3].map((id) => [id, of(id)]));

/** Members that nobody runs. */
const KNOWN: Known = {
  cluster: 'test',
  configuration: Buffer.alloc(8, 1),
  memberList: 1,
  history: [
    firstConfiguration(
      '01'.repeat(8),
      'majority',
      byAcceptor(() => '127.0.0.1:1'),
      byAcceptor((id) => String(id).repeat(32)),
    ),
  ],
  secret: 'the-secret-of-this-cluster',
  members: (['acceptor', 'proposer', 'learner'] as const).flatMap((role) =>
    [1, 2].map((id) => {
      const common = { role, id, address: '127.0.0.1:1', disk: Buffer.alloc(16, id) };
      if (role === 'proposer') return { ...common, incarnation: Buffer.alloc(8, id) };
      return role === 'learner' ? common : { ...common, introduction: Buffer.from([8, id]) };
    }),
  ),
};

const cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
});

test('every method that a role serves is called, and one call in so many is for it', () => {
  expect(METHODS.map(({ path }) => path).sort()).toEqual([...RIGHTS.keys()].sort());
  const called = METHODS.map((_, i) => attackOf(1 + i, KNOWN).method.path);
  expect(called.sort()).toEqual([...RIGHTS.keys()].sort());
});

test.each(METHODS)('$path: a request without mistakes can be read, and has every field again', (method) => {
  const seen = new Set<string>();
  const type = generated.get(method.request)!;
  for (let seed = 1; seed <= 20; seed++) {
    const prng = new Prng(seed);
    const me = identityFor(prng, method, KNOWN.members[0]!, KNOWN);
    const request = new Builder(prng, KNOWN, me, ['hostile-1']).request(method.request, true);
    const bytes = encode(request);
    // Fields are written in the order of their numbers, and those with default values may be there.
    expect(Object.keys(type.decode(bytes))).toEqual(expect.arrayContaining(request.parts.map(({ name }) => name)));
    for (const { name } of request.parts) seen.add(name);
  }
  expect([...seen].sort()).toEqual(Object.keys(type.decode(Buffer.alloc(0))).sort());
});

test('a handler that breaks at some value is found, with the smallest message that does it (control)', async () => {
  const same = (bytes: Buffer): Buffer => bytes;
  const [tip] = METHODS.filter(({ path }) => path.endsWith('/Tip'));
  const definition = {
    tip: {
      path: tip!.path,
      requestStream: false,
      responseStream: false,
      requestSerialize: same,
      requestDeserialize: same,
      responseSerialize: same,
      responseDeserialize: same,
    },
  } as const;
  const server = await serve({
    address: '127.0.0.1:0',
    facing: 'roles',
    log: silentLog,
    services: [
      service(definition, {
        tip: (bytes: Buffer): Buffer => {
          let id = 0;
          try {
            id = TipRequest.decode(bytes).header?.id ?? 0;
          } catch {
            // Only a number that can be read is to break it.
          }
          if (id > 10_000) throw new RangeError('planted');
          return bytes;
        },
      }),
    ],
  });
  cleanups.push(() => server.close(0));
  const known = { ...KNOWN, members: [{ role: 'acceptor', id: 1, address: server.address }] as const };
  const { faults } = await attackAll({ known, from: 1, methods: [tip!], goesOn: (calls) => calls < 300 });
  expect(faults).toEqual([
    expect.stringMatching(/: \{header#1: \{id#4: \d+\}\} ended with INTERNAL: an unexpected error/),
  ]);
});
