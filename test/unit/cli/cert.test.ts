/**
 * Goal: certificates of `synodctl cert` prove who a member or a person is in TLS 1.3, no file is lost, and what is wrong is explained.
 * Method: command lines in this process on a directory of their own, and handshakes of node:tls on loopback.
 */
import { X509Certificate, createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { DAY_MS } from '#shared/base/timing.ts';
import { issue, makeAuthority } from '#shared/ops/cert/authority.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { normalizeHosts, ipBytes } from '#shared/ops/cert/names.ts';
import { run } from '../../../services/cli/program.ts';

let folder: string;
let dir: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synod-cert-'));
  dir = join(folder, 'certs');
});
afterEach(() => {
  rmSync(folder, { recursive: true });
});

async function cert(...args: string[]): Promise<{ code: number; out: string[]; err: string[] }> {
  const out: string[] = [];
  const err: string[] = [];
  const code = await run(['cert', ...args], {
    out: (line) => out.push(line),
    err: (line) => err.push(line),
    env: {},
    input: (async function* () {})(),
    piped: false,
    listens: async () => false,
    signal: new AbortController().signal,
  });
  return { code, out, err };
}

/** A small cluster in `dir`. */
async function init(...more: string[]): Promise<void> {
  const { code, err } = await cert(
    'init',
    '--cluster',
    'Shop',
    '--dir',
    dir,
    '--acceptors',
    '1-3=a*.example.com:7101',
    ...more,
  );
  expect([code, err]).toEqual([0, []]);
}

function read(file: string): string {
  return readFileSync(join(dir, file), 'utf8');
}

/** All files with their contents. */
function contents(): Record<string, string> {
  const names = readdirSync(dir, { recursive: true, encoding: 'utf8' });
  return Object.fromEntries(
    names.filter((name) => statSync(join(dir, name)).isFile()).map((file) => [file, read(file)]),
  );
}

interface Side extends Pair {
  readonly ca: string;
}

/** One handshake. Resolves to the ids that the two sides have seen of one another, or to the codes of their errors. */
async function shake(
  server: Side,
  client: Side,
  servername: string,
): Promise<{ seen: string[]; protocol: string | null }> {
  const seen: string[] = [];
  const ids = (names: string | undefined): string => /URI:([^,]+)/.exec(names ?? '')?.[1] ?? 'nobody';
  const tls = ({ ca, certificate, key }: Side) => ({ ca, cert: certificate, key, minVersion: 'TLSv1.3' as const });
  const listening = createServer({ ...tls(server), requestCert: true, rejectUnauthorized: true }, (socket) => {
    seen.push(ids(socket.getPeerCertificate().subjectaltname));
    socket.end('.');
  });
  listening.on('tlsClientError', (error: NodeJS.ErrnoException) => seen.push(`server: ${error.code ?? ''}`));
  await once(listening.listen(0, '127.0.0.1'), 'listening');
  const { port } = listening.address() as AddressInfo;
  const socket = connect({ ...tls(client), host: '127.0.0.1', port, servername });
  let protocol: string | null = null;
  socket.on('secureConnect', () => {
    protocol = socket.getProtocol();
    seen.push(ids(socket.getPeerCertificate().subjectaltname));
  });
  socket.on('error', (error: NodeJS.ErrnoException) => seen.push(`client: ${error.code ?? ''}`)).resume();
  await new Promise((done) => socket.once('close', done));
  await new Promise((done) => listening.close(done));
  return { seen: seen.sort(), protocol };
}

