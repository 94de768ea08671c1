/** Goal: no caller makes an acceptor work without limit (R14). Method: the handlers, over a source that answers when told. */
import { expect, test } from '@jest/globals';
import { configurationService } from '../../../services/acceptor/configuration-service.ts';
import type { Configurations } from '../../../shared/node/configurations/configurations.ts';
import { writeHeader } from '../../../shared/wire/codec/header.ts';
import { GetResponse } from '../../../shared/wire/gen/synod/v1/configuration_service.ts';

function source() {
  const waiting: ((error: Error) => void)[] = [];
  const own = { handOver: () => new Promise((_, reject) => waiting.push(reject)) } as unknown as Configurations;
  const { handlers } = configurationService(own, 'test', () => true);
  const { handOver } = handlers as unknown as { handOver: (request: object, call: object) => Promise<unknown> };
  const ask = (id: number, logs = ['a', 'b']): Promise<unknown> => {
    const header = writeHeader({
      cluster: 'test',
      configuration: '00'.repeat(8),
      role: 'acceptor',
      id,
      incarnation: undefined,
    });
    return handOver({ header, number: 2, logs: logs.map((log) => ({ log, from: 0 })) }, {}).catch(
      (error: unknown) => error,
    );
  };
  return { ask, waiting };
}

test('one acceptor has a limited number of requests in progress, and leaves room for others', async () => {
  const { ask, waiting } = source();
  const [first] = Array.from({ length: 32 }, () => ask(4));
  expect(await ask(4)).toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  waiting[0]!(new Error('it has ended'));
  await first;
  for (const id of [4, 2]) void ask(id);
  expect(waiting).toHaveLength(34);
});

test('the chain of configurations is encoded once for all who asked together', () => {
  const { definition } = configurationService({} as never, 'test', () => true);
  const answer = GetResponse.decode(new Uint8Array(0));
  expect(definition['get']!.responseSerialize(answer)).toBe(definition['get']!.responseSerialize(answer));
});

test('a request that names a log twice is refused', async () => {
  expect(await source().ask(4, ['a', 'a'])).toMatchObject({ message: expect.stringContaining('twice') });
});
