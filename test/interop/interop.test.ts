/**
 * Goal: our gRPC server does what gRPC's own clients expect of any server. Method: the official interop client in Go runs each of its
 * cases against it. Left out are those on compression, accounts of a cloud, and load reports.
 * https://github.com/grpc/grpc/blob/master/doc/interop-test-descriptions.md
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { describeWith, run } from '../support/examples.ts';
import { freePorts } from '../support/ports.ts';
import { buildGo, GO, Servers, TRANSPORTS } from '../support/interop.ts';

// The compiler starts with the sources of gRPC.
jest.setTimeout(900_000);

const CASES = [
  'empty_unary',
  'large_unary',
  'client_streaming',
  'server_streaming',
  'ping_pong',
  'empty_stream',
  'timeout_on_sleeping_server',
  'cancel_after_begin',
  'cancel_after_first_response',
  'status_code_and_message',
  'special_status_message',
  'custom_metadata',
  'unimplemented_method',
  'unimplemented_service',
  'pick_first_unary',
  'rpc_soak',
  'channel_soak',
];

describeWith(GO, 'the official interop client', () => {
  const servers = new Servers();
  let client: string;

  beforeAll(async () => {
    await servers.start();
    client = join(servers.folder, 'client');
    buildGo('google.golang.org/grpc/interop/client', client);
  });
  afterAll(() => servers.stop());

  describe.each(TRANSPORTS)('over %s', (transport) => {
    test.each(CASES)('is content with %s', async (name) => {
      const tls = ['--use_tls', '--use_test_ca', `--ca_file=${servers.authority}`];
      const { code, err } = await run(client, [
        `--test_case=${name}`,
        '--server_host=127.0.0.1',
        `--server_port=${servers.over(transport).port}`,
        // Time is no reason to fail.
        '--soak_per_iteration_max_acceptable_latency_ms=300000',
        '--soak_overall_timeout_seconds=300',
        ...(transport === 'TLS' ? tls : []),
      ]);
      // The soak tests say on standard error what they do, also when all is well.
      expect(code === 0 ? '' : err).toBe('');
      expect(code).toBe(0);
      expect(await servers.refusals()).toEqual([]);
    });
  });

  test('is not content where nobody serves', async () => {
    const [port] = await freePorts(1);
    const { code } = await run(client, ['--test_case=empty_unary', '--server_host=127.0.0.1', `--server_port=${port}`]);
    expect(code).toBe(1);
  });
});
