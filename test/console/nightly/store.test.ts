/**
 * Goal: the view "store" shows what a store holds, at any size, and changes only what the user saw. Method: a real browser before a real
 * cluster. SYNOD_CONSOLE_KEYS sets the number of keys, and has the times of a page and a search printed.
 */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import type { Browser, BrowserContextOptions, Locator, Page, Route } from 'playwright-core';
import type { RunningConsole } from '../../../services/console/server/console.ts';
import { SEARCH_KEYS, listKeys, seekOf } from '../../../services/console/server/store/tree.ts';
import type { Seek } from '../../../services/console/server/store/tree.ts';
import { startTestCluster } from '../../../services/local/embedded/testing.ts';
import type { TestCluster } from '../../../services/local/embedded/testing.ts';
import { ReplicatedLogs } from '../../../services/learner/replicated-log.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { createStore } from '#shared/client/store/store.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { Barrier } from '../../../services/learner/barrier.ts';
import { AuthService, AuthUserAddRequest, KVService, LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { scratch } from '../../support/cluster.ts';
import { barriersOf, englishIn, HANGS_MS, launchBrowser, openTab, patiently, testConsole } from '../browser.ts';
import type { Tab } from '../browser.ts';
import { POD } from '../../support/pod.ts';

const WANTED = process.env['SYNOD_CONSOLE_KEYS'];
const KEYS = Number(WANTED ?? 20_000);
/** With so many keys, each folder has more than a page. */
const [FOLDERS, FEW] = [60, 3_600];
const [TRANSACTION_KEYS, WRITERS] = [128, 8];
const WIDE: BrowserContextOptions = { viewport: { width: 2_560, height: 1_200 } };
const SMALL: BrowserContextOptions = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' };

const data = scratch();
let cluster: TestCluster;
let synod: SynodClient;
let raw: StoreClient;
let browser: Browser;
let served: RunningConsole;
const tabs: Tab[] = [];

/**
 * A learner gives a call of the store up after 7 s, whatever the caller allows, and a write whose outcome is unknown cannot simply be
 * repeated. So the learner of this file waits as long as the test does.
 */
function liftLimitsOfLearner(): void {
  const of = Reflect.get(ReplicatedLogs.prototype, 'of');
  jest.spyOn(ReplicatedLogs.prototype, 'of').mockImplementation(function (this: ReplicatedLogs, name) {
    const log = of.call(this, name);
    return { ...log, execute: (command, _, onApplied) => log.execute(command, { timeoutMs: HANGS_MS }, onApplied) };
  });
  const linearizable = Reflect.get(Barrier.prototype, 'linearizable');
  jest.spyOn(Barrier.prototype, 'linearizable').mockImplementation(function (this: Barrier, log, to) {
    return linearizable.call(this, log, to, HANGS_MS);
  });
}

beforeAll(async () => {
  liftLimitsOfLearner();
  // Times are taken on disk, as in production: rows in memory are counted in no time, and each new one takes longer to insert.
  const folder = WANTED === undefined ? undefined : data.path;
  const start = (): Promise<TestCluster> =>
    startTestCluster({ clock: 'virtual', data: folder, proposers: 1, learners: 1 });
  cluster = await patiently(start);
  browser = await launchBrowser();
  synod = cluster.connect({ timeoutMs: HANGS_MS });
  raw = new StoreClient({ addresses: cluster.stores, tls: undefined, user: undefined, timeoutMs: HANGS_MS });
  served = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints });
});

afterEach(async () => {
  const open = tabs.splice(0);
  await Promise.all(open.map(({ page }) => page.close()));
  expect(open.flatMap(({ troubles }) => troubles)).toEqual([]);
});

afterAll(async () => {
  raw.close();
  await browser.close();
  await served.close();
  await cluster.close();
  data.remove();
});

async function open(query: string, options: BrowserContextOptions = {}, url = served.url): Promise<Page> {
  const tab = await openTab(browser, `${url}#/store?${query}`, options);
  tabs.push(tab);
  return tab.page;
}

/** The same address in a small, dark window. Both have no barriers once they show the words. */
async function expectReproduced(page: Page, words: string): Promise<void> {
  const other = await open(page.url().split('?')[1] ?? '', SMALL);
  for (const each of [page, other]) {
    await each.getByText(words).first().waitFor();
    expect(await barriersOf(each)).toEqual([]);
  }
  await other.close();
}

