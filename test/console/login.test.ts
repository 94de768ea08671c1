/** Goal: users sign in with a token or a certificate, and get what is theirs. Method: a real browser, and real TLS, before consoles without a cluster. */
import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { connect } from 'node:net';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Browser } from 'playwright-core';
import { certify, filesFor, tlsVariables } from '../../services/local/certificates.ts';
import type { ConsoleOptions, RunningConsole } from '../../services/console/server/console.ts';
import { scratch } from '../support/cluster.ts';
import { barriersOf, HANGS_MS, launchBrowser, openTab, testConsole } from './browser.ts';
import { send } from '../support/console-http.ts';

const TOKEN = 'a-token-of-the-test';
const env = { SYNOD_ENDPOINTS: 'proposer=127.0.0.1:1' };
const SIGNED_OUT = { isSignedIn: false };
const LEARNER = { role: 'learner', id: 1 } as const;
const { path: folder, remove } = scratch();
const [ours, theirs] = [join(folder, 'ours'), join(folder, 'theirs')];
const running: RunningConsole[] = [];
let browser: Browser;

beforeAll(async () => {
  browser = await launchBrowser();
  await certify(ours, 'prod', [LEARNER]);
  await certify(theirs, 'prod', []);
});
afterEach(async () => {
  for (const context of browser.contexts()) await context.close();
  for (const each of running.splice(0)) await each.close();
});
afterAll(async () => {
  await browser.close();
  remove();
});

async function start(options: Partial<ConsoleOptions> = {}): Promise<RunningConsole> {
  const served = await testConsole(env, { token: undefined, ...options });
  running.push(served);
  return served;
}

test('the printed address signs in, loses its token, and a reload stays signed in', async () => {
  const { url, signInUrl } = await start();
  const { page, troubles } = await openTab(browser, `${signInUrl}#/members`, SIGNED_OUT);
  await page.getByRole('link', { name: 'Try to break it' }).waitFor();
  expect(page.url()).toBe(`${url}#/members`);
  await page.reload();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await page.getByRole('button', { name: 'Sign in' }).waitFor();
  expect(await page.getByRole('link', { name: 'Try to break it' }).count()).toBe(0);
  expect(troubles).toEqual([]);
});

test('a sign-out in one tab signs the others out', async () => {
  const { url, signInUrl } = await start();
  const context = await browser.newContext({ locale: 'en' });
  context.setDefaultTimeout(HANGS_MS);
  const [first, second] = [await context.newPage(), await context.newPage()];
  await first.goto(signInUrl);
  await first.getByRole('button', { name: 'Sign out' }).waitFor();
  await second.goto(url);
  await second.getByRole('button', { name: 'Sign out' }).click();
  await first.getByRole('button', { name: 'Sign in' }).waitFor();
});

test('a link with a wrong token, however long, signs nobody out', async () => {
  const { url, signInUrl } = await start();
  const { page } = await openTab(browser, signInUrl, SIGNED_OUT);
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
  for (const wrong of [TOKEN, 'x'.repeat(20_000)]) {
    await page.goto('about:blank');
    await page.goto(`${url}#token=${wrong}`);
    await page.getByRole('link', { name: 'Try to break it' }).waitFor();
  }
});

test('the bare address shows only the form, also with the token of an earlier start, and takes a pasted address', async () => {
  const { url, signInUrl } = await start();
  const { page, troubles } = await openTab(browser, `${url}#token=${TOKEN}`, SIGNED_OUT);
  await page.getByRole('heading', { name: 'Sign in to Synod' }).waitFor();
  expect(await page.getByRole('navigation').count()).toBe(0);
  expect(await barriersOf(page)).toEqual([]);
  await page.getByLabel('Token').fill(signInUrl);
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'Try to break it' }).waitFor();
  expect(troubles).toEqual([]);
});

test('below a path of a proxy, the page shows only a form until the token is right, and then the view of its link', async () => {
  const { url } = await start({ token: TOKEN });
  const proxy = createServer((asked, answer) => {
    const { method, headers, url: path = '' } = asked;
    if (!path.startsWith('/synod/')) return void answer.writeHead(404).end();
    const passed = request(url + path.slice('/synod/'.length), { method, headers }, (got) => {
      got.pipe(answer.writeHead(got.statusCode ?? 502, got.headers));
    });
    asked.pipe(passed.on('error', () => answer.destroy()));
  }).unref();
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const link = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/synod/#/members`;
  const { page, troubles } = await openTab(browser, link, {
    viewport: { width: 360, height: 700 },
    colorScheme: 'dark',
    ...SIGNED_OUT,
  });
  await page.getByLabel('Token').fill('a-wrong-token');
  await page.keyboard.press('Enter');
  await page.getByText('This is not the token of this console.').waitFor();
  expect(await page.getByRole('navigation').count()).toBe(0);
  expect(await barriersOf(page)).toEqual([]);
  await page.getByLabel('Token').fill(TOKEN);
  await page.keyboard.press('Enter');
  expect(await page.getByRole('link', { name: 'Members', exact: true }).getAttribute('aria-current')).toBe('page');
  expect(troubles).toEqual([]);
  proxy.close().closeAllConnections();
});

