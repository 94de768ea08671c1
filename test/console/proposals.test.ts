/** Goal: the view "Proposals" tells the truth. Method: a real browser before a real cluster, and before a recording of it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { startTestCluster } from '../../services/local/embedded/testing.ts';
import type { TestCluster } from '../../services/local/embedded/testing.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { formatProposalId } from '../../shared/client/proposal-id.ts';
import { mergeTraces } from '../../shared/client/trace.ts';
import { parseEndpoints } from '../../shared/ops/endpoints.ts';
import { jsonLine } from '../../shared/ops/trace/recording.ts';
import { eventually, scratch } from '../support/cluster.ts';
import {
  barriersOf,
  HANGS_MS,
  isTimeout,
  launchBrowser,
  noteRepeat,
  openTab,
  patiently,
  testConsole,
} from './browser.ts';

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

/** Opens the view, and waits until no event can be missed. */
async function show(query: string, { url = served.url, timeout = HANGS_MS } = {}): Promise<void> {
  await page.mouse.move(0, 0);
  await page.goto(`${url}#/proposals?${query}`, { timeout });
  await page.locator('[aria-busy="false"]').waitFor({ timeout });
  await page.getByText('Following 7 of 7 members').waitFor({ timeout });
}

/**
 * A stall of this process can move a leader, drop events, or fill the list of notices, and the view then rightly shows something else. So a
 * scene that waits in vain is played again, in a new log and with more patience.
 */
async function scene(name: string, play: (log: string, wait: { timeout: number }) => Promise<void>): Promise<void> {
  for (const timeout of [10_000, 20_000, 40_000, 80_000]) {
    try {
      await play(`${name}-${timeout}`, { timeout });
      return;
    } catch (error) {
      if (!isTimeout(error)) throw error;
      noteRepeat(error);
      await cluster.restart();
    }
  }
  await play(name, { timeout: 160_000 });
}

function rowsOf(shown: Page): Promise<string[]> {
  return shown.locator('[aria-busy="false"] .proposals-list tbody a').allTextContents();
}

test('a write from before the view was opened is found by its id, and a button proposes a test value', async () => {
  const { id, slot } = await client.propose('early', 'unseen');
  const fresh = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints });
  try {
    ({ page, troubles } = await openTab(browser, `${fresh.url}#/nowhere`));
    await show('log=console-test', fresh);
    await page.getByText('No proposal that the console holds matches.').waitFor();
    await scene('early', async (_, wait) => {
      const there = { url: fresh.url, ...wait };
      await show('', there);
      await page.getByRole('button', { name: 'Propose a test value' }).first().click(wait);
      await show('log=console-test', there);
      const row = page.getByRole('row', { name: /console-test #\d+ “hello from the console”.*chosen/ });
      await row.first().waitFor(wait);
      await show(`id=${formatProposalId(id)}`, there);
      await page
        .getByRole('row', { name: new RegExp(`early #${slot} .*chosen`) })
        .first()
        .waitFor(wait);
    });
  } finally {
    await fresh.close();
  }
});

test('the page of a proposal has its slot, its id, and the steps of every member', async () => {
  await scene('orders', async (log, wait) => {
    await show(`log=${log}`, wait);
    await client.propose(log, 'finds a leader');
    const { id, slot } = await client.propose(log, '<b>pear</b>');
    await show(`log=${log}&id=%23${slot}`, wait);
    const row = page.getByRole('row', { name: /“<b>pear<\/b>”/ }).first();
    await row.waitFor(wait);
    await row.getByRole('link').click(wait);
    await page.getByText(formatProposalId(id)).first().waitFor(wait);
    const sentence = `in slot ${slot} of log ${log} with 3 votes, applied by 2 learners, and answered`;
    await page.getByText(sentence).first().waitFor(wait);
    for (const step of ['propose takes it', 'acceptor 3 vote votes', 'chosen has a quorum', 'learner 2 applied'])
      await page.getByRole('row', { name: step }).first().waitFor(wait);
    await page.getByRole('button', { name: 'Next step' }).click(wait);
    await page.getByRole('status').getByText('takes it from a client').waitFor(wait);
  });
  expect(await barriersOf(page)).toEqual([]);
});

