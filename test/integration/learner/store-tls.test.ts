/**
 * Goal: a store's port works with the certificates and addresses that users of etcd have. Method: a cluster in one
 * process, and certificates that openssl makes.
 */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import { credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { service as HEALTH } from 'grpc-health-check';
import { serialsInCrl } from '#shared/rpc/tls/crl.ts';
import { grpcClient } from '../../support/grpc-client.ts';
import { getPage } from '../../support/page.ts';
import { freePorts } from '../../support/ports.ts';
import { InProcessCluster } from '../../support/proposer.ts';
import { until } from '../../support/until.ts';
import { NO_UTF8, ORDINARY, OTHER_ENCODINGS } from '../../support/saved.ts';

const folder = mkdtempSync(join(tmpdir(), 'synod-store-tls-'));
const at = (...names: string[]): string => join(folder, ...names);
const read = (name: string): Buffer => readFileSync(at(name));
const openssl = (command: string): unknown =>
  execFileSync('openssl', command.split(' '), { cwd: folder, stdio: 'pipe' });

const KEYS = {
  /** With its parameters before it. */
  sec1: (file: string) => `ecparam -name prime256v1 -genkey -out ${file}`,
  pkcs1: (file: string) => `genrsa -traditional -out ${file} 2048`,
  pkcs8: (file: string) => `genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384 -out ${file}`,
};
const AUTHORITY = ['basicConstraints=critical,CA:TRUE'];
const SERVER = ['extendedKeyUsage=serverAuth', 'subjectAltName=IP:127.0.0.1,IP:127.0.0.2,DNS:localhost'];
const CLIENT = ['extendedKeyUsage=clientAuth'];

/** NAME.crt has the intermediates behind it. */
function issue(name: string, subject: string, by: string | undefined, extensions: string[], key = KEYS.sec1): void {
  openssl(key(`${name}.key`));
  const signer = by === undefined ? '' : ` -CA ${by}.crt -CAkey ${by}.key`;
  const more = extensions.map((each) => ` -addext ${each}`).join('');
  openssl(`req -config openssl.cnf -x509 -days 30 -key ${name}.key -subj ${subject} -out ${name}.crt${signer}${more}`);
  if (by === 'issuing') writeFileSync(at(`${name}.crt`), read('issuing.crt'), { flag: 'a' });
}

function revoke(...names: string[]): void {
  const ca = 'ca -config openssl.cnf -cert issuing.crt -keyfile issuing.key';
  for (const name of names) openssl(`${ca} -revoke ${name}.crt`);
  openssl(`${ca} -gencrl -crldays 1 -out crl.pem`);
  openssl('crl -in crl.pem -outform der -out crl.der');
}

/** As the kubelet renews a Secret: a new directory, and one link that is replaced. */
function mount(version: string, files: Record<string, string>): void {
  mkdirSync(at('secret', version), { recursive: true });
  for (const [name, from] of Object.entries(files)) cpSync(at(from), at('secret', version, name));
  symlinkSync(version, at('secret', '..data_tmp'));
  renameSync(at('secret', '..data_tmp'), at('secret', '..data'));
}

let cluster: InProcessCluster;
let ports: number[];

beforeAll(async () => {
  writeFileSync(
    at('openssl.cnf'),
    '[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\n[req]\ndistinguished_name=dn\n[dn]\n',
  );
  writeFileSync(at('index'), '');
  issue('top', '/CN=top', undefined, AUTHORITY);
  issue('other', '/CN=other', undefined, AUTHORITY);
  issue('unrelated', '/CN=unrelated', undefined, AUTHORITY);
  issue('issuing', '/CN=issuing', 'top', AUTHORITY);
  issue('rsa', '/CN=store', 'issuing', SERVER, KEYS.pkcs1);
  issue('sec1', '/CN=store', 'issuing', SERVER);
  issue('pkcs8', '/CN=store', 'issuing', SERVER, KEYS.pkcs8);
  for (const name of ['root', 'ann', 'gone']) issue(name, `/O=system:masters/CN=${name}`, 'issuing', CLIENT);
  issue('sibling', '/CN=root', 'top', CLIENT);
  issue('foreign', '/CN=root', 'other', CLIENT);
  issue('spiffe', '/CN=ann', 'issuing', [...CLIENT, 'subjectAltName=URI:spiffe://test/operator/root']);
  revoke();
  ports = await freePorts(3);
  cluster = await InProcessCluster.startAll();
}, 120_000);

afterAll(async () => {
  await cluster.end();
  rmSync(folder, { recursive: true, force: true });
});

async function serve(settings: Record<string, string>): Promise<void> {
  await cluster.stopLearner();
  await cluster.startLearner({ 'etcd.listen': `127.0.0.1:${ports[0]}`, ...settings });
  await until(() => cluster.learner.stores.url !== undefined);
}

const own = (name: string): Record<string, string> => ({
  'etcd.cert': at(`${name}.crt`),
  'etcd.key': at(`${name}.key`),
});

function as(name?: string, more: ConnectionOptions = {}): ConnectionOptions {
  const shown = name === undefined ? {} : { cert: read(`${name}.crt`), key: read(`${name}.key`) };
  return { host: '127.0.0.1', port: ports[0], ca: read('top.crt'), ...shown, ...more };
}

/** By HTTP/1.1 without ALPN. With a body, it is a POST. */
async function ask(who: ConnectionOptions, path: string, body?: object): Promise<string> {
  const method = body === undefined ? 'GET' : 'POST';
  const sent = request({ ...(who as object), path, method, agent: false }).end(body && JSON.stringify(body));
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return `${response.statusCode} ${await text(response)}`;
}

const put = async (who: ConnectionOptions): Promise<number> =>
  Number.parseInt(await ask(who, '/v3/kv/put', { key: 'aw==' }));

async function shake(who: ConnectionOptions): Promise<TLSSocket> {
  const socket = connect(who);
  await once(socket, 'secureConnect');
  return socket.on('error', () => undefined).resume();
}

describe('with a certificate and authorities of its own', () => {
  beforeAll(async () => {
    // As from Vault: a bundle in which the root above the issuing authority is missing.
    writeFileSync(at('bundle.crt'), Buffer.concat([read('unrelated.crt'), read('issuing.crt')]));
    await serve({
      ...own('rsa'),
      'etcd.ca': at('bundle.crt'),
      'etcd.listen': `https://127.0.0.1:${ports[0]},https://127.0.0.2:${ports[0]}/,http://127.0.0.1:${ports[1]}`,
      'etcd.metrics.listen': `http://127.0.0.1:${ports[2]}`,
    });
  }, 60_000);

  test('all addresses are served, each with its scheme', async () => {
    expect(await put(as('ann'))).toBe(200);
    expect(await put(as('ann', { host: '127.0.0.2' }))).toBe(200);
    expect((await getPage(`http://127.0.0.1:${ports[1]}/health`)).status).toBe(200);
    expect(cluster.learner.stores.url).toBe(`https://127.0.0.1:${ports[0]}`);
  });

  test('the address for metrics has pages, and no calls', async () => {
    const url = `http://127.0.0.1:${ports[2]}`;
    for (const path of ['/livez', '/readyz', '/health?exclude=NOSPACE&serializable=true', '/metrics'])
      expect([path, (await getPage(url + path)).status]).toEqual([path, 200]);
    expect((await fetch(`${url}/v3/kv/range`, { method: 'POST', headers: { connection: 'close' } })).status).toBe(404);
  });

  test('only the authorities in the file are trusted, and only for clients', async () => {
    for (const name of [undefined, 'foreign', 'sibling', 'sec1'])
      expect([name, await put(as(name))]).toEqual([name, 403]);
    expect(await ask(as(), '/metrics')).toMatch(/^403 /);
    expect(await ask(as(), '/health')).toMatch(/^200 /);
  });

  test('TLS 1.2 is taken, without renegotiation or ciphers that lack forward secrecy', async () => {
    const old = (more?: ConnectionOptions): ConnectionOptions => as('ann', { maxVersion: 'TLSv1.2', ...more });
    expect(await put(old())).toBe(200);
    await expect(shake(old({ ciphers: 'AES128-GCM-SHA256' }))).rejects.toThrow();
    const socket = await shake(old());
    const failed = once(socket, 'error');
    socket.renegotiate({}, () => undefined);
    socket.write('GET');
    expect(await failed).toMatchObject([{ message: expect.stringContaining('no renegotiation') }]);
    socket.destroy();
  });

  test('HTTP/2 has the pages, and gRPC has its health', async () => {
    const session = connectHttp2(`https://127.0.0.1:${ports[0]}`, as('ann'));
    expect(await text(session.request({ ':path': '/version' }))).toContain('etcdserver');
    session.destroy();
    const client = grpcClient(`localhost:${ports[0]}`, {}, credentials.createSsl(read('top.crt')));
    const { path, requestSerialize, responseDeserialize } = HEALTH['Check']!;
    const answer = await new Promise((resolve) =>
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, { service: '' }, (error, value) =>
        resolve(error ?? value),
      ),
    );
    client.close();
    expect(answer).toEqual({ status: 'SERVING' });
  });

  test('the common name is the user, and a SPIFFE id makes no operator', async () => {
    const manage = (name: string, call: string, body: object): Promise<string> =>
      ask(as(name), `/v3/auth/${call}`, body);
    for (const name of ['root', 'ann']) await manage('root', 'user/add', { name, options: { no_password: true } });
    await manage('root', 'user/grant', { user: 'root', role: 'root' });
    expect(await manage('root', 'enable', {})).toMatch(/^200 /);
    expect(await put(as('root'))).toBe(200);
    expect(await put(as('ann'))).toBe(403);
    expect(await ask(as('spiffe'), '/v3/maintenance/snapshot', {})).toContain('permission denied');
    await serve({ ...own('sec1'), 'etcd.ca': at('top.crt'), 'etcd.clients': 'trusted' });
    expect(await ask(as('root'), '/v3/kv/put', { key: 'aw==' })).toContain('user name is empty');
    await serve({ ...own('sec1'), 'etcd.ca': at('top.crt') });
    expect(await manage('root', 'disable', {})).toMatch(/^200 /);
  });
});

