/** Goal: a role that cannot listen is started again if the cause may pass. Method: Node's errors, and one real attempt. */
import { expect, test } from '@jest/globals';
import { HttpServer } from '#shared/rpc/http.ts';
import { silentLog } from '../../support/silent-log.ts';
import { bindError } from '#shared/rpc/bind-error.ts';

test.each([
  ['getaddrinfo', 'EAI_AGAIN', 'UNAVAILABLE', 'address-missing'],
  ['getaddrinfo', 'ENOTFOUND', 'UNAVAILABLE', 'address-missing'],
  ['listen', 'EADDRINUSE', 'UNAVAILABLE', 'unavailable'],
  ['listen', 'EMFILE', 'RESOURCE_EXHAUSTED', 'overloaded'],
  // The control: only a person can repair this.
  ['listen', 'EACCES', 'FAILED_PRECONDITION', 'wrong-state'],
])('%s %s is %s', (syscall, errno, code, reason) => {
  const error = Object.assign(new Error('it failed'), { syscall, code: errno });
  expect(bindError(error, 'a.example:80', '--listen')).toMatchObject({ code, reason });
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
