/** Goal: questions about configurations cost an acceptor little (R14). Method: the handlers alone. */
import { expect, test } from '@jest/globals';
import { configurationService } from '../../../services/acceptor/grpc/configuration-service.ts';
import type { Configurations } from '../../../services/acceptor/reconfiguration/configurations.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { GetResponse } from '#shared/wire/gen/synod/v1/configuration_service.ts';

test('the chain of configurations is encoded once for all who asked together', () => {
  const { definition } = configurationService({} as never, {} as never, 'test', () => true);
  const answer = GetResponse.decode(new Uint8Array(0));
  expect(definition['get']!.responseSerialize(answer)).toBe(definition['get']!.responseSerialize(answer));
});

test('a request that names a log twice is refused', async () => {
  const { handlers } = configurationService(
    { peer: { handOver: () => undefined } } as unknown as Configurations,
    {} as never,
    'test',
    () => true,
  );
  const { handOver } = handlers as unknown as { handOver: (request: object, call: object) => Promise<unknown> };
  const header = writeHeader({
    cluster: 'test',
    configuration: '00'.repeat(8),
    role: 'acceptor',
    id: 4,
    incarnation: undefined,
  });
  const logs = ['a', 'a'].map((log) => ({ log, from: 0 }));
  await expect(handOver({ header, number: 2, logs }, {})).rejects.toThrow('twice');
});
