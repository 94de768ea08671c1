/** Goal: certificates are renewed while a process runs, and what is wrong with new ones is said and not used. Method: files, and no clock. */
import { X509Certificate, createPrivateKey, generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Server, createServer } from 'node:tls';
import type { TlsOptions } from 'node:tls';
import { Client } from '@grpc/grpc-js';
import { afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { BitString } from 'asn1js';
import { AlgorithmIdentifier, Certificate, Extension, PublicKeyInfo } from 'pkijs';
import { issue, makeAuthority } from '#shared/ops/cert/authority.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { makePair } from '#shared/ops/cert/x509.ts';
import { boundHandshakes } from '#shared/rpc/server/handshakes.ts';
import { Certificates } from '#shared/rpc/tls/certificates.ts';
import { RenewedCredentials } from '#shared/rpc/tls/credentials.ts';
import { TlsMembership } from '#shared/rpc/tls/membership.ts';
import type { Use } from '#shared/rpc/tls/trial.ts';
import type { Log } from '#shared/base/log.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { silentLog } from '../../../support/silent-log.ts';
import { ODD_USAGE, padding } from '../../../support/localhost-certificate.ts';
import { NO_UTF8, ORDINARY, OTHER_ENCODINGS } from '../../../support/saved.ts';

let authority: Pair;
let [first, second]: Pair[] = [];
let folder: string;
const opened: { close(): void }[] = [];

beforeAll(async () => {
  authority = await makeAuthority({ cluster: 'shop' });
  const options = { cluster: 'shop', name: 'acceptor/1', hosts: ['localhost'] };
  [first, second] = [await issue(authority, options), await issue(authority, options)];
});
beforeEach(() => {
  // The tests ask for each look at the files. One by the timer would be under way meanwhile, and take its place.
  const every = setInterval;
  jest.spyOn(globalThis, 'setInterval').mockImplementation((look: () => void) => every(look, 2 ** 31 - 1));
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

/** The certificates in the directory, and what is said of them. */
function open(use: Use = 'member'): { readonly certificates: Certificates; readonly said: string[] } {
  const said: string[] = [];
  const certificates = new Certificates({
    files: { ca: file('ca'), cert: file('cert'), key: file('key') },
    check: ({ subjectAltName = '' }) => (subjectAltName.includes('acceptor/1') ? undefined : 'it is of somebody else'),
    use,
    onRenewed: () => said.push('renewed'),
    onTrouble: (why) => said.push(why),
  });
  opened.push(certificates);
  return { certificates, said };
}

test('a new certificate that is revoked is not used', async () => {
  const { certificates, said } = open();
  write('ca', `${authority.certificate}Revoked: serial ${new X509Certificate(second!.certificate).serialNumber}\n`);
  writePair(second!);
  for (const _look of [1, 2]) await certificates.reread();
  expect([said, certificates.isOwnRevoked]).toEqual([[expect.stringContaining('is revoked in')], false]);
});

test('a revocation that came with unusable files holds while its own file is empty, until all are usable', async () => {
  const { certificates } = open();
  write('key', 'no key');
  write('ca', `${authority.certificate}Revoked: spiffe://shop/client/eve\n`);
  await certificates.reread();
  write('ca', '');
  await certificates.reread();
  expect(certificates.revokedCount).toBe(1);
  writePair(first!);
  write('ca', authority.certificate);
  await certificates.reread();
  expect(certificates.revokedCount).toBe(0);
});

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

test('what is no file, such as a pipe, is not read again: it might never end', async () => {
  const { certificates, said } = open();
  rmSync(file('cert'));
  symlinkSync('/dev/null', file('cert'));
  for (let i = 0; i < 2; i++) await certificates.reread();
  expect(said).toEqual([expect.stringContaining('cert is not a file')]);
});

test('what a read brings after the close is not used', async () => {
  const { certificates, said } = open();
  writePair(second!);
  const reading = certificates.reread();
  certificates.close();
  await reading;
  expect(said).toEqual([]);
});

test.each([
  ['that is missing', () => rmSync(file('cert')), /the file of tls.cert cannot be read: .*ENOENT/],
  ['that is no certificate', () => write('cert', 'hello'), /holds no certificate in PEM/],
  ['that is no key', () => write('key', first!.certificate), /\(tls.key\) holds no private key in PEM/],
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

test.each([
  ['a certificate expires with its authority, if that comes sooner', [10], 10],
  ['control: unless the authority was renewed, and both of its certificates are trusted', [10, 3_650], 365],
])('%s', async (_, days, expected) => {
  const { certificates } = open();
  expect(Math.round((certificates.expiresAt - Date.now()) / 86_400_000)).toBe(365);
  write('ca', days.map((each) => changed(authority, authority, [], 'sha256', inDays(each)).certificate).join(''));
  await certificates.reread();
  expect(Math.round((certificates.expiresAt - Date.now()) / 86_400_000)).toBe(expected);
});

test.each([
  ['a member warns at its start that its certificate expires within 14 days', 13, 0, ['expires within 14 days']],
  ['so does one that runs, once a day', 15, 2, ['expires within 14 days']],
  ['it goes on to warn when the certificate has expired', 15, 16, ['has expired']],
  ['control: it does not warn earlier', 17, 2, []],
])('%s', async (_, days, daysLater, expected) => {
  writePair(await issue(authority, { ...MEMBER, days }));
  const said: unknown[] = [];
  const member = membership({
    ...silentLog,
    warn: (_, text) => said.push(/expires within 14 days|has expired/.exec(text)?.[0]),
  });
  const [daily] = jest.mocked(setInterval).mock.calls.find(([, ms]) => ms === 86_400_000)!;
  jest.spyOn(Date, 'now').mockReturnValue(inDays(daysLater).getTime());
  if (daysLater > 0) daily();
  member.close();
  expect(said).toEqual(expected);
});

function membership(log: Log): TlsMembership {
  return new TlsMembership(
    {
      ...{ 'tls.ca': file('ca'), 'tls.cert': file('cert'), 'tls.key': file('key'), 'tls.clients.ca': undefined },
      ...{ 'tls.clients': 'certificate', 'tls.id': 'spiffe://{cluster}/{role}/{id}' },
    },
    { self: { cluster: 'shop', role: 'acceptor', id: 1 } as Header, log, onRenewed: () => undefined },
  );
}

const MEMBER = { cluster: 'shop', name: 'acceptor/1', hosts: ['localhost'] };
const inDays = (days: number): Date => new Date(Date.now() + days * 86_400_000);

/** An authority that was made a month ago: a root, or one below `above`. */
function authorityOf(name: string, daysLeft: number, above?: Pair): Promise<Pair> {
  const content = { uri: 'spiffe://shop', hosts: [], from: inDays(-30), until: inDays(daysLeft) };
  const signer = above && { certificate: new X509Certificate(above.certificate), key: createPrivateKey(above.key) };
  return makePair({ ...content, subject: ['shop', name], use: 'authority' }, signer);
}

const critical = (extnID: string, hex: string): Extension =>
  new Extension({ extnID, critical: true, extnValue: Uint8Array.from(Buffer.from(hex, 'hex')).buffer });
/** For an authority that may have others below it. */
const ANY_DEPTH = critical('2.5.29.19', '30030101ff');
const UNKNOWN = critical('1.2.3', '0500');
const ONLY_SERVERS = critical('2.5.29.37', '300a06082b06010505070301');
const ONLY_CLIENTS = critical('2.5.29.37', '300a06082b06010505070302');

/** The pair with these extensions in the place of its own of the same kinds, signed again. */
function changed(pair: Pair, by: Pair, extensions: readonly Extension[], hash = 'sha256', until?: Date): Pair {
  const made = Certificate.fromBER(new X509Certificate(pair.certificate).raw);
  const kept = made.extensions!.filter((own) => extensions.every(({ extnID }) => extnID !== own.extnID));
  made.extensions = [...kept, ...extensions];
  if (until !== undefined) made.notAfter.value = new Date(until.setMilliseconds(0));
  if (hash === 'sha1') made.signature = new AlgorithmIdentifier({ algorithmId: '1.2.840.10045.4.1' });
  made.signatureAlgorithm = made.signature;
  made.signatureValue = new BitString({ valueHex: sign(hash, new Uint8Array(made.encodeTBS().toBER()), by.key) });
  return { ...pair, certificate: new X509Certificate(Buffer.from(made.toSchema(true).toBER())).toString() };
}

const padded = (bytes: number): Pair =>
  changed(second!, authority, [Extension.fromBER(new Uint8Array(padding(bytes)))]);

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
  expect(() => open('client')).not.toThrow();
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
  const root = changed(authority, authority, [ANY_DEPTH]);
  const [member, middle] = [open(), await authorityOf('middle', 30, root)];
  const pair = await issue(middle, MEMBER);
  writePair(pair);
  write('ca', middle.certificate);
  expect(await news(member)).toEqual([expect.stringContaining('is not signed')]);
  write('ca', root.certificate + middle.certificate);
  expect(await news(member)).toEqual(['renewed']);
  write('ca', root.certificate);
  write('cert', pair.certificate + middle.certificate);
  expect(await news(member)).toEqual(['renewed']);
  const expired = changed(await authorityOf('expired', -1, root), root, [ANY_DEPTH]);
  const below = await authorityOf('below', 30, expired);
  const { certificate, key } = await issue(below, MEMBER);
  writePair({ certificate: certificate + below.certificate + expired.certificate, key });
  expect(await news(member)).toEqual([expect.stringContaining('CERT_HAS_EXPIRED')]);
});

test('a client, and a member that never trusted its own authority, take a certificate of another one', async () => {
  const [client, other] = [open('client'), await makeAuthority({ cluster: 'shop' })];
  writePair(await issue(other, MEMBER));
  expect(await news(client)).toEqual(['renewed']);
  const member = open();
  writePair(await issue(other, MEMBER));
  expect(await news(member)).toEqual(['renewed']);
});

test.each([
  ...ORDINARY,
  ['text before the block', (text: string) => Buffer.from(`Bag Attributes\n    friendlyName: café\n${text}`)],
  ['indented lines', (text: string) => Buffer.from(text.replaceAll(/^/gm, '  '))],
])('files with %s are used, also if they are joined', async (_, save) => {
  const other = await makeAuthority({ cluster: 'other' });
  write('ca', Buffer.concat([other.certificate, authority.certificate, 'Revoked: serial 0A\n'].map(save)));
  write('cert', save(first!.certificate));
  write('key', save(first!.key));
  const { certificates } = open();
  // That includes a handshake, which needs the second authority.
  expect([await certificates.faultAtStart(), certificates.revokedCount]).toEqual([undefined, 1]);
});

test.each(OTHER_ENCODINGS)('a file in %s is refused, with its setting and the cause', (_, save) => {
  const clean = { ca: authority.certificate, cert: first!.certificate, key: first!.key };
  for (const [name, text] of Object.entries(clean)) {
    write(name, save(text));
    expect(open).toThrow(`${file(name)} (tls.${name}) cannot be read as PEM: ${NO_UTF8}`);
    write(name, text);
  }
});

test.each([
  ['ca', () => new X509Certificate(authority.certificate).raw],
  ['cert', () => new X509Certificate(first!.certificate).raw],
  ['key', () => createPrivateKey(first!.key).export({ type: 'pkcs8', format: 'der' })],
])('tls.%s in DER is refused, with the way to convert it', async (name, der) => {
  const member = open();
  write(name, der());
  const cause = new RegExp(`\\(tls.${name}\\) cannot be read as PEM.* in DER, convert it`);
  expect(await news(member)).toEqual([expect.stringMatching(cause)]);
  expect(open).toThrow(cause);
});

test.each([
  ['that its root does not allow', [], [], 'PATH_LENGTH_EXCEEDED'],
  ['for servers only', [ANY_DEPTH], [ONLY_SERVERS], 'a server refuses it'],
  ['for clients only', [ANY_DEPTH], [ONLY_CLIENTS], 'a client refuses it'],
  ['for other hosts', [ANY_DEPTH], [critical('2.5.29.30', '3009a007300582036f7267')], 'permitted subtree violation'],
])('a member takes no certificate of an intermediate authority %s', async (_, ofRoot, ofMiddle, why) => {
  const [member, middle] = [open(), await authorityOf('middle', 30, authority)];
  const { certificate, key } = await issue(middle, MEMBER);
  write('ca', changed(authority, authority, ofRoot).certificate);
  writePair({ certificate: certificate + changed(middle, authority, ofMiddle).certificate, key });
  expect(await news(member)).toEqual([expect.stringContaining(why)]);
  expect(member.certificates.own?.cert.toString()).toBe(first!.certificate);
  write('ca', changed(authority, authority, [ANY_DEPTH]).certificate);
  write('cert', certificate + middle.certificate);
  expect(await news(member)).toEqual(['renewed']);
});

test.each([
  ['an unknown critical extension', UNKNOWN, 'unhandled critical extension', 'member client server'],
  ['a key that may only encrypt', critical('2.5.29.15', '03020520'), 'INVALID_PURPOSE', 'member client'],
  ['the usage of servers only', ONLY_SERVERS, 'clientAuth|INVALID_PURPOSE', 'member client'],
  ['the usage of clients only', ONLY_CLIENTS, 'serverAuth|INVALID_PURPOSE', 'member server'],
  ['10 KiB of padding', Extension.fromBER(new Uint8Array(padding(10_240))), 'limit of 10240', 'member client'],
])('a certificate with %s is taken only by those for whom it works', async (_, extension, why, refusing) => {
  const all = (['member', 'client', 'server'] as const).map((use) => [use, open(use)] as const);
  writePair(changed(second!, authority, [extension]));
  for (const [use, each] of all)
    expect([use, await news(each)]).toEqual([use, [refusing.includes(use) ? expect.stringMatching(why) : 'renewed']]);
});

test('a signature with SHA-1 is reported as such', async () => {
  const member = open();
  writePair(changed(second!, authority, [], 'sha1'));
  expect(await news(member)).toEqual([expect.stringMatching(/too weak.*SHA-1/)]);
});

test.each(['pkcs8', 'sec1'] as const)(
  'an encrypted key in %s is reported as such, and no other start helps',
  async (type) => {
    const member = open();
    write(
      'key',
      createPrivateKey(first!.key).export({ type, format: 'pem', cipher: 'aes-128-cbc', passphrase: 'word' }),
    );
    expect(await news(member)).toEqual([expect.stringContaining('is encrypted')]);
    expect(open).toThrow(expect.objectContaining({ code: 'FAILED_PRECONDITION' }));
  },
);

test('a usage with a very long id ends no process: it is refused in the certificate, and harmless behind it', async () => {
  const member = open();
  const odd = changed(second!, authority, [Extension.fromBER(new Uint8Array(ODD_USAGE))]);
  writePair(odd);
  expect(await news(member)).toEqual([expect.stringContaining('INVALID_PURPOSE')]);
  writePair({ ...odd, certificate: second!.certificate + odd.certificate });
  expect(await news(member)).toEqual(['renewed']);
});

test('a trial handshake that does not end is given up, and tried again', async () => {
  const member = open();
  writePair(second!);
  jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate', 'performance'] });
  const deaf = jest.spyOn(Server.prototype, 'emit').mockImplementation(() => {
    setImmediate(() => jest.runOnlyPendingTimers());
    return true;
  });
  const said = await news(member).finally(() => jest.useRealTimers());
  deaf.mockRestore();
  expect([said, await news(member)]).toEqual([[expect.stringContaining('does not end within')], ['renewed']]);
});

test('a certificate that does not work any more keeps no new authority out', async () => {
  const root = await authorityOf('root', 30);
  write('ca', root.certificate);
  writePair(await issue(root, { ...MEMBER, from: inDays(-9), days: 8 }));
  const member = open();
  write('ca', root.certificate + authority.certificate);
  expect(await news(member)).toEqual(['renewed']);
});

test('a start goes on with a certificate that others will refuse, and the trial says what is wrong', async () => {
  const root = await authorityOf('root', 30);
  write('ca', authority.certificate + root.certificate);
  const faultOf = (pair: Pair, use?: Use): Promise<string | undefined> => {
    writePair(pair);
    return open(use).certificates.faultAtStart();
  };
  const foreign = await issue(await makeAuthority({ cluster: 'shop' }), MEMBER);
  expect(await faultOf(changed(second!, authority, [UNKNOWN]))).toMatch('unhandled critical extension');
  expect(await faultOf(padded(10_240))).toMatch('limit of 10240');
  expect(await faultOf(await issue(root, { ...MEMBER, from: inDays(-9), days: 8 }))).toMatch('and not now');
  expect(await faultOf(foreign)).toMatch('is not signed by an authority in');
  expect([await faultOf(foreign, 'server'), await faultOf(second!)]).toEqual([undefined, undefined]);
});

test('a start that holds up the trial is not taken for a fault of the certificate', async () => {
  const { certificates } = open();
  const timers = jest.spyOn(globalThis, 'setTimeout');
  const fault = certificates.faultAtStart();
  const [expire, , error] = timers.mock.lastCall as unknown as [(error: Error) => void, number, Error];
  expire(error);
  expect([error.message, await fault]).toEqual([expect.stringContaining('does not end within'), undefined]);
});

test('a member warns at its start of a certificate that fails the trial', async () => {
  writePair(changed(second!, authority, [UNKNOWN]));
  const warning = await new Promise((warn) => {
    opened.push(membership({ ...silentLog, warn }));
  });
  expect(warning).toEqual({ error: expect.stringContaining('unhandled critical extension') });
});

test('an authority with which the certificate in use would fail is not taken', async () => {
  const member = open();
  write('ca', changed(authority, authority, [UNKNOWN]).certificate);
  expect(await news(member)).toEqual([expect.stringContaining('unhandled critical extension')]);
});

/** How the handshake of a channel ends at a server with our limits: with the version of TLS, or with an error. */
async function handshakeOf({ certificates }: ReturnType<typeof open>, options: TlsOptions = {}): Promise<unknown> {
  const { certificate: cert, key } = first!;
  const server = createServer({ cert, key, ca: authority.certificate, requestCert: true, ...options });
  boundHandshakes(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const client = new Client(`127.0.0.1:${port}`, new RenewedCredentials(certificates.secure(() => undefined)), {
    'grpc.ssl_target_name_override': 'localhost',
  });
  client.getChannel().getConnectivityState(true);
  const end = await new Promise((resolve) => {
    server.on('tlsClientError', ({ message }) => resolve(message));
    server.on('secureConnection', (socket) => {
      resolve(socket.getProtocol());
      socket.destroy();
    });
  });
  client.close();
  server.close();
  return end;
}

test('the largest chain that is taken passes the limit of a server, and one with 32 bytes more does not', async () => {
  const member = open();
  let bytes = 8_192;
  for (let step = 1_024; step >= 1; step /= 2) {
    writePair(padded(bytes + step));
    if ((await news(member)).includes('renewed')) bytes += step;
  }
  expect(await handshakeOf(member)).toBe('TLSv1.3');
  writePair(padded(bytes + 32));
  expect(await handshakeOf(open())).toMatch('more than 10240 bytes');
});

test('a channel makes no connection below TLS 1.3', async () => {
  expect(await handshakeOf(open(), { maxVersion: 'TLSv1.2' })).toMatch('unsupported protocol');
  expect(await handshakeOf(open())).toBe('TLSv1.3');
});
