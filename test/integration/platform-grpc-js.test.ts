/** Goal: what the roles rely on in the gRPC layer holds with the server of grpc-js, too. Method: the tests of the other one. */
import { expect, test } from '@jest/globals';
import { serve } from '../../shared/platform/grpc/server.ts';
import { silentLog } from '../support/silent-log.ts';

process.env['SYNOD_GRPC_SERVER'] = 'grpc-js';
await import('./platform-grpc.test.ts');

test.each([
  ['the server of grpc-js warns that strangers can shut out other callers, and may fill its memory', 'grpc-js', 1],
  ['control: our own does not', 'synod', 0],
] as const)('%s', async (_, transport, count) => {
  const said: string[] = [];
  const log = { ...silentLog, warn: (_fields: object, text: string) => void said.push(text) };
  const server = await serve({ services: [], address: '127.0.0.1:0', facing: 'clients', transport, log });
  await server.close(0);
  expect(said).toEqual(Array(count).fill(expect.stringMatching(/can shut out .* fill its memory/)));
});
