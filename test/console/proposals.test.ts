/** Goal: the view "Proposals" tells the truth. Method: a real browser before a real cluster, and before a recording of it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { startTestCluster } from '../../services/embedded/testing.ts';
import type { TestCluster } from '../../services/embedded/testing.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { formatProposalId } from '../../shared/client/proposal-id.ts';
import { mergeTraces } from '../../shared/client/trace.ts';
import { parseEndpoints } from '../../shared/view/endpoints.ts';
import { jsonLine } from '../../shared/view/trace/recording.ts';
import { eventually, scratch } from '../e2e/cluster.ts';
import { barriersOf, launchBrowser, openTab, testConsole } from './browser.ts';
import type { Tab } from './browser.ts';

let browser: Browser;
let cluster: TestCluster;
let client: SynodClient;
let served: RunningConsole;
let tab: Tab;

beforeAll(async () => {
  [browser, cluster] = await Promise.all([launchBrowser(), startTestCluster({ proposers: 2, learners: 2 })]);
  client = cluster.connect({ timeoutMs: 90_000 });
  served = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints });
  tab = await openTab(browser, `${served.url}#/nowhere`);
});

afterAll(async () => {
  await browser.close();
  await served.close();
  await cluster.close();
});

async function show(query: string): Promise<Page> {
  await tab.page.mouse.move(0, 0);
  await tab.page.goto(`${served.url}#/proposals?${query}`);
  return tab.page;
}

function rowsOf(page: Page): Promise<string[]> {
  return page.locator('[aria-busy="false"] .proposals-list tbody a').allTextContents();
}

test('a write from before the view was opened is found by its id, and an idle cluster offers a test value', async () => {
  const { id, slot } = await client.propose('early', 'unseen');
  const page = await show('log=console-test');
  await page.getByText('No proposal that the console holds matches.').waitFor();
  await page.getByText('Following 7 of 7 members').waitFor();
  await show('');
  await page.getByRole('button', { name: 'Propose a test value' }).click();
  await page.getByRole('row', { name: /console-test #1 “hello from the console”.*chosen/ }).waitFor();
  await show(`id=${formatProposalId(id)}`);
  await page.getByRole('row', { name: new RegExp(`early #${slot} .*partial.*chosen`) }).waitFor();
});

test('the page of a proposal has its slot, its id, and the steps of every member', async () => {
  const { id, slot } = await client.propose('orders', '<b>pear</b>');
  const page = await show(`log=orders&id=%23${slot}`);
  await page
    .getByRole('row', { name: /“<b>pear<\/b>”/ })
    .getByRole('link')
    .click();
  await page.getByText(formatProposalId(id)).waitFor();
  await page
    .getByText(`in slot ${slot} of log orders with 3 votes, applied by 2 learners, and answered`)
    .first()
    .waitFor();
  for (const step of ['propose takes it', 'acceptor 3 vote votes', 'chosen has a quorum', 'learner 2 applied'])
    await page.getByRole('row', { name: step }).first().waitFor();
  await page.getByRole('button', { name: 'Next step' }).click();
  await page.getByRole('status').getByText('takes it from a client').waitFor();
  expect(await barriersOf(page)).toEqual([]);
});

test('a write to the store shows, and its value does not', async () => {
  await client.store.put('password', 'swordfish');
  const page = await show('log=synod.machine.store.1');
  await page
    .getByRole('row', { name: /the store #\d+ a command.*chosen/ })
    .first()
    .waitFor();
  await page.getByRole('link', { name: 'Details' }).waitFor();
  expect(await page.content()).not.toContain('swordfish');
});

test('the link of a paused view shows the same rows later, and one of another run says that they are gone', async () => {
  const page = await show('log=orders');
  await page.getByRole('row', { name: /pear/ }).waitFor();
  await page.locator('[aria-busy="false"]').waitFor();
  await page.getByRole('button', { name: 'Pause' }).click();
  await page.getByRole('button', { name: 'Go live' }).waitFor();
  const rows = await eventually('the paused rows', async () => (await rowsOf(page)).join() || undefined);
  const link = page.url();
  await client.propose('orders', 'plum');
  await page.getByRole('button', { name: 'Go live' }).click();
  await page.getByRole('row', { name: /plum/ }).waitFor();
  expect(await barriersOf(page)).toEqual([]);

  const other = await openTab(browser, link, { viewport: { width: 360, height: 700 }, colorScheme: 'dark' });
  await other.page.locator('.proposals-list').waitFor();
  expect((await rowsOf(other.page)).join()).toBe(rows);
  expect(await barriersOf(other.page)).toEqual([]);
  await other.page.goto(`${served.url}#/proposals?at=other-1`);
  await other.page.getByText('The console no longer holds this.').waitFor();
  expect(other.troubles).toEqual([]);
  await other.page.close();
});

test('a recording shows its proposals one after the other', async () => {
  const { path, remove } = scratch();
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
  writeFileSync(join(path, 'trace'), lines.join('\n'));
  const replay = await testConsole({}, { recording: join(path, 'trace') });
  const { page, troubles } = await openTab(browser, `${replay.url}#/proposals`);
  await page.getByRole('row', { name: /“two”/ }).waitFor();
  await page.getByRole('button', { name: 'Start' }).click();
  await page.getByRole('img', { name: /became the leader, it was chosen in slot 0 of log saved/ }).waitFor();
  await page.getByRole('button', { name: 'Step on' }).click();
  await page.getByRole('img', { name: /chosen in slot 1 of log saved/ }).waitFor();
  expect(await rowsOf(page)).toEqual(['saved #1', 'saved #0']);
  expect(troubles).toEqual([]);
  await page.close();
  await replay.close();
  remove();
});

test('a killed leader, its successor and its return are told, and a proposal without a quorum waits', async () => {
  const page = await show('log=orders');
  await page.getByRole('row', { name: /plum/ }).waitFor();
  expect(await page.getByText('cannot follow').count()).toBe(0);
  const killed = await cluster.killLeader('orders');
  const { leader } = await client.propose('orders', 'after');
  await page.getByText(`The console cannot follow ${killed.replace('-', ' ')}`).waitFor();
  await page
    .getByText(`Proposer ${String(leader)} leads log orders now.`)
    .first()
    .waitFor();
  await cluster.restart(killed);
  await page.getByText(`Proposer ${killed.slice(-1)} is back.`).waitFor();

  await cluster.kill('acceptor-2', 'acceptor-3');
  const proposing = client.propose('orders', 'stuck');
  await page
    .getByRole('row', { name: /waiting/ })
    .first()
    .waitFor();
  await cluster.restart('acceptor-2');
  const { slot } = await proposing;
  await page.getByRole('row', { name: new RegExp(`orders #${slot} .*chosen`) }).waitFor();
  expect(tab.troubles).toEqual([]);
});
