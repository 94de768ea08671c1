/** Goal: certificates are renewed while a process runs, and what is wrong with new ones is said and not used. Method: files, and no clock. */
import { X509Certificate, createPrivateKey, generateKeyPairSync } from 'node:crypto';
import fs, { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { Certificate, PublicKeyInfo } from 'pkijs';
import { issue, makeAuthority } from '../../../services/cli/cert/authority.ts';
import type { Pair } from '../../../services/cli/cert/authority.ts';
import { makePair } from '../../../services/cli/cert/x509.ts';
import { Lifecycle } from '../../../shared/platform/lifecycle.ts';
import { Certificates } from '../../../shared/platform/tls/certificates.ts';
import { silentLog } from '../../support/silent-log.ts';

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
  jest.restoreAllMocks();
  for (const each of opened.splice(0)) each.close();
  rmSync(folder, { recursive: true });
});

const file = (name: string): string => join(folder, name);
const write = (name: string, text: string | Buffer): void => {
  writeFileSync(file(name), text);
};
const writePair = ({ certificate, key }: Pair): void => {
  write('cert', certificate);
  write('key', key);
};

/** The certificates in the folder, and what is said of them. */
function open(isMember = true): { readonly certificates: Certificates; readonly said: string[] } {
  const said: string[] = [];
  const certificates = new Certificates({
    files: { ca: file('ca'), cert: file('cert'), key: file('key') },
    check: ({ subjectAltName = '' }) => (subjectAltName.includes('acceptor/1') ? undefined : 'it is of somebody else'),
    isMember,
    onRenewed: () => said.push('renewed'),
    onTrouble: (why) => said.push(why),
  });
  opened.push(certificates);
  return { certificates, said };
}

test('a new pair is used once both of its files are there', async () => {
  const { certificates, said } = open();
  await certificates.reread();
  expect(said).toEqual([]);
  write('cert', second!.certificate);
  await certificates.reread();
  expect(certificates.own?.cert.toString()).toBe(first!.certificate);
  write('key', second!.key);
  await certificates.reread();
  expect([certificates.own?.cert.toString(), said]).toEqual([second!.certificate, ['renewed']]);
});

test('the old pair stays in use while the new one is wrong, which is said once', async () => {
  const { certificates, said } = open();
  write('key', second!.key);
  for (let i = 0; i < 3; i++) await certificates.reread();
  expect(said).toEqual([expect.stringMatching(/the key in .*key \(tls.key\) does not fit the certificate in .*cert/)]);
  expect(certificates.own?.key.toString()).toBe(first!.key);
});

test('a key of another algorithm does not fit the certificate either', async () => {
  const member = open();
  write('key', generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString());
  expect(await news(member)).toEqual([expect.stringContaining('does not fit the certificate')]);
  expect(open).toThrow('does not fit the certificate');
});

test('a key that TLS 1.3 cannot sign with is refused, at a renewal and at a start', async () => {
  const member = open();
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'secp256k1' });
  const certificate = Certificate.fromBER(new X509Certificate(first!.certificate).raw);
  certificate.subjectPublicKeyInfo = PublicKeyInfo.fromBER(publicKey.export({ type: 'spki', format: 'der' }));
  write('cert', new X509Certificate(Buffer.from(certificate.toSchema(true).toBER())).toString());
  write('key', privateKey.export({ type: 'pkcs8', format: 'pem' }));
  expect(await news(member)).toEqual([expect.stringContaining('TLS 1.3 cannot use the key')]);
  expect(open).toThrow('TLS 1.3 cannot use the key');
});

test.each([
  ['is damaged', (pem: string) => pem.replace(/\n[^\n]+/, '')],
  ['is cut off', (pem: string) => `${pem.slice(0, 200)}\n`],
])('a file of authorities is refused if one of them %s, which would hide the next', async (_, spoil) => {
  const member = open();
  const other = await authorityOf('other', 30);
  write('ca', other.certificate + spoil(other.certificate) + authority.certificate);
  expect(await news(member)).toEqual([expect.stringContaining('damaged or cut off')]);
  expect(open).toThrow('damaged or cut off');
  write('ca', other.certificate + authority.certificate);
  expect(await news(member)).toEqual(['renewed']);
});