test('over TLS, a link leads through the form to its view, and the certificate of an operator needs no form', async () => {
  const { ca, cert, key } = filesFor(ours, LEARNER);
  const { url } = await start({ token: TOKEN, https: { cert, key, users: { ca, cluster: 'prod' } } });
  const link = `${url}#/play?tour=basic`;
  // The browser does not know the authority of this test.
  const options = { ...SIGNED_OUT, ignoreHTTPSErrors: true };
  const byToken = await openTab(browser, link, options);
  await byToken.page.getByLabel('Token').fill(TOKEN);
  await byToken.page.keyboard.press('Enter');
  const user = filesFor(ours, 'operator/admin');
  const clientCertificates = [{ origin: new URL(url).origin, certPath: user.cert, keyPath: user.key }];
  const byCertificate = await openTab(browser, link, { ...options, clientCertificates });
  for (const { page, troubles } of [byToken, byCertificate]) {
    await page.getByRole('heading', { name: 'Tour: A duel' }).waitFor();
    expect([await page.evaluate('location.protocol'), troubles]).toEqual(['https:', []]);
  }
});

test('a console that has files for TLS shows nothing without a login', async () => {
  const { url, signInUrl } = await start({ env: { ...env, ...tlsVariables(filesFor(ours, 'operator/admin')) } });
  expect([(await send(url, 'api/session')).status, (await send(signInUrl, 'api/session')).status]).toEqual([401, 200]);
});

test.each(['operator/admin', 'reader/prometheus'] as const)(
  'a console that calls as %s admits operators, and readers only if it is one',
  async (own) => {
    const { ca, cert, key } = filesFor(ours, LEARNER);
    const https = { cert, key, users: { ca, cluster: 'prod' } };
    const { url, signInUrl } = await start({
      env: { ...env, ...tlsVariables(filesFor(ours, own)) },
      https,
      rights: ['write'],
    });
    const rightsOf = async (files?: { cert: string; key: string }): Promise<unknown> => {
      const shown = files === undefined ? {} : { cert: readFileSync(files.cert), key: readFileSync(files.key) };
      const { status, body } = await send(url, 'api/session', { ca: readFileSync(ca), ...shown });
      return status === 200 ? (JSON.parse(body) as { rights: unknown }).rights : status;
    };
    expect(signInUrl).toBe(url);
    expect(await rightsOf(filesFor(ours, 'operator/admin'))).toEqual(['write']);
    expect(await rightsOf(filesFor(ours, 'reader/prometheus'))).toEqual(own === 'operator/admin' ? 401 : []);
    for (const files of [
      undefined,
      filesFor(ours, 'client/app'),
      filesFor(ours, LEARNER),
      filesFor(theirs, 'operator/admin'),
    ])
      expect(await rightsOf(files)).toBe(401);
    expect((await send(url, 'readyz', { ca: readFileSync(ca) })).status).toBe(200);
  },
);

test('a change of the authority of users also closes connections that have not begun TLS', async () => {
  const { ca, cert, key } = filesFor(ours, LEARNER);
  const usersCa = `${ca}.users`;
  copyFileSync(ca, usersCa);
  const { url } = await start({ https: { cert, key, users: { ca: usersCa, cluster: 'prod' } } });
  const { port, hostname: host } = new URL(url);
  const user = filesFor(ours, 'operator/admin');
  const shown = { cert: readFileSync(user.cert), key: readFileSync(user.key), rejectUnauthorized: false };
  const dial = () => connect(Number(port), host).on('error', () => undefined);
  const [first, reserve] = [connectTls({ ...shown, socket: dial() }), dial()];
  await once(first.resume(), 'secureConnect');
  copyFileSync(filesFor(theirs, 'operator/admin').ca, usersCa);
  await new Promise((resolve) => first.on('error', () => undefined).once('close', resolve));
  const late = connectTls({ ...shown, socket: reserve });
  const hasHandshake = await new Promise((resolve) => {
    late.once('secureConnect', () => resolve(true)).on('error', () => resolve(false));
    for (const socket of [late, reserve]) socket.once('close', () => resolve(false));
    if (reserve.destroyed) resolve(false);
  });
  late.destroy();
  expect(hasHandshake).toBe(false);
});

test('a user whose certificate is revoked gets no connection', async () => {
  const { ca, cert, key } = filesFor(ours, LEARNER);
  const usersCa = `${ca}.revoked`;
  writeFileSync(usersCa, `${readFileSync(ca, 'utf8')}Revoked: spiffe://prod/operator/admin\n`);
  const { url } = await start({ https: { cert, key, users: { ca: usersCa, cluster: 'prod' } } });
  const ask = (who: 'operator/admin' | 'reader/prometheus') => {
    const user = filesFor(ours, who);
    return send(url, 'readyz', { ca: readFileSync(ca), cert: readFileSync(user.cert), key: readFileSync(user.key) });
  };
  expect((await ask('reader/prometheus')).status).toBe(200);
  await expect(ask('operator/admin')).rejects.toMatchObject({ code: expect.stringMatching(/^ECONNRESET$|^EPIPE$/) });
});
