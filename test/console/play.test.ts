/**
 * Goal: "Try to break it" makes real faults, tells what really came of them, and leaves none behind.
 * Method: a real browser before a real cluster. What the page says is held against the members' lists of faults and against the log.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import { PROBE_LOG, PROBE_SLOTS } from '../../services/console/api/play.ts';
import type { RunningConsole } from '../../services/console/server/console.ts';
import type { Processes } from '../../services/console/server/route.ts';
import { startTestCluster } from '../../services/embedded/testing.ts';
import type { TestCluster } from '../../services/embedded/testing.ts';
import { faults } from '../../shared/client/faults.ts';
import { decodeJson, encodeJson } from '../../shared/machine/json.ts';
import { parseEndpoints } from '../../shared/view/endpoints.ts';
import { barriersOf, launchBrowser, openTab, testConsole } from './browser.ts';

const LONG_MS = 240_000;
const SMALL = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' } as const;

let browser: Browser;
let cluster: TestCluster;
let served: RunningConsole;

beforeAll(async () => {
  [browser, cluster] = await Promise.all([launchBrowser(), startTestCluster({ proposers: 2, learners: 2 })]);
  served = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints });
}, LONG_MS);

afterAll(async () => {
  await browser.close();
  await served.close();
  await cluster.close();
});

/** As the members list them: `id direction`. */
async function inForce(): Promise<string[]> {
  const { places } = parseEndpoints(cluster.endpoints, 'the test');
  const lists = await Promise.all(places.map(({ address }) => faults.list(address, 60_000)));
  return lists.flatMap((list) => list.faults.map(({ id, direction }) => `${id} ${direction}`)).sort();
}

function click(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).click();
}

function atStep(page: Page, step: string): Promise<void> {
  return page.locator(`[data-step=${step}]`).waitFor();
}

function outcome(page: Page, words: RegExp): Promise<void> {
  return page.locator('.pl-outcome').getByText(words).waitFor();
}

test(
  'the first task goes on without one acceptor, stops without two, and the value that was stuck is chosen after healing',
  async () => {
    const client = cluster.connect({ timeoutMs: 60_000 });
    const values = async (): Promise<string[]> =>
      (await client.read(PROBE_LOG, { linearizable: false })).entries.map(({ value }) => Buffer.from(value).toString());
    const { page, troubles } = await openTab(browser, `${served.url}#/play`);
    await click(page, 'Cut off acceptor 3');
    await click(page, 'Cancel');
    expect(await inForce()).toEqual([]);
    await expect(values()).rejects.toThrow('is not known');

    await click(page, 'Start');
    await click(page, 'Let me play');
    await outcome(page, /acceptors 1, 2 and 3 voted/);
    await atStep(page, 'spare');
    await click(page, 'Cut off acceptor 3');
    await atStep(page, 'stop');
    await outcome(page, /acceptors 1 and 2 voted. It takes 2 votes/);
    await click(page, 'Cut off acceptor 1');
    await atStep(page, 'heal');
    await outcome(page, /stuck: 1 of 3 acceptors can vote, and it takes 2/);
    const stuck = `probe ${/\d+/.exec(await page.locator('.pl-outcome').innerText())?.[0] ?? ''}`;
    expect(await inForce()).toEqual(['console.isolate.acceptor-1 both', 'console.isolate.acceptor-3 both']);
    expect(await page.getByText(/^ends in \d:\d\d$/).count()).toBe(2);
    expect(await barriersOf(page)).toEqual([]);
    expect(await values()).not.toContain(stuck);

    await click(page, 'Bring back acceptor 3');
    await atStep(page, 'done');
    await outcome(page, /acceptors 2 and 3 voted/);
    await client.read(PROBE_LOG, { linearizable: true });
    while (!(await values()).includes(stuck)) await sleep(50);
    await click(page, 'Stop and heal');
    await page.getByText(/^None\./).waitFor();
    expect(await inForce()).toEqual([]);
    expect(decodeJson(await client.ask('retention', encodeJson({})))).toMatchObject({
      logs: [{ log: PROBE_LOG, slots: PROBE_SLOTS }],
    });
    expect(troubles).toEqual([]);
    await page.close();
  },
  LONG_MS,
);