describe('in a handshake', () => {
  test('a member and an operator know one another, and members do', async () => {
    const authority = await makeAuthority({ cluster: 'shop' });
    const ca = authority.certificate;
    const side = async (name: string, hosts: string[] = []): Promise<Side> => ({
      ca,
      ...(await issue(authority, { cluster: 'shop', name, hosts })),
    });
    const acceptor = await side('acceptor/3', ['a3.example.com', '127.0.0.1']);
    expect(await shake(acceptor, await side('operator/ann'), 'a3.example.com')).toEqual({
      seen: ['spiffe://shop/acceptor/3', 'spiffe://shop/operator/ann'],
      protocol: 'TLSv1.3',
    });
    const { seen } = await shake(acceptor, await side('proposer/1', ['p1']), 'a3.example.com');
    expect(seen).toEqual(['spiffe://shop/acceptor/3', 'spiffe://shop/proposer/1']);
    // The controls: another host, and a person's certificate at a server.
    expect((await shake(acceptor, await side('operator/ann'), 'a4.example.com')).seen).toContain(
      'client: ERR_TLS_CERT_ALTNAME_INVALID',
    );
    expect((await shake(await side('client/shop'), acceptor, 'a3.example.com')).seen).toContain(
      'client: INVALID_PURPOSE',
    );
  });

  test('a certificate by another authority of the same cluster id is refused, by both sides', async () => {
    const [ours, theirs] = [await makeAuthority({ cluster: 'shop' }), await makeAuthority({ cluster: 'shop' })];
    const of = (by: Pair, name: string, hosts: string[]): Promise<Pair> => issue(by, { cluster: 'shop', name, hosts });
    const acceptor = await of(ours, 'acceptor/1', ['a1']);
    const stranger = await of(theirs, 'client/app', []);
    const asServer = await shake({ ...acceptor, ca: ours.certificate }, { ...stranger, ca: ours.certificate }, 'a1');
    expect(asServer.seen.some((text) => text.startsWith('server: '))).toBe(true);
    expect(asServer.seen).not.toContain('spiffe://shop/client/app');
    const asClient = await shake(
      { ...acceptor, ca: theirs.certificate },
      { ...stranger, ca: theirs.certificate },
      'a1',
    );
    expect(asClient.seen.some((text) => text.startsWith('client: '))).toBe(true);
    expect(asClient.seen).not.toContain('spiffe://shop/acceptor/1');
  });
});

describe('the time of a certificate', () => {
  const from = new Date('2026-01-01T00:00:00Z');

  test('is a year from five minutes before, and never more than that of its authority', async () => {
    const authority = await makeAuthority({ cluster: 'shop', from, days: 400 });
    const validity = async (days: number, at: Date): Promise<string[]> => {
      const name = 'client/app';
      const { certificate } = await issue(authority, {
        cluster: 'shop',
        name,
        from: at,
        ...(days > 0 ? { days } : {}),
      });
      const { validFrom, validTo } = new X509Certificate(certificate);
      return [validFrom, validTo].map((text) => new Date(text).toISOString());
    };
    const later = new Date(from.getTime() + 100 * DAY_MS);
    expect(await validity(0, from)).toEqual(['2025-12-31T23:55:00.000Z', '2027-01-01T00:00:00.000Z']);
    expect(await validity(0, later)).toEqual(['2026-04-10T23:55:00.000Z', '2027-02-05T00:00:00.000Z']);
    await expect(validity(301, later)).rejects.toThrow(/301 days would outlive its authority, .* until 2027-02-05/);
    await expect(validity(0, new Date('2028-01-01'))).rejects.toThrow(/the authority expired on 2027-02-05/);
  });

  test('may end after 2049, where certificates write it differently', async () => {
    const { certificate } = await makeAuthority({ cluster: 'shop', from, days: 10_000 });
    expect(new Date(new X509Certificate(certificate).validTo).toISOString()).toBe('2053-05-19T00:00:00.000Z');
  });
});

describe('synodctl cert init', () => {
  test('makes an authority, and a pair for each member, an operator and a client', async () => {
    await init('--learners', '7=[2001:db8::7]:7301');
    const names = ['acceptor-1', 'acceptor-2', 'acceptor-3', 'client', 'learner-7', 'operator'];
    const files = names.flatMap((name) => ['ca.crt', 'tls.crt', 'tls.key'].map((file) => `${name}/${file}`));
    expect(Object.keys(contents()).sort()).toEqual([...files, 'ca.crt', 'ca.key'].sort());
    const modes = ['', 'ca.key', 'learner-7/tls.key'].map((file) => statSync(join(dir, file)).mode & 0o777);
    expect(modes).toEqual([0o700, 0o600, 0o600]);
    const { code, out } = await cert('show', join(dir, 'learner-7/tls.crt'));
    expect(code).toBe(0);
    expect(out.slice(1, 3)).toEqual(['  id         spiffe://shop/learner/7', '  hosts      2001:db8::7']);
  });

  test('never writes over a file, and says what to do', async () => {
    await init();
    const before = contents();
    const again = await cert('init', '--cluster', 'shop', '--dir', dir);
    expect(again.code).toBe(1);
    expect(again.err.join()).toMatch(/ca\.crt is there already.*cert issue.*another --dir.*outcome none/);
    for (const file of Object.keys(before).filter((name) => name !== 'client/tls.key')) rmSync(join(dir, file));
    expect((await cert('init', '--cluster', 'shop', '--dir', dir)).err.join()).toContain('client/tls.key');
    expect(contents()).toEqual({ 'client/tls.key': before['client/tls.key'] });
  });

  test.each([
    [['--cluster', 'a b'], 2, 'not "a b"'],
    [['--cluster', 'a..b'], 2, 'single dots'],
    [['--cluster', 'a', '--acceptors', '0=a:7101'], 2, '--acceptors must be a list such as'],
    [['--cluster', 'a', '--proposers', '70000=a:7101'], 2, '--proposers must be a list such as'],
    [['--cluster', 'a', '--learners', 'dns:learner:7301'], 2, 'cert issue learner'],
    [['--cluster', 'a', '--days', '0'], 2, '--days must be a whole number from 1'],
    [[], 2, '--cluster ID is needed'],
  ])('refuses %j, and makes nothing', async (args, code, text) => {
    const result = await cert('init', '--dir', dir, ...args);
    expect([result.code, result.out]).toEqual([code, []]);
    expect(result.err.join()).toContain(text);
    expect(existsSync(dir)).toBe(false);
  });

  test('explains a directory that cannot be made', async () => {
    writeFileSync(join(folder, 'file'), '');
    const { code, err } = await cert('init', '--cluster', 'a', '--dir', join(folder, 'file', 'certs'));
    expect([code, err.join()]).toEqual([1, expect.stringMatching(/cannot be written: .*outcome none/)]);
  });
});

