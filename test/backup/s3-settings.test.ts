/**
 * Goal: S3 is set up as for the AWS CLI, and a setting that cannot work is named. Method: a server on loopback records the requests, and
 * answers as the test says. nightly/s3.test.ts has a real server.
 */
import { hash, randomUUID } from 'node:crypto';
import dns from 'node:dns';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { openTarget } from '#shared/backup/target.ts';
import { PART_BYTES } from '#shared/backup/targets/s3.ts';
import { built, main, ROOT, runToEnd, scratch } from '../support/cluster.ts';
import { makeCertificate } from '../support/localhost-certificate.ts';
import { useOnly } from './aws-env.ts';

const folder = scratch();
const certificate = makeCertificate();
const servers = { http: createServer(serve), https: createTlsServer(certificate, serve) };
const hostOf = (server: Server): string => `localhost:${(server.address() as AddressInfo).port}`;
let uploads: { host: string; url: string; region: string; hasChecksum: boolean }[];
let refusal: { status: number; code: string } | undefined;
let env: Record<string, string>;

function serve(request: IncomingMessage, response: ServerResponse): void {
  void buffer(request).then((body) => {
    const { host = '', authorization = '', 'content-md5': md5 } = request.headers;
    const [url = ''] = request.url!.split('?');
    const region = authorization.split('/')[2]!;
    if (request.method === 'PUT') uploads.push({ host, url, region, hasChecksum: md5 === hash('md5', body, 'base64') });
    if (refusal === undefined) response.end('<Result><UploadId>1</UploadId></Result>');
    else response.writeHead(refusal.status).end(`<Error><Code>${refusal.code}</Code><Message>No.</Message></Error>`);
  });
}

function fileWith(text: string): string {
  const path = join(folder.path, randomUUID());
  writeFileSync(path, text);
  return path;
}

async function put(bytes = 1): Promise<void> {
  const target = await openTarget('s3://bucket/prod');
  await target.put('a.log', [Buffer.alloc(bytes)]).finally(() => target.close());
}

beforeAll(async () => {
  for (const server of Object.values(servers)) await once(server.listen(0, '127.0.0.1'), 'listening');
});
beforeEach(() => {
  [uploads, refusal] = [[], undefined];
  env = useOnly(`http://${hostOf(servers.http)}`);
  process.env['AWS_MAX_ATTEMPTS'] = '1';
  // Not every system resolves bucket.localhost, and no name may lead anywhere else.
  const { lookup } = dns;
  const toLoopback = (_name: string, ...rest: unknown[]): unknown => Reflect.apply(lookup, dns, ['127.0.0.1', ...rest]);
  jest.spyOn(dns, 'lookup').mockImplementation(toLoopback as typeof lookup);
});
afterEach(() => void jest.restoreAllMocks());
afterAll(() => {
  for (const server of Object.values(servers)) server.close();
  folder.remove();
});

test('a profile gives the endpoint, the region and the credentials, and variables win over it', async () => {
  const host = hostOf(servers.http);
  for (const name of ['ENDPOINT_URL_S3', 'REGION', 'ACCESS_KEY_ID', 'SECRET_ACCESS_KEY'])
    Reflect.deleteProperty(process.env, `AWS_${name}`);
  Object.assign(process.env, {
    AWS_PROFILE: 'own',
    AWS_CONFIG_FILE: fileWith(`[profile own]\nregion = garage\nendpoint_url = http://${host}`),
    AWS_SHARED_CREDENTIALS_FILE: fileWith('[own]\naws_access_key_id = a\naws_secret_access_key = b'),
  });
  for (const more of [{}, { AWS_REGION: '', AWS_DEFAULT_REGION: 'second' }, { AWS_REGION: 'first' }]) {
    Object.assign(process.env, more);
    await put();
  }
  expect(uploads).toMatchObject(
    ['garage', 'second', 'first'].map((region) => ({ region, host, url: '/bucket/prod/a.log' })),
  );
});

test.each([
  { AWS_S3_ADDRESSING_STYLE: 'virtual' },
  { AWS_CONFIG_FILE: fileWith('[default]\ns3 =\n  addressing_style = virtual') },
])('the bucket goes into the host name: %#', async (more) => {
  Object.assign(process.env, more);
  await put();
  expect(uploads).toMatchObject([{ host: `bucket.${hostOf(servers.http)}`, url: '/prod/a.log' }]);
});