test(
  'a link with cut=one-way cuts one direction, a fault of somebody else is shown, and everything is healed at once',
  async () => {
    const { page, troubles } = await openTab(browser, `${served.url}#/play?cut=one-way`, SMALL);
    await click(page, 'Start');
    await click(page, 'Let me play');
    await page.locator('[data-from=proposer-1][data-to=acceptor-2]').click();
    await page.locator('.pl-faults').getByText('messages from proposer 1 to acceptor 2 are lost').waitFor();
    expect(await inForce()).toEqual(['console.one-way.proposer-1.acceptor-2 out']);
    await cluster.delay(['learner-1'], 5);
    await page.getByText('has no end').first().waitFor();
    expect(await page.getByRole('button', { name: /^Kill/ }).count()).toBe(0);
    expect(await barriersOf(page)).toEqual([]);
    await click(page, 'Heal everything');
    await page.getByText(/^None\./).waitFor();
    expect(await inForce()).toEqual([]);
    expect(troubles).toEqual([]);
    await page.close();
  },
  LONG_MS,
);

test(
  'a tour waits for Next, a second page sees it in Chinese, and all its statements hold',
  async () => {
    const url = `${served.url}#/play?tour=learner`;
    const { page, troubles } = await openTab(browser, url);
    await click(page, 'Start the tour');
    await click(page, 'Play');
    await page.getByText('Step 2: ').waitFor();
    expect(await inForce()).toEqual([]);
    await click(page, 'Next');
    await page.getByText('Step 3: ').waitFor();
    expect(await inForce()).not.toEqual([]);

    const other = await openTab(browser, url, { ...SMALL, locale: 'zh-CN' });
    await other.page.getByText('l2 一个也不知道。').waitFor();
    expect(await barriersOf(other.page)).toEqual([]);
    await other.page.close();

    await click(page, 'Next');
    await page.getByText('All 8 statements match').waitFor();
    expect(await page.locator('[data-holds=true]').count()).toBe(8);
    expect(await page.locator('.pl-chart').first().innerText()).toContain('learned slot 1');
    expect(await inForce()).toEqual([]);
    expect(await barriersOf(page)).toEqual([]);
    expect([...troubles, ...other.troubles]).toEqual([]);
    await page.close();
  },
  LONG_MS,
);

test(
  'a console that stops in the middle of a tour heals its faults',
  async () => {
    const own = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints });
    const { page } = await openTab(browser, `${own.url}#/play?tour=partition`);
    await click(page, 'Start the tour');
    await click(page, 'Play');
    await page.getByText('Step 2: ').waitFor();
    expect(await inForce()).not.toEqual([]);
    await own.close();
    expect(await inForce()).toEqual([]);
    await page.close();
  },
  LONG_MS,
);

test(
  'a member that is killed through its parent is listed with an end, and healing starts it again',
  async () => {
    const processes: Processes = {
      signal: (role, id) => cluster.kill(`${role}-${id}`),
      revive: (role, id) => cluster.restart(`${role}-${id}`),
      hurt: () =>
        Promise.resolve(cluster.running.includes('acceptor-2') ? [] : [{ role: 'acceptor', id: 2, what: 'kill' }]),
    };
    const own = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints }, { processes });
    const { page } = await openTab(browser, `${own.url}#/play`);
    await click(page, 'Start');
    await click(page, 'Let me play');
    await click(page, 'Kill acceptor 2');
    await page.getByText(/^ends in/).waitFor();
    await outcome(page, /acceptors 1 and 3 voted/);
    expect(cluster.running).not.toContain('acceptor-2');
    await click(page, 'Bring back acceptor 2');
    await outcome(page, /acceptors 1, 2 and 3 voted/);
    await page.close();
    await own.close();
  },
  LONG_MS,
);