describe('synodctl cert issue', () => {
  test('renews a pair with its hosts and the permissions of its files, and leaves nothing else', async () => {
    await init();
    chmodSync(join(dir, 'acceptor-2/tls.key'), 0o640);
    const before = contents();
    expect(await cert('issue', 'acceptor/2', 'operator/ann', '--dir', dir)).toMatchObject({ code: 0, err: [] });
    const after = contents();
    const changed = Object.keys(after).filter((file) => after[file] !== before[file]);
    expect(changed.sort()).toEqual([
      'acceptor-2/tls.crt',
      'acceptor-2/tls.key',
      'operator-ann/ca.crt',
      'operator-ann/tls.crt',
      'operator-ann/tls.key',
    ]);
    expect(statSync(join(dir, 'acceptor-2/tls.key')).mode & 0o777).toBe(0o640);
    const { out } = await cert('show', '--json', join(dir, 'acceptor-2/tls.crt'));
    expect(JSON.parse(out.join())).toMatchObject({
      id: 'spiffe://shop/acceptor/2',
      hosts: ['a2.example.com'],
      daysLeft: 364,
      key: { fits: true },
      warnings: [],
    });
  });

  test.each([
    [['acceptor/0'], 'not for "acceptor/0"'],
    [['learner/70000'], 'not for "learner/70000"'],
    [['admin/ann'], 'not for "admin/ann"'],
    [['client/..'], 'not for "client/.."'],
    [['acceptor/4'], '--hosts HOST,… is needed for acceptor/4'],
    [['acceptor/4', '--hosts', 'a4:7101'], 'certificates have no ports'],
    [['acceptor/4', '--hosts', '10.0.0.300'], 'not "10.0.0.300"'],
    [['client/ann', '--hosts', 'a'], '--hosts is only for members'],
    [['client/ann', '--days', '3650'], 'from 1 to 3649'],
  ])('refuses %j, and changes nothing', async (args, text) => {
    await init();
    const before = contents();
    const { code, out, err } = await cert('issue', 'operator/admin', '--dir', dir, ...args);
    expect([code, out]).toEqual([2, []]);
    expect(err.join()).toContain(text);
    expect(contents()).toEqual(before);
  });

  test('needs the authority, its own key, and files that are not those of something else', async () => {
    const issueAnn = async (): Promise<string> => (await cert('issue', 'client/ann', '--dir', dir)).err.join();
    expect(await issueAnn()).toMatch(/there is no .*ca\.crt: give the directory of the authority/);
    await init();
    cpSync(join(dir, 'acceptor-1'), join(dir, 'client-ann'), { recursive: true });
    expect(await issueAnn()).toMatch(/client-ann is for acceptor\/1: move it away/);
    rmSync(join(dir, 'client-ann'), { recursive: true });
    writeFileSync(join(dir, 'ca.key'), read('acceptor-1/tls.key'));
    expect(await issueAnn()).toContain('its key does not belong to its certificate');
  });
});

