/** Goal: certificates are renewed while a process runs, and what is wrong with new ones is said and not used. Method: files, and no clock. */
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { issue, makeAuthority } from '../../../services/cli/cert/authority.ts';
import type { Pair } from '../../../services/cli/cert/authority.ts';
import { Certificates } from '../../../shared/platform/tls/certificates.ts';

let authority: Pair;
let [first, second]: Pair[] = [];
let folder: string;
const opened: Certificates[] = [];

beforeAll(async () => {
  authority = await makeAuthority({ cluster: 'shop' });
  const options = { cluster: 'shop', name: 'acceptor/1', hosts: ['localhost'] };
  [first, second] = [await issue(authority, options), await issue(authority, options)];
});
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synod-tls-'));
  write('ca', authority.certificate);
  writePair(first!);
});
afterEach(() => {
  for (const each of opened.splice(0)) each.close();
  rmSync(folder, { recursive: true });
});

const file = (name: string): string => join(folder, name);
const write = (name: string, text: string): void => {
  writeFileSync(file(name), text);
};
const writePair = ({ certificate, key }: Pair): void => {
  write('cert', certificate);
  write('key', key);
};

/** The certificates in the folder, and what is said of them. */
function open(): { readonly certificates: Certificates; readonly said: string[] } {
  const said: string[] = [];
  const certificates = new Certificates({
    files: { ca: file('ca'), cert: file('cert'), key: file('key') },
    check: ({ subjectAltName = '' }) => (subjectAltName.includes('acceptor/1') ? undefined : 'it is of somebody else'),
    onRenewed: () => said.push('renewed'),
    onTrouble: (why) => said.push(why),
  });
  opened.push(certificates);
  return { certificates, said };
}

test('a new pair is used once both of its files are there', () => {
  const { certificates, said } = open();
  certificates.reread();
  expect(said).toEqual([]);
  write('cert', second!.certificate);
  certificates.reread();
  expect(certificates.own?.cert.toString()).toBe(first!.certificate);
  write('key', second!.key);
  certificates.reread();
  expect([certificates.own?.cert.toString(), said]).toEqual([second!.certificate, ['renewed']]);
});

test('the old pair stays in use while the new one is wrong, which is said once', () => {
  const { certificates, said } = open();
  write('key', second!.key);
  for (let i = 0; i < 3; i++) certificates.reread();
  expect(said).toEqual([expect.stringMatching(/the key in .*key \(tls.key\) does not fit the certificate in .*cert/)]);
  expect(certificates.own?.key.toString()).toBe(first!.key);
});

test('what has taken the place of a file is not read: it might never end', () => {
  const { certificates, said } = open();
  rmSync(file('cert'));
  symlinkSync('/dev/null', file('cert'));
  for (let i = 0; i < 2; i++) certificates.reread();
  expect(said).toEqual([expect.stringContaining('cert is not a file')]);
});

test.each([
  ['that is missing', () => rmSync(file('cert')), /the file of tls.cert cannot be read: .*ENOENT/],
  ['that is no certificate', () => write('cert', 'hello'), /holds no certificate in PEM/],
  ['of authorities that is none', () => write('ca', 'hello'), /holds no certificate in PEM/],
])('a file %s keeps a process from starting', (_, spoil, why) => {
  spoil();
  expect(open).toThrow(why);
});

test('a certificate of another member keeps a process from starting', async () => {
  writePair(await issue(authority, { cluster: 'shop', name: 'acceptor/2', hosts: ['localhost'] }));
  expect(open).toThrow('is not for this process: it is of somebody else');
});

test('the process knows when its certificate expires', () => {
  const days = (open().certificates.expiresAt - Date.now()) / 86_400_000;
  expect(Math.round(days)).toBe(365);
});
