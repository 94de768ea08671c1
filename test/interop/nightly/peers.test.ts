/**
 * Goal: our gRPC server works with clients that others have written. Method: a small program for each client does the same deeds, each
 * on a connection of its own, and prints what came of it. The official client in Go has a file of its own (interop.test.ts).
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { describeWith, installPython, run } from '../../support/examples.ts';
import { buildJava, Servers, TRANSPORTS } from '../../support/interop.ts';
import { runOrThrow } from '../../support/run-or-throw.ts';
import { tools } from '../../support/tools.ts';
import type { Tools } from '../../support/tools.ts';

// Some of the programs are compiled first.
jest.setTimeout(900_000);

const hex = (bytes: Iterable<number>): string => Buffer.from([...bytes]).toString('hex');

/** What each deed must come to. */
const DEEDS = {
  unary: 314_159,
  large: 3 * 1024 * 1024,
  'client-stream': 74_922,
  'server-stream': [31_415, 9, 2_653, 58_979],
  'both-streams': [31_415, 9, 2_653, 58_979],
  // The codes CANCELLED and DEADLINE_EXCEEDED.
  cancelled: 1,
  deadline: 4,
  metadata: { initial: ['some text'], trailing: [hex(Array(256).keys()), hex(Buffer.from('second'))] },
  status: { code: 2, message: '\t\ntest with whitespace\r\nand Unicode BMP \u263a and non-BMP \u{1f608}\t\n' },
};
type Deed = keyof typeof DEEDS;

type Command = readonly [string, ...string[]];

interface Peer {
  readonly tools: Tools;
  /** What it cannot do. */
  readonly without?: readonly Deed[];
  /** Makes in a folder what the program needs. Returns the command that runs it. */
  readonly prepare: (folder: string) => Command;
}

const source = (name: string): string => join(import.meta.dirname, '../peers', name);
const OPENSSL = tools('openssl');

const PEERS: Readonly<Record<string, Peer>> = {
  grpcio: {
    tools: tools('python3', 'openssl'),
    prepare: (folder) => {
      const python = installPython(join(folder, 'venv'));
      runOrThrow(python, [
        ...['-m', 'grpc_tools.protoc'],
        `--proto_path=${join(import.meta.dirname, '..')}`,
        `--python_out=${folder}`,
        'interop.proto',
      ]);
      return ['env', `PYTHONPATH=${folder}`, python, source('grpcio.py')];
    },
  },
  '@grpc/grpc-js': { tools: OPENSSL, prepare: () => [process.execPath, source('grpc-js.mjs')] },
  // It reads all requests before it looks at the time.
  'buf curl': {
    tools: OPENSSL,
    without: ['cancelled', 'deadline'],
    prepare: () => [process.execPath, source('buf-curl.mjs')],
  },
};

/** They take long to compile, so that only .ci/nightly sets SYNOD_INTEROP=all. */
const COMPILED: Readonly<Record<string, Peer>> = {
  tonic: {
    tools: tools('cargo', 'openssl'),
    prepare: (folder) => {
      runOrThrow('cargo', ['build', '--locked', '--target-dir', folder, '--manifest-path', source('tonic/Cargo.toml')]);
      return [join(folder, 'debug', 'interop')];
    },
  },
  'grpc-java': {
    tools: tools('javac', 'mvn', 'openssl'),
    prepare: (folder) => buildJava(source('grpc-java'), folder, 'Peer'),
  },
};

const peers = { ...PEERS, ...(process.env['SYNOD_INTEROP'] === 'all' ? COMPILED : {}) };

for (const [name, peer] of Object.entries(peers))
  describeWith(peer.tools, name, () => {
    const servers = new Servers();
    let command: Command;

    beforeAll(async () => {
      await servers.start();
      command = peer.prepare(servers.folder);
    });
    afterAll(() => servers.stop());

    describe.each(TRANSPORTS)('over %s', (transport) => {
      const deeds = Object.entries(DEEDS).filter(([deed]) => peer.without?.includes(deed as Deed) !== true);

      test.each(deeds)('gets what it must: %s', async (deed, expected) => {
        const [file, ...args] = command;
        const trust = transport === 'TLS' ? [servers.authority] : [];
        const { code, out, err } = await run(file, [
          ...args,
          deed,
          `127.0.0.1:${servers.over(transport).port}`,
          ...trust,
        ]);
        expect({ code, err }).toEqual({ code: 0, err: '' });
        expect(JSON.parse(out)).toEqual(expected);
        expect(await servers.refusals()).toEqual([]);
      });
    });
  });

describeWith(tools('h2load', 'openssl'), 'h2load', () => {
  const servers = new Servers();
  beforeAll(() => servers.start());
  afterAll(() => servers.stop());

  test.each(TRANSPORTS)('gets an answer to each of 1,000 calls at once, twenty times, over %s', async (transport) => {
    const server = servers.over(transport);
    const request = join(servers.folder, 'request');
    // A message without content, as gRPC frames it.
    writeFileSync(request, Buffer.alloc(5));
    const { out } = await run('h2load', [
      ...['--requests=20000', '--clients=10', '--max-concurrent-streams=100', `--data=${request}`],
      ...['--header=content-type: application/grpc', '--header=te: trailers'],
      `${transport === 'TLS' ? 'https' : 'http'}://127.0.0.1:${server.port}/grpc.testing.TestService/EmptyCall`,
    ]);
    expect(out).toContain('20000 done, 20000 succeeded, 0 failed, 0 errored, 0 timeout');
    expect(server.emptyCalls).toBe(20_000);
    expect(await servers.refusals()).toEqual([]);
  });
});
