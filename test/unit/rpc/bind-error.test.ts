/** Goal: a role that cannot listen is started again if the cause may pass. Method: the texts of Node's errors, and one real attempt. */
import { expect, test } from '@jest/globals';
import { HttpServer } from '../../../shared/rpc/http.ts';
import { silentLog } from '../../support/silent-log.ts';
import { bindError } from '../../../shared/rpc/bind-error.ts';

test.each([
  ['getaddrinfo EAI_AGAIN a.example', 'UNAVAILABLE'],
  ['getaddrinfo ENOTFOUND a.example', 'UNAVAILABLE'],
  ['listen EADDRINUSE: address already in use', 'UNAVAILABLE'],
  ['listen EMFILE: too many open files', 'RESOURCE_EXHAUSTED'],
  // The control: only a person can mend this.
  ['listen EACCES: permission denied', 'FAILED_PRECONDITION'],
])('"%s" is %s', (message, code) => {
  expect(bindError(new Error(message), 'a.example:80', '--listen').code).toBe(code);
});

test('an address that this machine does not have may still come', async () => {
  // RFC 5737: no machine has it. Some are set to bind any address all the same.
  const server = new HttpServer({ routes: {}, log: silentLog });
  const code = await server.listen({ host: '192.0.2.77', port: 0 }, '--http').then(
    () => 'bound',
    (error: unknown) => (error as { code: string }).code,
  );
  server.close();
  expect(['UNAVAILABLE', 'bound']).toContain(code);
});