test.each([
  { AWS_CA_BUNDLE: fileWith(certificate.cert) },
  { AWS_CONFIG_FILE: fileWith(`[default]\nca_bundle = ${fileWith(certificate.cert)}`) },
])('files and parts trust the CA bundle, and have the Content-MD5 that Object Lock needs: %#', async (more) => {
  process.env['AWS_ENDPOINT_URL_S3'] = `https://${hostOf(servers.https)}`;
  Object.assign(process.env, more);
  await put();
  await put(PART_BYTES + 1);
  expect(uploads.map(({ hasChecksum }) => hasChecksum)).toEqual([true, true, true]);
});

// This needs a process of its own: under Jest, the SDK wraps the errors of Node's modules, and drops their codes.
test('a server with a private CA is refused with the setting that it needs', async () => {
  await built();
  const own = { ...env, AWS_ENDPOINT_URL_S3: `https://${hostOf(servers.https)}` };
  expect(await runToEnd([main('cli'), 'backup', 'list', 's3://bucket'], { env: own })).toMatchObject({
    code: 1,
    err: expect.stringContaining('Set AWS_CA_BUNDLE'),
  });
});

test('a proxy is used, except for the hosts in NO_PROXY', async () => {
  const proxy = `http://${hostOf(servers.http)}`;
  process.env['HTTP_PROXY'] = proxy;
  await put();
  process.env['NO_PROXY'] = 'localhost';
  await put();
  expect(uploads.map(({ url }) => url)).toEqual([`${proxy}/bucket/prod/a.log`, '/bucket/prod/a.log']);
});

test.each([
  [403, 'SecondLevelDomainForbidden', 'FAILED_PRECONDITION', /\)\. Set AWS_S3_ADDRESSING_STYLE=virtual$/],
  [400, 'PathStyleRequestNotAllowed', 'FAILED_PRECONDITION', /\)\. Set AWS_S3_ADDRESSING_STYLE=virtual$/],
  [403, 'InvalidAccessKeyId', 'FAILED_PRECONDITION', /Check AWS_ACCESS_KEY_ID/],
  [403, 'AccessDenied', 'FAILED_PRECONDITION', /need the rights/],
  [403, 'QuotaExceeded', 'FAILED_PRECONDITION', /No \(QuotaExceeded\)$/],
  [503, 'SlowDown', 'UNAVAILABLE', /No \(SlowDown\)$/],
])('the answer %i %s is %s, with advice only where the cause is known', async (status, answer, code, text) => {
  refusal = { status, code: answer };
  await expect(put()).rejects.toMatchObject({ code, message: expect.stringMatching(text) });
});

test('https:// for a port without TLS needs a person, and missing credentials are named and may still come', async () => {
  const wrong = (text: string): object => ({ code: 'FAILED_PRECONDITION', message: expect.stringContaining(text) });
  process.env['AWS_ENDPOINT_URL_S3'] = `https://${hostOf(servers.http)}`;
  await expect(put()).rejects.toMatchObject(wrong('Check AWS_ENDPOINT_URL'));
  Reflect.deleteProperty(process.env, 'AWS_ACCESS_KEY_ID');
  await expect(put()).rejects.toMatchObject({ ...wrong('Check AWS_ACCESS_KEY_ID'), code: 'UNAVAILABLE' });
});

test.each([
  ['must be a URL', { AWS_ENDPOINT_URL_S3: 'localhost:9000' }],
  ['not a valid hostname component', { AWS_REGION: 'eu west' }],
  ['must be auto, path or virtual', { AWS_S3_ADDRESSING_STYLE: 'dns' }],
  ['ENOENT', { AWS_CA_BUNDLE: join(folder.path, 'none') }],
  ['certificates in PEM', { AWS_CA_BUNDLE: fileWith(certificate.key) }],
  ['the profile "typo"', { AWS_PROFILE: 'typo' }],
  ['[services typo]', { AWS_CONFIG_FILE: fileWith('[default]\nservices = typo') }],
])('a setting is refused before any request: %s', async (text, more) => {
  Object.assign(process.env, more);
  await expect(openTarget('s3://bucket')).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(text),
  });
});

test('synod backup ends at its start for such a setting, without a cluster', async () => {
  await built();
  const args = ['backup', '--to', 's3://bucket', '--endpoints', `learner=${hostOf(servers.http)}`];
  const ended = await runToEnd([join(ROOT, 'bin/synod.mjs'), ...args], { env: { ...env, AWS_PROFILE: 'typo' } });
  expect(ended).toMatchObject({ code: 78, err: expect.stringContaining('the settings for S3 are wrong: AWS_PROFILE') });
});
