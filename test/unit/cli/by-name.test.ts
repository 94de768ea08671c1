/** Goal: the commands that synodctl advises for a standby give it an address that lasts. Method: the answers of DNS are given. */
import { expect, test } from '@jest/globals';
import { standbyAdvice } from '../../../services/cli/commands/standbys.ts';
import type { Context } from '../../../services/cli/context.ts';
import { findEndpoints } from '#shared/ops/endpoints.ts';

test.each([
  ['synod-acceptor-4.synod-acceptors.synod.svc.cluster.local', 'synod-acceptor-4.synod-acceptors:7101'],
  ['host-4.elsewhere.test', 'host-4.elsewhere.test:7101'],
])('the spare %s is added by its name, and not by its IP address', async (target, address) => {
  const env = { SYNOD_ENDPOINTS: 'acceptor=dns:synod-acceptors:7101' };
  const lookup = { find: () => Promise.resolve([{ target, addresses: ['[fd00::4]:7101'] }]) };
  const endpoints = await findEndpoints({}, { env, lookup, listens: () => Promise.resolve(true) });
  const spare = { id: 4, place: endpoints.places[0]!, response: '', standby: 'unlisted' as const };
  const { advice, command } = standbyAdvice(spare, {}, { endpoints, io: { env } } as unknown as Context);
  expect(command).toBe(`synodctl acceptor add 4 --address ${address}`);
  // It may have been removed on purpose.
  expect(advice).toBe('If acceptor 4 is meant to be a member:');
});

test('a spare under the id of a member may run elsewhere, and the advice says what to add then', async () => {
  const env = { SYNOD_ENDPOINTS: 'acceptor=new-host:7101' };
  const endpoints = await findEndpoints({}, { env, listens: () => Promise.resolve(true) });
  const spare = { id: 3, place: endpoints.places[0]!, response: '', standby: 'lost' as const };
  expect(standbyAdvice(spare, {}, { endpoints, io: { env } } as unknown as Context).advice).toContain('add --address');
});