test('a write to the store shows, and its value does not', async () => {
  await show('log=synod.machine.store.1');
  await scene('store', async (key, wait) => {
    await client.store.put(key, 'swordfish');
    const row = page.getByRole('row', { name: /the store #\d+ a command.*chosen/ });
    await row.first().waitFor(wait);
  });
  await page.getByRole('link', { name: 'Details' }).waitFor();
  expect(await page.content()).not.toContain('swordfish');
});

test('rows stand still while one has the focus, also after the pointer has left, but not for another filter', async () => {
  await show('log=held');
  const { slot: before } = await client.propose('held', 'pear');
  // If the leader moves, a slot has two rows: one overtaken, one chosen.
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

test('the link of a paused view shows the same rows later, and one of another run says that they are gone', async () => {
  await show('log=paused');
  const rowOf = async (value: string): Promise<string> => {
    const name = `paused #${(await client.propose('paused', value)).slot}`;
    await eventually(`the row ${name}`, async () => (await rowsOf(page)).includes(name));
    return name;
  };
  const before = await rowOf('pear');
  await page.getByRole('button', { name: 'Pause' }).click();
  await page.getByRole('button', { name: 'Go live' }).waitFor();
  const link = page.url();
  await page.getByRole('button', { name: 'Go live' }).click();
  const after = await rowOf('plum');
  expect(await barriersOf(page)).toEqual([]);

  const other = await openTab(browser, link, { viewport: { width: 360, height: 700 }, colorScheme: 'dark' });
  await eventually('the paused rows', async () => (await rowsOf(other.page)).includes(before));
  expect(await rowsOf(other.page)).not.toContain(after);
  expect(await barriersOf(other.page)).toEqual([]);
  await other.page.goto(`${served.url}#/proposals?at=other-1`);
  await other.page.getByText('The console no longer holds this.').waitFor();
  expect(other.troubles).toEqual([]);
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
    await page.getByRole('button', { name: 'Start' }).click();
    await rowsAre(all.slice(-1));
    await page.getByRole('button', { name: 'Step forward' }).click();
    await rowsAre(all.slice(-2));
  } finally {
    await replay.close();
  }
});

test('a killed leader, its successor and its return are told', async () => {
  await scene('led', async (log, wait) => {
    await show(`log=${log}`, wait);
    await client.propose(log, 'before');
    const killed = await cluster.killLeader(log, PATIENT);
    const [id, other] = killed === 'proposer-1' ? [1, 2] : [2, 1];
    await page.getByText(`The console cannot follow proposer ${id}`).first().waitFor(wait);
    await page.getByText('Following 6 of 7 members').waitFor(wait);
    await client.propose(log, 'after');
    await page.getByText(`Proposer ${other} leads log ${log} now.`).first().waitFor(wait);
    await cluster.restart(killed);
    await page.getByText(`Proposer ${id} is back.`).first().waitFor(wait);
  });
});

test('a proposal without a quorum waits, and is chosen when there is one again', async () => {
  await scene('stuck', async (log, wait) => {
    await show(`log=${log}`, wait);
    await client.propose(log, 'before');
    await page
      .getByRole('row', { name: /chosen/ })
      .first()
      .waitFor(wait);
    await cluster.kill('acceptor-2', 'acceptor-3');
    const proposing = client.propose(log, 'stuck');
    proposing.catch(() => undefined);
    await page
      .getByRole('row', { name: /waiting/ })
      .first()
      .waitFor(wait);
    await cluster.restart('acceptor-2');
    const { slot } = await proposing;
    await page
      .getByRole('row', { name: new RegExp(`${log} #${slot} .*chosen`) })
      .first()
      .waitFor(wait);
  });
});