test('what has taken the place of a file is not read: it might never end', async () => {
  const { certificates, said } = open();
  rmSync(file('cert'));
  symlinkSync('/dev/null', file('cert'));
  for (let i = 0; i < 2; i++) await certificates.reread();
  expect(said).toEqual([expect.stringContaining('cert is not a file')]);
});

/** The next look at a file hangs until `release`. Resolves when it has hung for a minute. */
async function hang(certificates: Certificates) {
  const { stat } = fs.promises;
  let goOn = (): void => undefined;
  const held = new Promise<void>((resolve) => (goOn = resolve));
  const looks = jest.spyOn(fs.promises, 'stat').mockImplementationOnce((path) => held.then(() => stat(path)));
  const reading = certificates.reread();
  await new Promise(setImmediate);
  jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
  const release = (): Promise<void> => {
    goOn();
    return reading;
  };
  return { looks, release };
}

test('while a read hangs, the process begins no other and says so once; then it takes the new pair', async () => {
  const [{ certificates, said }, other] = [open(), open()];
  writePair(second!);
  const { looks, release } = await hang(certificates);
  const waiting = other.certificates.reread();
  for (let i = 0; i < 3; i++) await certificates.reread();
  const [count, saidMeanwhile] = [looks.mock.calls.length, said.splice(0)];
  await Promise.all([release(), waiting]);
  expect([count, saidMeanwhile]).toEqual([1, [expect.stringContaining(`the read of ${file('ca')} does not end`)]]);
  expect([said, other.said]).toEqual([['renewed'], ['renewed']]);
});

test('what a read brings after the close is not used', async () => {
  const { certificates, said } = open();
  writePair(second!);
  const reading = certificates.reread();
  certificates.close();
  await reading;
  expect(said).toEqual([]);
});

test('a process that ends kills itself only while a read hangs, for which its exit would wait', async () => {
  const kill = jest.spyOn(process, 'kill').mockReturnValue(true);
  const exit = jest.spyOn(process, 'exit').mockImplementation(() => process.emit('exit', 0) as never);
  const stop = (): Promise<void> => new Lifecycle({ log: silentLog, graceMs: 0 }).stop('a test', 0);
  const { release } = await hang(open().certificates);
  await stop();
  await release();
  expect(kill.mock.calls).toEqual([[process.pid, 'SIGKILL']]);
  await stop();
  expect([kill.mock.calls.length, exit.mock.calls.length]).toEqual([1, 2]);
});

test.each([
  ['that is missing', () => rmSync(file('cert')), /the file of tls.cert cannot be read: .*ENOENT/],
  ['that is no certificate', () => write('cert', 'hello'), /holds no certificate in PEM/],
  ['of authorities that is none', () => write('ca', 'hello'), /holds no certificate in PEM/],
])('a file %s keeps a process from starting', (_, spoil, why) => {
  spoil();
  expect(open).toThrow(why);
});

test.each(['ca', 'cert', 'key'])('an empty file %s may be in the writing, so another start may help', (name) => {
  write(name, '');
  expect(open).toThrow(expect.objectContaining({ code: 'UNAVAILABLE' }));
});

test('a certificate of another member keeps a process from starting', async () => {
  writePair(await issue(authority, { cluster: 'shop', name: 'acceptor/2', hosts: ['localhost'] }));
  expect(open).toThrow('is not for this process: it is of somebody else');
});

test('the process knows when its certificate expires', () => {
  const days = (open().certificates.expiresAt - Date.now()) / 86_400_000;
  expect(Math.round(days)).toBe(365);
});

const MEMBER = { cluster: 'shop', name: 'acceptor/1', hosts: ['localhost'] };
const inDays = (days: number): Date => new Date(Date.now() + days * 86_400_000);

/** An authority that was made a month ago: a root, or one below `above`. */
function authorityOf(name: string, daysLeft: number, above?: Pair): Promise<Pair> {
  const content = { uri: 'spiffe://shop', hosts: [], from: inDays(-30), until: inDays(daysLeft) };
  const signer = above && { certificate: new X509Certificate(above.certificate), key: createPrivateKey(above.key) };
  return makePair({ ...content, subject: ['shop', name], use: 'authority' }, signer);
}

