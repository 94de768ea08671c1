/** Goal: the view "Proposals" tells the truth. Method: a real browser before a real cluster, and before a recording of it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import type { Browser, Locator, Page } from 'playwright-core';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { startTestCluster } from '../../services/local/embedded/testing.ts';
import type { TestCluster } from '../../services/local/embedded/testing.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { formatProposalId } from '#shared/client/proposal-id.ts';
import { mergeTraces } from '#shared/client/trace.ts';
import { parseEndpoints } from '#shared/ops/endpoints.ts';
import { jsonLine } from '#shared/ops/trace/recording.ts';
import { eventually, scratch } from '../support/cluster.ts';
import { barriersOf, HANGS_MS, launchBrowser, openTab, patiently, testConsole } from './browser.ts';
import { turnLoginOn } from './users.ts';

const PATIENT = { timeoutMs: HANGS_MS };
const { path: folder, remove } = scratch();

let browser: Browser;
let cluster: TestCluster;
let client: SynodClient;
let served: RunningConsole;
let page: Page;
let troubles: string[];

beforeAll(async () => {
  browser = await launchBrowser();
  cluster = await patiently(() => startTestCluster({ proposers: 2, learners: 2 }));
  client = cluster.connect(PATIENT);
  served = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints });
});

beforeEach(async () => {
  await cluster.restart();
  ({ page, troubles } = await openTab(browser, `${served.url}#/nowhere`));
});

afterEach(async () => {
  for (const context of browser.contexts()) await context.close();
  expect(troubles).toEqual([]);
});

afterAll(async () => {
  await browser.close();
  await served.close();
  await cluster.close();
  remove();
});

async function show(query: string, url = served.url): Promise<void> {
  await page.mouse.move(0, 0);
  await page.goto(`${url}#/proposals?${query}`);
  await page.locator('[aria-busy="false"]').waitFor();
}

function rowsOf(shown: Page): Promise<string[]> {
  return shown.locator('[aria-busy="false"] .proposals-list tbody a').allTextContents();
}

function row(name: string | RegExp): Locator {
  return page.getByRole('row', { name }).first();
}

async function find(words: string): Promise<void> {
  await page.getByRole('searchbox').fill(words);
  await page.getByRole('searchbox').press('Enter');
}

async function onlyRow(name: string): Promise<void> {
  await eventually(
    `only the row ${name}`,
    async () => (await rowsOf(page)).length === 1 && (await row(name).count()) === 1,
  );
}

function setHidden(isHidden: boolean): Promise<unknown> {
  return page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'))`);
}

test('writes from before the view was opened, and while its tab was hidden, are named and found; leases are folded away', async () => {
  const { revision } = await client.store.put('<b>findme</b>', 'swordfish');
  await (await client.lease()).release();
  await client.store.put('other', 'swordfish');
  await show('');
  const put = `put <b>findme</b> rev. ${revision}`;
  await row(put).waitFor();
  await page.getByText(/such as renewals of leases, are folded away: \d+/).waitFor();
  expect(await row('changes no key').count()).toBe(0);

  const given = page.waitForEvent('requestfailed');
  await setHidden(true);
  await given;
  await client.store.delete('other');
  await setHidden(false);
  await row(`delete other rev. ${revision + 2}`).waitFor();
  expect(await page.content()).not.toContain('swordfish');
  expect(await barriersOf(page)).toEqual([]);

  const slot = /#\d+/.exec(await row(put).innerText())?.[0] ?? '';
  for (const words of ['findme<', `rev ${revision}`, slot]) {
    await find('no such key');
    await page.getByText('No recent proposal matches.').waitFor();
    await find(words);
    await onlyRow(put);
  }
});

test('a revision in Store leads to its promises, votes and syncs, or to why they are not known', async () => {
  await client.store.put('linked', 'pear');
  await page.goto(`${served.url}#/store?key=linked`);
  await page.getByRole('link', { name: 'how it was chosen' }).click();
  await page.getByText('of the store with 3 votes, applied by 2 learners, and answered').first().waitFor();
  await page
    .getByText(/promised ballot|promises not to vote/)
    .first()
    .waitFor();
  for (const step of ['acceptor 3 vote votes', 'acceptor 3 fsync', 'chosen has a quorum', 'learner 2 applied'])
    await row(step).waitFor();
  await page.getByRole('button', { name: 'Next step' }).click();
  await page
    .getByRole('status')
    .getByText(/takes it from a (client|learner)/)
    .waitFor();
  expect(await barriersOf(page)).toEqual([]);
  await page.getByRole('link', { name: 'linked', exact: true }).click();
  await page.getByText('pear', { exact: true }).waitFor();
  await page.goto(`${served.url}#/proposals?rev=1`);
  await page.getByText('The way of revision 1 is not known').waitFor();
});

test('a key with backslashes is created, shown and found as it is typed, and bytes need their own mode', async () => {
  const typed = String.raw`unc/\\srv\x64\tools`;
  const create = async (name: string, isBytes: boolean): Promise<string | null> => {
    await page.goto(`${served.url}#/store?new=key`);
    await page.getByRole('textbox', { name: 'Key', exact: true }).fill(name);
    await page.getByRole('region', { name: 'New key' }).getByLabel('Bytes').setChecked(isBytes);
    await page.getByLabel('New value').fill('value');
    await page.getByRole('button', { name: 'Review and save' }).click();
    const confirmed = await page.getByRole('dialog').locator('.store-name').textContent();
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByRole('heading', { name, exact: true }).waitFor();
    return confirmed;
  };
  expect(await create(typed, false)).toBe(typed);
  expect((await client.store.get(typed))?.text).toBe('value');
  expect(await page.locator('.store-invisible').count()).toBe(0);
  await create(String.raw`unc/\xff`, true);
  expect((await client.store.get(Buffer.from('unc/\xff', 'latin1')))?.text).toBe('value');
  expect(await page.locator('.store-key h2 .store-invisible').allTextContents()).toEqual([String.raw`\xff`]);
  expect(await barriersOf(page)).toEqual([]);

  await page.getByLabel('How to search').selectOption('part');
  await page.getByLabel('Search in this folder').fill(String.raw`\x64`);
  await page.getByText('1 match in').waitFor();
  expect(await page.locator('.store-rows .store-name').allTextContents()).toEqual([typed.slice('unc/'.length)]);
  await page.getByLabel('Search in this folder').fill(String.raw`\xff`);
  await page.getByText('0 matches in').waitFor();
  await page.getByLabel('Bytes').check();
  await page.getByText('1 match in').waitFor();

  await show(`find=${encodeURIComponent(String.raw`\\srv\x64`)}`);
  await page.locator('.proposals-write').getByText(typed, { exact: true }).first().waitFor();
});

test('a value of a log shows as text and is found by its id, and a paused view has a link', async () => {
  const { id, slot } = await client.propose('orders', '<b>pear</b>');
  await show(`find=${formatProposalId(id)}`);
  await onlyRow(`orders #${slot} “<b>pear</b>”`);
  await show('log=orders');
  await page.getByRole('button', { name: 'Pause' }).click();
  await page.getByRole('button', { name: 'Go live' }).waitFor();
  const link = page.url();
  await show('');
  await page.getByRole('button', { name: 'Propose a test value' }).click();
  await row(/console-test #\d+ “hello from the console”.*chosen/).waitFor();
  await client.propose('orders', 'plum');
  await row('“plum”').waitFor();
  const other = await openTab(browser, link, { viewport: { width: 360, height: 700 }, colorScheme: 'dark' });
  await eventually('the paused rows', async () => (await rowsOf(other.page))[0] === `orders #${slot}`);
  expect([...(await barriersOf(other.page)), ...other.troubles]).toEqual([]);
});

test('rows stand still while one has the focus, also after the pointer has left, but not for another filter', async () => {
  await show('log=held');
  const { slot: before } = await client.propose('held', 'pear');
  const link = page.getByRole('link', { name: `held #${before}`, exact: true }).first();
  await link.waitFor();
  await link.focus();
  await page.getByText('Held while you are in the list').waitFor();
  await page.locator('.proposals-list tbody').hover();
  await page.mouse.move(0, 0);
  const rows = await rowsOf(page);
  const { slot } = await client.propose('held', 'plum');
  await client.propose('marker', 'comes later');
  await page.locator('option', { hasText: 'marker' }).waitFor({ state: 'attached' });
  expect(await rowsOf(page)).toEqual(rows);
  await show('log=held&outcome=chosen');
  await page.getByRole('heading', { level: 1 }).click();
  await page
    .getByRole('link', { name: `held #${slot}`, exact: true })
    .first()
    .focus();
  await show('log=marker');
  await eventually('the rows of the other log', async () => (await rowsOf(page))[0]?.startsWith('marker'));
});

test('the opening of a session is named, a log is found by its name, and Find says that it skips values', async () => {
  const { slot } = await client.propose('invoices', 'quince');
  await show('find=invoices');
  await row(`invoices #${slot} “quince”`).waitFor();
  await row('invoices #0 a client opens its session').waitFor();
  expect((await rowsOf(page)).filter((each) => !each.startsWith('invoices'))).toEqual([]);
  await find('quince');
  await page.getByText('Values are not searched.').waitFor();
});

test('a key in the middle of a large deletion is found', async () => {
  for (let first = 0; first < 1_100; first += 100)
    await client.store.transaction({
      then: Array.from({ length: 100 }, (_, at) => ({ put: `bulk/${first + at}`, value: '' })),
    });
  const { revision } = await client.store.transaction({ then: [{ delete: 'bulk/', prefix: true }] });
  await show('find=bulk/777');
  await row(`delete bulk/777 rev. ${revision}`).waitFor();
});

test('a recording shows and finds the revisions of a store, and says that it has no keys', async () => {
  const addresses = parseEndpoints(cluster.endpoints, 'the cluster').places.map(({ address }) => address);
  await client.store.put('before', 'x');
  const merged = mergeTraces(addresses, { log: 'synod.machine.store.1', idle: true, values: true });
  await merged.ready;
  await client.store.put('recorded', 'one');
  const { revision } = await client.store.put('recorded', 'two');
  const lines: string[] = [];
  let slot = Infinity;
  const chosen: number[] = [];
  for await (const event of merged) {
    lines.push(jsonLine(event));
    if (event.kind === 'revision' && event.number === revision) slot = event.first;
    if (event.kind === 'chosen') chosen.push(event.first + event.count);
    if (chosen.some((end) => end > slot)) break;
  }
  writeFileSync(join(folder, 'store-trace'), lines.join('\n'));
  const replay = await testConsole({}, { recording: join(folder, 'store-trace') });
  try {
    ({ page, troubles } = await openTab(browser, `${replay.url}#/proposals`));
    await page.getByText('It has the revisions of stores, but not their keys.').waitFor();
    await row(`rev. ${revision - 1}`).waitFor();
    await find(`rev ${revision}`);
    await onlyRow(`#${slot} rev. ${revision}`);
    await find('recorded');
    await page.getByText('a recording has no keys: find a write by its revision').waitFor();
  } finally {
    await replay.close();
  }
});

test('a recording shows its proposals one after the other', async () => {
  const addresses = parseEndpoints(cluster.endpoints, 'the cluster').places.map(({ address }) => address);
  const merged = mergeTraces(addresses, { log: 'saved', values: true });
  await merged.ready;
  await client.propose('saved', 'one');
  const { slot } = await client.propose('saved', 'two');
  const lines: string[] = [];
  for await (const event of merged) {
    lines.push(jsonLine(event));
    if (event.kind === 'answered' && event.first === slot) break;
  }
  writeFileSync(join(folder, 'trace'), lines.join('\n'));
  const replay = await testConsole({}, { recording: join(folder, 'trace') });
  const rowsAre = (wanted: readonly string[]): Promise<unknown> =>
    eventually(`the rows ${wanted.join()}`, async () => (await rowsOf(page)).join() === wanted.join());
  try {
    ({ page, troubles } = await openTab(browser, `${replay.url}#/proposals`));
    await page.locator('.proposals-list').waitFor();
    const all = await rowsOf(page);
    expect(all).toContain(`saved #${slot}`);
    expect(all.length).toBeGreaterThan(1);
    await row('saved #0 a client opens its session').waitFor();
    await page.getByRole('button', { name: 'Start' }).click();
    await rowsAre(all.slice(-1));
    await page.getByRole('button', { name: 'Step forward' }).click();
    await rowsAre(all.slice(-2));
  } finally {
    await replay.close();
  }
});

test('a write without a quorum waits; after a change of leader no row does, and it is among the slowest', async () => {
  await client.propose('led', 'before');
  await show('log=led');
  await cluster.kill('acceptor-2', 'acceptor-3');
  const proposing = client.propose('led', 'stuck');
  proposing.catch(() => undefined);
  await row(/waiting/).waitFor();
  await cluster.restart('acceptor-2');
  await proposing;
  await page.getByRole('link', { name: 'Slowest first' }).click();
  await row(/“stuck” (the|messages) .*: [\d.]+ m?s .*chosen/).waitFor();

  await show('log=led');
  const killed = await cluster.killLeader('led', PATIENT);
  const slots = await Promise.all(['a', 'b', 'c'].map(async (value) => (await client.propose('led', value)).slot));
  await page.getByText(`no answer from ${killed.replace('-', ' ')}`).waitFor();
  await page
    .getByText(`Proposer ${killed === 'proposer-1' ? 2 : 1} leads log led now.`)
    .first()
    .waitFor();
  await row(new RegExp(`led #(\\d+–)?${Math.max(...slots)} .*chosen`)).waitFor();
  await eventually('no row waits', async () => (await row(/waiting/).count()) === 0);
});

// Last, because it leaves the login on.
test('a key is named only to a user who may read it, in rows and through search', async () => {
  const { revision } = await client.store.put('secret/plan', 'x');
  await client.store.put('open/plan', 'x');
  await turnLoginOn(cluster.stores, ['open/']);
  const ann = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints, SYNOD_USER: 'ann', SYNOD_PASSWORD: 'pw' });
  try {
    await show('');
    await page.getByText('The keys of the store cannot be named: the store has users').waitFor();
    expect(await page.content()).not.toContain('/plan');
    ({ page, troubles } = await openTab(browser, `${ann.url}#/proposals`));
    await row('put open/plan').waitFor();
    await row(`rev. ${revision}: no right to read`).waitFor();
    expect(await page.content()).not.toContain('secret/');
    await find('/plan');
    await onlyRow('put open/plan');
    await find('secret');
    await page.getByText('No recent proposal matches.').waitFor();
  } finally {
    await ann.close();
  }
});