const rowsOf = (page: Page): Locator => page.getByRole('list', { name: 'Keys and folders' }).getByRole('link');
const press = (within: Page | Locator, name: string): Promise<void> =>
  within.getByRole('button', { name, exact: true }).click();
const textOf = async (key: string | Uint8Array): Promise<string | undefined> => (await synod.store.get(key))?.text;
const keyOf = (at: number): string =>
  `many/team-${String(at % FOLDERS).padStart(2, '0')}/item-${String(at).padStart(7, '0')}`;

const put: SynodClient['store']['put'] = (...wish) => synod.store.put(...wish);

async function fill(first: number, end: number, nameOf = keyOf): Promise<void> {
  let next = first;
  const write = async (): Promise<void> => {
    while (next < end) {
      const [start, length] = [next, Math.min(TRANSACTION_KEYS, end - next)];
      next += length;
      const then = Array.from({ length }, (_, at) => ({ put: nameOf(start + at), value: 'x' }));
      await patiently(() => synod.store.transaction({ then }));
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}

/** Saves, and closes the question. The page gets the answer only through the function that is returned. */
async function savedLate(page: Page): Promise<() => Promise<void>> {
  const caught = new Promise<Route>((resolve, reject) => {
    page
      .route('**/api/store.put', resolve, { times: 1 })
      .then(() => press(page, 'Save'))
      .catch(reject);
  });
  const route = await caught;
  const response = await route.fetch({ timeout: 0 });
  await press(page, 'Close; it continues');
  return () => route.fulfill({ response });
}

/** What the first page of a folder asks of the store. */
async function workFor(folder: string): Promise<{ requests: number; keys: number }> {
  const work = { requests: 0, keys: 0 };
  const seek: Seek = async (...wish) => {
    const answer = await seekOf(raw, raw.closed)(...wish);
    work.requests++;
    work.keys += answer.kvs.length;
    return answer;
  };
  await createStore(raw).get(folder);
  expect((await listKeys(seek, { folder, find: '', from: '' })).rows).toHaveLength(50);
  return work;
}

async function timed(what: string, run: () => Promise<unknown>): Promise<void> {
  const start = performance.now();
  await run();
  const ms = (performance.now() - start).toFixed(0);
  if (WANTED !== undefined) process.stderr.write(`${KEYS} keys: ${what}: ${ms} ms\n`);
}

test('keys come and go as they are written, also one that is no UTF-8, and a Pod is shown by its fields', async () => {
  const odd = Buffer.from('live/\xff<b>', 'latin1');
  const page = await open('in=live/');
  await page.getByText('0 changes since').waitFor();
  await put(odd, 'odd');
  await put('live/pod', POD);
  await rowsOf(page).filter({ hasText: '\\xff<b>' }).waitFor();
  await synod.store.delete(odd);
  await rowsOf(page).filter({ hasText: '\\xff<b>' }).waitFor({ state: 'detached' });
  await page.getByRole('listitem').filter({ hasText: 'deleted' }).getByRole('link', { name: 'live/' }).click();
  await press(page, 'Restore this value');
  await press(page, 'Restore');
  await page.getByRole('button', { name: 'Edit' }).waitFor();
  expect(await textOf(odd)).toBe('odd');
  await rowsOf(page).filter({ hasText: 'pod' }).click();
  await expectReproduced(page, 'namespace: shop');
  await press(page, 'Hex');
  await page.getByText('0000 6b 38 73 00').waitFor();
});

test('values are shown as stored and never as markup, and an edit changes only what was typed', async () => {
  const lines = ['<img src=x onerror=alert(1)>', '👨\u200d👩\u200d👧 می\u200cخواهم', 'a\u202eb', ''];
  await put('exact/text', lines.join('\r\n'));
  await put('exact/json', '{"apiVersion":"v1","kind":"X","a":1.10,"b":9007199254740993}');
  const page = await open('key=exact/text');
  const value = page.getByRole('group', { name: 'Value', exact: true });
  expect(await value.textContent()).toBe(lines.join('\r\n').replace('\u202e', 'U+202E'));
  expect(await value.locator('pre *').allTextContents()).toEqual(['U+202E']);
  await press(page, 'Edit');
  await page.getByLabel('New value').press('Control+End');
  await page.keyboard.type('more\n');
  await press(page, 'Review and save');
  await press(page, 'Save');
  await value.getByText('more').waitFor();
  expect(await textOf('exact/text')).toBe(`${lines.join('\r\n')}more\r\n`);
  await rowsOf(page).filter({ hasText: 'json' }).click();
  await value.getByText('"a": 1.10, "b": 9007199254740993').waitFor();
});

test('a key that was deleted and put again keeps its history, also one of long ago', async () => {
  await put('again/key', 'earliest');
  await synod.store.delete('again/key');
  for (let round = 0; round < 11; round++)
    await Promise.all(Array.from({ length: 100 }, () => put('again/other', 'x')));
  await put('again/key', 'earlier');
  await synod.store.delete('again/key');
  await put('again/key', 'now');
  const page = await open('key=again/key');
  const history = page.getByRole('list', { name: 'History' }).locator('.hint');
  await history.first().waitFor();
  expect(await history.allTextContents()).toEqual(['current', 'deleted', 'version 1']);
  expect(await page.locator('.store-author').allTextContents()).toEqual(
    Array(3).fill(expect.stringMatching(/^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d/)),
  );
  await page.getByRole('link', { name: 'Search all revisions' }).click();
  await history.nth(4).click();
  await press(page, 'Restore this value');
  await press(page, 'Restore');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  expect(await textOf('again/key')).toBe('earliest');
});

test('an edit does not replace what somebody else wrote until the user says so, and the key keeps its lease', async () => {
  const lease = await synod.lease({ ttlMs: 600_000 });
  await put('app/colour', 'red', { lease });
  const page = await open('key=app/colour');
  await press(page, 'Edit');
  await page.getByLabel('New value').fill('mine');
  await press(page, 'Review and save');
  await page.getByRole('dialog').waitFor();
  expect(await page.getByRole('dialog').locator('del, ins').allTextContents()).toEqual(['− red', '+ mine']);
  const { revision } = await put('app/colour', 'theirs', { lease });
  await press(page, 'Save');
  await page.getByText(`somebody else wrote the key at revision ${revision}`).waitFor();
  expect(await textOf('app/colour')).toBe('theirs');
  await press(page, 'Cancel');
  await page.getByText('+ theirs').waitFor();
  await press(page, 'Let my draft replace it');
  await press(page, 'Review and save');
  await press(page, 'Save');
  await page.getByRole('link', { name: lease.id }).waitFor();
  await page.getByRole('link', { name: 'version 2' }).click();
  expect(await textOf('app/colour')).toBe('mine');
  await expectReproduced(page, '− theirs');
  await lease.release();
});

test('a draft outlasts a look elsewhere, can replace a value of another form, and a late answer leaves the user where they are', async () => {
  await put('late/key', 'start');
  const page = await open('key=late/key');
  await press(page, 'Edit');
  await page.getByLabel('New value').fill('mine');
  await page.getByRole('link', { name: 'Close' }).click();
  await page.getByRole('heading', { name: 'Live changes' }).waitFor();
  await put('late/key', Uint8Array.of(0xff));
  await rowsOf(page).click();
  await page.getByText('The values cannot be compared').waitFor();
  await press(page, 'Let my draft replace it');
  await press(page, 'Review and save');
  let answer = await savedLate(page);
  await page.getByText('has the value that you saved').waitFor();
  expect([await textOf('late/key'), await page.getByText('Somebody else').count()]).toEqual(['mine', 0]);
  await answer();
  await page.locator('h2:focus').getByText('late/key').waitFor();
  await press(page, 'New key');
  await page.getByRole('textbox', { name: 'Key', exact: true }).fill('late/new');
  await press(page, 'Review and save');
  answer = await savedLate(page);
  await page.getByRole('link', { name: 'All keys' }).click();
  await rowsOf(page).filter({ hasText: 'late/' }).waitFor();
  await answer();
  await page.getByRole('button', { name: 'Pause' }).click();
  await page.waitForURL(/paused/);
  expect(page.url()).toBe(`${served.url}#/store?paused=1`);
});

test('the value that the question shows is restored, also if the address has changed behind it', async () => {
  for (const value of ['one', 'two', 'three']) await put('back/key', value);
  const page = await open('key=back/key');
  for (const name of ['version 1', 'version 2']) {
    await page.getByRole('link', { name }).click();
    await page.locator('[aria-current]').getByText(name).waitFor();
  }
  await press(page, 'Restore this value');
  await page.getByRole('dialog').getByText('+ two').waitFor();
  await page.goBack();
  await page.locator('[aria-current]').getByText('version 1').waitFor();
  await press(page, 'Restore');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  expect(await textOf('back/key')).toBe('two');
});

test('a key is created and deleted, and history that is compacted is said to be', async () => {
  const page = await open('in=old/');
  await press(page, 'New key');
  await page.getByRole('textbox', { name: 'Key', exact: true }).fill('old/key');
  await page.getByLabel('New value').fill('first');
  await press(page, 'Review and save');
  await press(page, 'Save');
  await page.getByText('The key was created at revision').waitFor();
  const { revision } = await put('old/key', 'second');
  await raw.call(KVService.compact, { revision: BigInt(revision), physical: true });
  await page.goto(`${served.url}#/store?key=old/key&rev=${revision - 1}`);
  await page.getByText(`Revision ${revision - 1} is compacted`).waitFor();
  await page.getByText('Older values are compacted').waitFor();
  await page.getByRole('link', { name: 'current' }).click();
  await page.getByText('second', { exact: true }).waitFor();
  await press(page, 'Delete');
  await press(page.getByRole('dialog'), 'Delete');
  await page.getByText('This key was deleted at revision').waitFor();
  expect(await textOf('old/key')).toBeUndefined();
});

test('one click deletes once, though a relay breaks the connection in place of the answer and the browser asks again', async () => {
  const statuses: unknown[] = [];
  // A browser repeats a request only on a connection that it has used before, so the relay keeps those open.
  const relay = createServer({ keepAliveTimeout: 0 }, (asked, answer) => {
    const { method, headers, url: path = '' } = asked;
    const passed = request(new URL(path, served.url), { method, headers, agent: false }, (got) => {
      if (path === '/api/store.delete' && statuses.push(got.statusCode) === 1) answer.destroy();
      else got.pipe(answer.writeHead(got.statusCode ?? 502, got.headers));
    });
    asked.pipe(passed.on('error', () => answer.destroy()));
    answer.on('close', () => passed.destroy());
  }).unref();
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  await put('once/key', 'x');
  const page = await open('key=once/key', {}, `http://127.0.0.1:${(relay.address() as AddressInfo).port}/`);
  await press(page, 'Delete');
  // This leaves a used connection free for the act.
  await page.evaluate(`fetch('healthz').then((answer) => answer.text())`);
  await Promise.all([page.waitForResponse('**/api/store.delete'), press(page.getByRole('dialog'), 'Delete')]);
  // A second run would be refused, because the key is gone.
  expect(statuses).toEqual([200, 200]);
  expect(await textOf('once/key')).toBeUndefined();
  relay.close().closeAllConnections();
});

test('a lease counts down with its key, and its link says when it has ended, and offers no other', async () => {
  await raw.call(LeaseService.leaseGrant, { ID: 1n, TTL: 3_600n });
  await put('visitor', 'here', { lease: '1' });
  const page = await open('tab=leases', WIDE);
  const timer = page.getByRole('listitem').filter({ hasText: 'visitor' }).getByRole('timer');
  await timer.filter({ hasText: /^(60|5\d):/ }).waitFor();
  await cluster.clock.advance(25 * 60_000);
  await timer.filter({ hasText: /^3\d:/ }).waitFor();
  await expectReproduced(page, 'visitor');
  await raw.call(LeaseService.leaseGrant, { ID: 2n, TTL: 3_600n });
  await page.getByRole('link', { name: 'visitor' }).click();
  await page.getByRole('link', { name: '0000000000000001' }).click();
  await timer.waitFor();
  await raw.call(LeaseService.leaseRevoke, { ID: 1n });
  await page.getByText('This lease has ended').waitFor();
  expect(await page.getByRole('button', { name: 'Revoke' }).count()).toBe(0);
});

test('an election shows who leads and who waits, and when the lease of the leader is revoked the next one leads', async () => {
  const election = synod.election('scheduler', { ttlMs: 3_600_000 });
  await election.campaign('worker-1');
  const waiting = election.campaign('worker-2');
  // If the test fails before it awaits this, the end of the cluster rejects it.
  waiting.catch(() => undefined);
  const lock = await synod.lock('nightly', { ttlMs: 3_600_000 });
  const page = await open('tab=locks');
  const place = (text: string): Locator => page.getByRole('listitem').filter({ hasText: text });
  await place('waitsworker-2').waitFor();
  await place('holds').waitFor();
  await expectReproduced(page, 'election · 1 waiting');
  await place('leadsworker-1').getByRole('link', { name: 'lease' }).click();
  await page.getByRole('button', { name: 'Revoke' }).first().click();
  await press(page, 'Revoke');
  const lead = await waiting;
  await page.getByRole('link', { name: 'Locks and elections' }).click();
  await place('leadsworker-2').waitFor();
  await Promise.all([lead.resign(), lock.release()]);
});

test('a page takes as many requests and keys with many keys as with few, and a search finds the last key', async () => {
  await fill(0, FEW);
  const few = [await workFor('many/'), await workFor('many/team-07/')];
  await timed('writing them', () => fill(FEW, KEYS));
  expect([await workFor('many/'), await workFor('many/team-07/')]).toEqual(few);
  expect(few.map(({ keys }) => keys < 400)).toEqual([true, true]);
  const page = await open('in=none/');
  const shows = (text: string): Promise<void> => rowsOf(page).filter({ hasText: text }).waitFor();
  const go = (query: string, text: string) => () => page.goto(`${served.url}#/store?${query}`).then(() => shows(text));
  await page.getByText('No key has this prefix.').waitFor();
  await timed('a page of folders', go('in=many/', 'team-49/'));
  await page.getByText(`${KEYS.toLocaleString('en')} keys`).waitFor();
  expect(await rowsOf(page).count()).toBe(50);
  await page.getByRole('link', { name: 'Next page' }).click();
  await shows('team-59/');
  await timed('a page of keys', go('in=many/team-07/', 'item-0000007'));
  const last = keyOf(KEYS - (KEYS % FOLDERS) - 1);
  const name = last.slice(-'item-0000000'.length);
  await timed('a search by prefix', go(`find=${last}`, name));
  await page.goto(`${served.url}#/store?in=many/&match=part`);
  await shows('team-49/');
  await timed('a search for a part, through all keys', async () => {
    await page.getByRole('searchbox').fill(name);
    for (let left = KEYS; left > SEARCH_KEYS; left -= SEARCH_KEYS) {
      await page.getByText(`in 250,000 of ${left.toLocaleString('en')} keys`).waitFor();
      await page.getByRole('link', { name: 'Continue' }).click();
    }
    await shows(name);
  });
  await expectReproduced(page, '1 match in');
  await synod.store.delete(last);
  await rowsOf(page).waitFor({ state: 'detached' });
});

test('a watch that cannot follow says how much it has skipped', async () => {
  await fill(0, 3_000, (at) => `burst/${at < 100 ? 'few' : 'many'}/${at}`);
  const page = await open('in=burst/');
  await page.getByText('0 changes since').waitFor();
  await synod.store.transaction({ then: [{ delete: 'burst/few/', prefix: true }] });
  await page.getByText('These are the latest 50.').waitFor();
  expect(await page.getByText('the console skipped').count()).toBe(0);
  await synod.store.transaction({ then: [{ delete: 'burst/many/', prefix: true }] });
  await page.getByText('the console skipped').waitFor();
});

test('another store has keys of its own', async () => {
  await put('first/key', 'x');
  await synod.execute('stores', encodeJson({ create: 'orders' }));
  const page = await open('');
  await rowsOf(page).filter({ hasText: 'first/' }).waitFor();
  await page.getByLabel('Which store').selectOption('orders');
  await page.getByText('The store is empty.').waitFor();
});

// The last, because it leaves no store.
test('a store that wants a login, refuses a user or does not answer is said to', async () => {
  await put('guarded/key', 'x');
  for (const name of ['root', 'ann'])
    await raw.call(AuthService.userAdd, AuthUserAddRequest.fromPartial({ name, password: 'secret' }));
  await raw.call(AuthService.roleAdd, { name: 'root' });
  await raw.call(AuthService.userGrantRole, { user: 'root', role: 'root' });
  await raw.call(AuthService.authEnable, {});
  await (await open('')).getByText('the console has no login').first().waitFor();
  const logins = [
    ['root:wrong', 'the store refuses the login'],
    ['ann:secret', 'Your store user may not read this.'],
    ['root:secret', 'guarded/'],
  ] as const;
  for (const [user, words] of logins) {
    const other = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints, SYNOD_USER: user });
    const page = await open('', {}, other.url);
    await page.getByText(words).first().waitFor().finally(other.close);
    await page.close();
  }
  await cluster.kill(...cluster.running.filter((name) => name.startsWith('learner')));
  const page = await open('');
  await page.getByText('The store does not answer.').first().waitFor();
  expect(await englishIn(page)).toEqual([]);
});
