/** Goal: small files that people write by hand are read as they were meant, or refused with the cause. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import type { Io } from '../../../services/cli/io.ts';
import { givenPassword } from '../../../services/cli/store/root-password.ts';
import { givenValue } from '../../../services/cli/store/shown.ts';
import { consoleSettings, buildOptions } from '../../../services/console/config.ts';
import { makeAuthority } from '#shared/ops/cert/authority.ts';
import { certificatesIn } from '#shared/ops/cert/read.ts';
import { readRecording, remarkLine } from '#shared/ops/trace/recording.ts';
import { loadConfig } from '#shared/process/config/load.ts';
import { NO_UTF8, ORDINARY, OTHER_ENCODINGS } from '../../support/saved.ts';

const folder = mkdtempSync(join(tmpdir(), 'synod-saved-'));
afterAll(() => rmSync(folder, { recursive: true }));

function fileOf(bytes: Buffer): string {
  writeFileSync(join(folder, 'file'), bytes);
  return join(folder, 'file');
}

function tokenIn(file: string): unknown {
  const loaded = loadConfig(consoleSettings, { name: 'console', summary: '', argv: ['--token-file', file], env: {} });
  return loaded.kind === 'config' && buildOptions(loaded, {}).token;
}

const io = {} as Io;
const valueIn = async (file: string, form: object): Promise<Buffer> =>
  Buffer.from(await givenValue(undefined, { file, ...form }, io));
const { certificate } = await makeAuthority({ cluster: 'shop' });
const EVENT = JSON.stringify({ wallMs: 1, atMs: 1, sequence: 1, kind: 'pause', member: 'proposer 1' });

const FILES: [name: string, clean: string, read: (file: string) => unknown, meant: unknown][] = [
  ['--root-password-file', 'sécret \n', (file) => givenPassword(file, io), 'sécret '],
  ['--token-file', '0123456789abcdef\n', tokenIn, '0123456789abcdef'],
  ['kv put --base64 --file', 'YWJj\nZA==\n', (file) => valueIn(file, { base64: true }), Buffer.from('abcd')],
  ['kv put --hex --file', '61\n62\n', (file) => valueIn(file, { hex: true }), Buffer.from('ab')],
  ['cert revoke --file', certificate, (file) => certificatesIn(file).map(String), [certificate]],
  [
    '--recording',
    `${remarkLine({ wallMs: 1, remark: 'café' })}\n${EVENT}\n`,
    readRecording,
    expect.objectContaining({ remarks: [{ wallMs: 1, remark: 'café' }], events: [expect.anything()] }),
  ],
];

describe.each(FILES)('%s', (_, clean, read, meant) => {
  test.each(ORDINARY)('with %s is read as it was meant', async (_, save) => {
    expect(await read(fileOf(save(clean)))).toEqual(meant);
  });

  test.each(OTHER_ENCODINGS)('in %s is refused for that', async (_, save) => {
    await expect(Promise.resolve(fileOf(save(clean))).then(read)).rejects.toThrow(NO_UTF8);
  });
});

test.each([...ORDINARY, ...OTHER_ENCODINGS])('kv put --file stores a file with %s byte for byte', async (_, save) => {
  expect(await valueIn(fileOf(save('a\n')), {})).toEqual(save('a\n'));
});