describe('synodctl cert show', () => {
  /** A certificate that ends so many days from now, and was made a year before. */
  async function ending(days: number, file: string): Promise<string> {
    const from = new Date(Date.now() + (days - 365) * DAY_MS);
    const authority = await makeAuthority({ cluster: 'shop', from });
    const { certificate, key } = await issue(authority, { cluster: 'shop', name: 'client/app', from });
    writeFileSync(join(folder, `${file}.crt`), certificate);
    writeFileSync(join(folder, `${file}.key`), key);
    return join(folder, `${file}.crt`);
  }

  test('warns of what has expired, soon will, or is not valid yet, with exit code 1', async () => {
    expect(await cert('show', await ending(15, 'good'))).toMatchObject({ code: 0, err: [] });
    const { code, err } = await cert(
      'show',
      await ending(-1, 'old'),
      await ending(13.5, 'soon'),
      await ending(400, 'new'),
    );
    expect([code, err.length]).toEqual([1, 3]);
    expect(err[0]).toMatch(/old\.crt: it expired on \d{4}-\d\d-\d\d$/);
    expect(err[1]).toMatch(/soon\.crt: it expires on .*, in less than 14 days$/);
    expect(err[2]).toMatch(/new\.crt: it is not valid before /);
  });

  test('prints the SHA-256 fingerprint, also in JSON', async () => {
    const file = await ending(100, 'app');
    const hash = createHash('sha256')
      .update(new X509Certificate(readFileSync(file)).raw)
      .digest('hex');
    const fingerprint = hash.toUpperCase().replaceAll(/..(?!$)/g, '$&:');
    expect((await cert('show', file)).out).toContain(`  SHA-256    ${fingerprint}`);
    expect(JSON.parse((await cert('show', file, '--json')).out.join(''))).toMatchObject({ fingerprint });
  });

  test('warns of a key or an authority beside it that does not fit', async () => {
    await init();
    writeFileSync(join(dir, 'acceptor-1/tls.key'), read('acceptor-2/tls.key'));
    writeFileSync(join(dir, 'client/tls.crt'), readFileSync(await ending(100, 'other')));
    const { code, err } = await cert('show', join(dir, 'acceptor-1/tls.crt'), join(dir, 'client/tls.crt'));
    expect(code).toBe(1);
    expect(err[0]).toMatch(/acceptor-1\/tls\.key is the key of another certificate$/);
    expect(err.at(-1)).toMatch(/client\/tls\.crt: it is not signed by .*ca\.crt$/);
    expect((await cert('show', join(dir, 'ca.key'))).err.join()).toContain('has no certificate in PEM form');
  });
});

test('hosts are names and addresses in one form', () => {
  expect(normalizeHosts(['[::1]', 'A.Example.com.', 'a.example.com', '*.pods.local', '0:0::1'])).toEqual([
    '::1',
    'a.example.com',
    '*.pods.local',
  ]);
  expect(Buffer.from(ipBytes('2001:db8::7:1')).toString('hex')).toBe('20010db8000000000000000000070001');
  expect(Buffer.from(ipBytes('::ffff:1.2.3.4')).toString('hex')).toBe('00000000000000000000ffff01020304');
});

describe('cert revoke', () => {
  const warnings = async (file: string): Promise<string> => (await cert('show', join(dir, file))).err.join();

  test('of a name revokes its certificates, once, and no new one is issued for it', async () => {
    await init();
    for (const _ of [1, 2]) expect((await cert('revoke', 'acceptor/3', '--dir', dir)).code).toBe(0);
    expect(read('ca.crt')).toMatch(/END CERTIFICATE-----\nRevoked: spiffe:\/\/shop\/acceptor\/3\n$/);
    expect([await warnings('acceptor-3/tls.crt'), await warnings('acceptor-2/tls.crt')]).toEqual([
      expect.stringContaining('it is revoked'),
      '',
    ]);
    expect((await cert('issue', 'acceptor/3', '--dir', dir)).err.join()).toContain(
      'nobody would take a new certificate',
    );
  });

  test('of a file revokes that certificate, and not the next one of its owner', async () => {
    await init();
    await cert('revoke', '--file', join(dir, 'client/tls.crt'), '--dir', dir);
    expect(await warnings('client/tls.crt')).toContain('it is revoked');
    await cert('issue', 'client/app', '--dir', dir);
    expect(await warnings('client/tls.crt')).toBe('');
  });

  test('changes nothing without a name, with a malformed one, for a whole role, or for the authority', async () => {
    await init();
    const before = contents();
    for (const args of [[], ['acceptor'], ['acceptor/3', 'acceptor-2'], ['--file', join(dir, 'ca.crt')]])
      expect((await cert('revoke', ...args, '--dir', dir)).code).not.toBe(0);
    expect(contents()).toEqual(before);
  });
});
