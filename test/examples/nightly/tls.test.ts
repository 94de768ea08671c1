/**
 * Goal: the example clients, and `buf curl` as the manual shows it, call a cluster with TLS.
 * Method: one cluster with the certificates that `npm start -- --tls` makes, called with those of an application. Control: without
 * them nobody answers.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { filesFor, tlsVariables } from '../../../services/local/certificates.ts';
import { Harness, ROOT, built, scratch } from '../../support/cluster.ts';
import { buildGo } from '../../support/interop.ts';
import { parsePage } from '../../support/markdown.ts';
import { Python, compileGo, describeWith, run } from '../../support/examples.ts';
import { tools } from '../../support/tools.ts';

// The compiler of Go starts with the sources of gRPC.
jest.setTimeout(300_000);

let harness: Harness;
let certificates: Readonly<Record<string, string>>;

beforeAll(async () => {
  await built();
  harness = await Harness.start({ tls: true });
  certificates = tlsVariables(filesFor(harness.folder, 'client/app'));
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

/** Has a client make its tour with the certificates, and try it without. A Go duration has a unit. */
async function expectTour(command: string, args: readonly string[], env: NodeJS.ProcessEnv, unit = ''): Promise<void> {
  const [proposers, learners] = (['proposer', 'learner'] as const).map((role) =>
    harness.cluster.addresses(role).join(),
  );
  const tour = [...args, 'tour', '--json', '--proposers', proposers ?? '', '--learners', learners ?? '', '--timeout'];
  const { code, out, err } = await run(command, [...tour, `30${unit}`], { ...env, ...certificates });
  expect({ code, err }).toEqual({ code: 0, err: '' });
  const steps = out.split('\n').map((line) => (JSON.parse(line) as { step: string }).step);
  expect(steps).toEqual(['propose', 'retry', 'subscribe', 'resume']);

  const plain = await run(command, [...tour, `1${unit}`], env);
  expect(plain).toMatchObject({ code: 4, out: '' });
  expect(plain.err).toContain('is TLS the same at both ends?');
}

describeWith(tools('python3'), 'the example client in Python, over TLS', () => {
  test('makes its tour', async () => {
    const python = new Python();
    try {
      await expectTour(python.command, [python.script('example.py')], python.env);
    } finally {
      python.remove();
    }
  });
});

describeWith(tools('go', 'protoc'), 'the example client in Go, over TLS', () => {
  test('makes its tour', async () => {
    const { path, remove } = scratch();
    try {
      await expectTour(compileGo(path), [], process.env, 's');
    } finally {
      remove();
    }
  });
});

const blocks = ['typescript', 'grpc'].flatMap(
  (name) => parsePage(readFileSync(join(ROOT, `docs/use/${name}.md`), 'utf8')).blocks,
);

test('the program of the manual in TypeScript runs over TLS, and not without the certificates', async () => {
  const { lines } = blocks.find(({ language }) => language === 'ts')!;
  const program = lines.join('\n').replace('synod/client', `${ROOT}dist/shared/client/index.js`);
  const endpoints = (['proposer', 'learner'] as const).flatMap((role) =>
    harness.cluster.addresses(role).map((address) => `${role}=${address}`),
  );
  const [args, env] = [['--input-type=module', '--eval', program], { SYNOD_ENDPOINTS: endpoints.join() }];
  const { code, out, err } = await run(process.execPath, args, { ...env, ...certificates });
  expect({ code, err }).toEqual({ code: 0, err: '' });
  expect(out).toMatch(/two apples.*primary is node-3 \(ours\).*1000 answered/s);
  expect(await run(process.execPath, args, env)).toMatchObject({
    code: 1,
    out: '',
    err: expect.stringContaining('TLS'),
  });
});

test('the command of the manual with grpcurl proposes a value over TLS', async () => {
  const lines = blocks.flatMap((block) => block.lines);
  const first = lines.findIndex((line) => line.startsWith('grpcurl -cacert'));
  const grpcurl = join(harness.folder, 'grpcurl');
  buildGo('github.com/fullstorydev/grpcurl/cmd/grpcurl', grpcurl);
  const command = lines
    .slice(first, first + 2)
    .join('\n')
    .replace('grpcurl', grpcurl)
    .replace('proto/client', join(ROOT, 'proto/client'))
    .replace('127.0.0.1:7201', harness.cluster.addresses('proposer')[0] ?? '');
  const { code, out, err } = await run('sh', ['-c', command], { ...process.env, ...certificates });
  expect({ code, err }).toEqual({ code: 0, err: '' });
  expect(JSON.parse(out)).toMatchObject({ log: 'orders', slot: expect.any(String) });
});
