/** Goal: a call to a store that fails says whether it may have changed something. Method: attempts that end without an answer. */
import { expect, jest, test } from '@jest/globals';
import { ClientError } from '#shared/client/errors.ts';
import { withStore } from '#shared/client/store/client.ts';
import { DeleteRangeRequest, KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';

test('a read has no effect, and a deletion may have one', async () => {
  const outcomes = await withStore(
    { addresses: ['127.0.0.1:1'], timeoutMs: 1_000, tls: undefined, user: undefined },
    (client) => {
      jest.spyOn(client, 'using').mockRejectedValue(new ClientError('DEADLINE_EXCEEDED', 'no answer', 'unknown'));
      const calls = [
        client.call(KVService.range, RangeRequest.fromPartial({})),
        client.call(KVService.deleteRange, DeleteRangeRequest.fromPartial({})),
      ];
      return Promise.all(calls.map((call) => call.catch((error: unknown) => (error as ClientError).outcome)));
    },
  );
  expect(outcomes).toEqual(['none', 'unknown']);
});