test('with etcd.clients anybody, none needs a certificate; versions and ciphers can be chosen', async () => {
  await serve({
    ...own('pkcs8'),
    'etcd.clients': 'anybody',
    'etcd.ciphers': 'TLS_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA',
  });
  expect(await put(as())).toBe(200);
  const socket = await shake(as(undefined, { maxVersion: 'TLSv1.2' }));
  expect(socket.getCipher().standardName).toBe('TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256');
  socket.destroy();
  await serve({ ...own('pkcs8'), 'etcd.clients': 'anybody', 'etcd.tls.min': 'TLS1.3' });
  await expect(shake(as(undefined, { maxVersion: 'TLSv1.2' }))).rejects.toThrow('protocol version');
});

test('a renewed Secret brings another certificate, and revokes a client that is connected', async () => {
  mount('first', { 'tls.crt': 'rsa.crt', 'tls.key': 'rsa.key', crl: 'crl.pem' });
  for (const name of ['tls.crt', 'tls.key', 'crl']) symlinkSync(join('..data', name), at('secret', name));
  await serve({ ...own('secret/tls'), 'etcd.ca': at('top.crt'), 'etcd.crl': at('secret/crl') });
  expect(await put(as('gone'))).toBe(200);
  const [gone, staying] = [await shake(as('gone')), await shake(as('ann'))];
  revoke('gone');
  mount('second', { 'tls.crt': 'sec1.crt', 'tls.key': 'sec1.key', crl: 'crl.der' });
  await until(() => gone.destroyed);
  expect(await ask(as('gone'), '/metrics')).toMatch(/^403 .*revoked/);
  const later = await shake(as('ann'));
  expect(later.getPeerCertificate().serialNumber).toBe(new X509Certificate(read('sec1.crt')).serialNumber);
  expect(staying.destroyed).toBe(false);
  for (const socket of [staying, later]) socket.destroy();
  expect(serialsInCrl(read('crl.pem'))).toEqual(serialsInCrl(read('crl.der')));
});

test.each(ORDINARY)('a revocation list with %s revokes the same', (_, save) => {
  expect(serialsInCrl(save(`Our list\n${read('crl.pem').toString()}`))).toEqual(serialsInCrl(read('crl.der')));
});

test.each(OTHER_ENCODINGS)('a revocation list in %s is refused for that', (_, save) => {
  expect(() => serialsInCrl(save(read('crl.pem').toString()))).toThrow(NO_UTF8);
});

test('what is no whole revocation list is refused', () => {
  const wrong = [Buffer.alloc(0), read('crl.der').subarray(0, -9), read('crl.pem').subarray(0, -40), read('top.crt')];
  for (const file of [...wrong, new X509Certificate(read('top.crt')).raw]) expect(() => serialsInCrl(file)).toThrow();
});