/** What is said when the files are read twice more. */
async function news({ certificates, said }: ReturnType<typeof open>): Promise<string[]> {
  for (let i = 0; i < 2; i++) await certificates.reread();
  return said.splice(0);
}

test.each([
  ['has expired', -9],
  ['is not valid yet', 1],
])('a new certificate that %s does not take the place of the old one', async (_, days) => {
  const root = await authorityOf('root', 30);
  write('ca', authority.certificate + root.certificate);
  const member = open();
  writePair(await issue(root, { ...MEMBER, from: inDays(days), days: 8 }));
  expect(await news(member)).toEqual([expect.stringContaining('and not now')]);
  expect(member.certificates.own?.cert.toString()).toBe(first!.certificate);
  writePair(await issue(root, MEMBER));
  expect(await news(member)).toEqual(['renewed']);
});

test.each([
  ['serverAuth', 1],
  ['clientAuth', 2],
])('a certificate without %s is refused for a member, at a renewal and at a start', async (usage, arc) => {
  const member = open();
  // The usage becomes that for signing code. The signature is looked at only later.
  const raw = Buffer.from(new X509Certificate(second!.certificate).raw);
  raw[raw.indexOf(Buffer.of(0x2b, 6, 1, 5, 5, 7, 3, arc)) + 7] = 3;
  writePair({ ...second!, certificate: new X509Certificate(raw).toString() });
  expect(await news(member)).toEqual([expect.stringContaining(`lacks the extended key usage ${usage}:`)]);
  expect(member.certificates.own?.cert.toString()).toBe(first!.certificate);
  expect(open).toThrow(`lacks the extended key usage ${usage}:`);
  expect(() => open(false)).not.toThrow();
});

test('a certificate of another authority of the same name is taken only once that authority is trusted', async () => {
  const [member, other] = [open(), await makeAuthority({ cluster: 'shop' })];
  writePair(await issue(other, MEMBER));
  expect(await news(member)).toEqual([expect.stringContaining('is not signed by an authority in')]);
  expect(member.certificates.own?.cert.toString()).toBe(first!.certificate);
  write('ca', other.certificate);
  expect(await news(member)).toEqual(['renewed']);
});

test('the authority is replaced in three steps, and the last is not taken before the second', async () => {
  const [member, other] = [open(), await makeAuthority({ cluster: 'shop' })];
  write('ca', other.certificate);
  expect(await news(member)).toEqual([expect.stringContaining('is not signed by an authority in')]);
  write('ca', authority.certificate + other.certificate);
  expect(await news(member)).toEqual(['renewed']);
  writePair(await issue(other, MEMBER));
  expect(await news(member)).toEqual(['renewed']);
  write('ca', other.certificate);
  expect(await news(member)).toEqual(['renewed']);
});

test('an intermediate authority may be in either file, and must be valid and lead to a root', async () => {
  const [member, middle] = [open(), await authorityOf('middle', 30, authority)];
  const pair = await issue(middle, MEMBER);
  writePair(pair);
  write('ca', middle.certificate);
  expect(await news(member)).toEqual([expect.stringContaining('is not signed')]);
  write('ca', authority.certificate + middle.certificate);
  expect(await news(member)).toEqual(['renewed']);
  write('ca', authority.certificate);
  write('cert', pair.certificate + middle.certificate);
  expect(await news(member)).toEqual(['renewed']);
  const expired = await authorityOf('expired', -1, authority);
  const below = await authorityOf('below', 30, expired);
  const { certificate, key } = await issue(below, MEMBER);
  writePair({ certificate: certificate + below.certificate + expired.certificate, key });
  expect(await news(member)).toEqual([expect.stringContaining('is not signed')]);
});

test('a client, and a member that never trusted its own authority, take a certificate of another one', async () => {
  const [client, other] = [open(false), await makeAuthority({ cluster: 'shop' })];
  writePair(await issue(other, MEMBER));
  expect(await news(client)).toEqual(['renewed']);
  const member = open();
  writePair(await issue(other, MEMBER));
  expect(await news(member)).toEqual(['renewed']);
});

test('an authority in DER, which TLS would ignore, is refused', async () => {
  const member = open();
  write('ca', new X509Certificate(authority.certificate).raw);
  expect(await news(member)).toEqual([expect.stringContaining('but one in DER')]);
  expect(open).toThrow('but one in DER');
});
