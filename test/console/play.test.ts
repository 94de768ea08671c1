/**
 * Goal: "Try to break it" makes real faults, tells what really came of them, and leaves none behind.
 * Method: a real browser before a real cluster. What the page says is held against the members' lists of faults and against the log.
 */
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import { PROBE_LOG, PROBE_SLOTS } from '../../services/console/api/play.ts';
import type { ConsoleOptions, RunningConsole } from '../../services/console/server/console.ts';
import type { Processes } from '../../services/console/server/route.ts';
import { startTestCluster } from '../../services/local/embedded/testing.ts';
import type { TestCluster } from '../../services/local/embedded/testing.ts';
import { faults } from '#shared/client/faults.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { parseEndpoints } from '#shared/ops/endpoints.ts';
import { eventually } from '../support/cluster.ts';
import {
  barriersOf,
  englishIn,
  HANGS_MS,
  launchBrowser,
  noteRepeat,
  openTab,
  patiently,
  testConsole,
} from './browser.ts';

const SMALL = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' } as const;
const WIDE = { width: 2560, height: 1440 };

let browser: Browser;
let cluster: TestCluster;
const consoles: RunningConsole[] = [];

beforeAll(async () => {
  browser = await launchBrowser();
  cluster = await patiently(() => startTestCluster({ proposers: 2, learners: 2 }));
});

afterEach(async () => {
  await Promise.all(browser.contexts().map((context) => context.close()));
  await Promise.all(consoles.splice(0).map((served) => served.close()));
  // What a test that failed has left.
  await Promise.allSettled(addresses().map((address) => faults.heal(address, [], HANGS_MS)));
});

afterAll(async () => {
  await browser.close();
  await cluster.close();
});

/** Each test has its own console, because all pages of one share the task and the tour. */
async function serve(options: Partial<ConsoleOptions> = {}): Promise<RunningConsole> {
  const served = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints }, options);
  consoles.push(served);
  return served;
}

function addresses(): string[] {
  return parseEndpoints(cluster.endpoints, 'the test').places.map(({ address }) => address);
}

/** As the members list them: `id direction`. */
async function inForce(): Promise<string[]> {
  const lists = await Promise.all(addresses().map((address) => faults.list(address, HANGS_MS)));
  return lists.flatMap((list) => list.faults.map(({ id, direction }) => `${id} ${direction}`)).sort();
}

/** The task and the picture of the members have buttons of one name. The task's come first. */
function click(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).first().click();
}

/** Waits for these words about the probe, and returns the number of the value. */
async function outcome(page: Page, words: RegExp): Promise<string> {
  const told = await page.locator('.pl-outcome').getByText(words).textContent();
  return /\d+/.exec(told ?? '')?.[0] ?? '';
}

/** The newest first. */
function storyOf(page: Page): Promise<string[]> {
  return page.locator('.pl-story .state').allInnerTexts();
}

async function healed(page: Page): Promise<void> {
  await eventually('no member has a fault', async () => (await inForce()).length === 0);
  await page.getByText(/^None\./).waitFor();
}

test('the first task goes on without one acceptor, stops without two, and the value that was stuck is chosen after healing', async () => {
  const { page, troubles } = await openTab(browser, `${(await serve()).url}#/play`);
  await click(page, 'Cut off acceptor 3');
  await click(page, 'Cancel');
  await click(page, 'Start');
  await click(page, 'Let me play');
  await outcome(page, /acceptors 1, 2 and 3 voted/);
  expect(await inForce()).toEqual([]);

  await click(page, 'Cut off acceptor 3');
  await page.getByRole('button', { name: 'Bring back acceptor 3' }).waitFor();
  await outcome(page, /acceptors 1 and 2 voted. It takes 2 votes/);
  await click(page, 'Cut off acceptor 1');
  await page
    .getByText(/^ends in \d:\d\d$/)
    .nth(1)
    .waitFor();
  await eventually('both faults are in force', async () => (await inForce()).length === 2);
  expect(await inForce()).toEqual(['console.isolate.acceptor-1 both', 'console.isolate.acceptor-3 both']);
  const stuck = `probe ${await outcome(page, /stuck: 1 of 3 acceptors can vote, and it takes 2/)}`;
  await page.getByText('Clients cannot read or write: no quorum').first().waitFor();
  await page.locator('.pl-hint').getByText('It has stopped: too few acceptors can vote.').waitFor();
  const lines = await storyOf(page);
  const afterCut = lines.slice(0, lines.indexOf('Fault: acceptor 1 is cut off from all members.'));
  expect(afterCut[0]).toMatch(/^Value \d+ is stuck: [01] of 3 acceptors can vote, and it takes 2\.$/);
  expect(afterCut.filter((line) => !/was chosen|waits\. Members take|can vote, and it takes 2/.test(line))).toEqual([]);
  expect(await englishIn(page)).toEqual([]);
  expect(await barriersOf(page)).toEqual([]);

  await click(page, 'Bring back acceptor 3');
  await page.locator('[data-step=done]').waitFor();
  await outcome(page, /acceptors 2 and 3 voted/);
  const client = cluster.connect({ timeoutMs: HANGS_MS });
  await eventually('the value that was stuck is in the log', async () => {
    const { entries } = await client.read(PROBE_LOG, { linearizable: true });
    return entries.some(({ value }) => Buffer.from(value).toString() === stuck);
  });
  const limits = await eventually('the log is limited', async () => {
    const { logs } = decodeJson(await client.ask('retention', encodeJson({}))) as { logs: unknown[] };
    return logs.length > 0 && logs;
  });
  expect(limits).toMatchObject([{ log: PROBE_LOG, slots: PROBE_SLOTS }]);

  await page.reload();
  await click(page, 'Start over');
  await click(page, 'Let me play');
  await healed(page);
  await page.locator('[data-step=spare]').waitFor();

  await click(page, 'Cut off acceptor 1');
  await click(page, 'Cut off acceptor 2');
  await outcome(page, /is stuck/);
  await click(page, 'Stop and heal');
  await healed(page);
  await page.locator('.pl-story li').first().getByText('Healed: the faults of this console.').waitFor();
  expect(await page.locator('.pl-task').innerText()).not.toMatch(/stuck|It has stopped/);
  await page.getByRole('heading', { name: /^Clients can read and write/ }).waitFor();
  expect(troubles).toEqual([]);
});

test('a link with cut=one-way cuts one direction, a fault of somebody else is shown, and everything is healed at once', async () => {
  const { page, troubles } = await openTab(browser, `${(await serve()).url}#/play?cut=one-way`, SMALL);
  await page.locator('[data-from=proposer-1][data-to=acceptor-2]').click();
  await click(page, 'Let me play');
  await page.getByText('Fault: messages from proposer 1 to acceptor 2 are lost').waitFor();
  expect(await inForce()).toEqual(['console.one-way.proposer-1.acceptor-2 out']);
  const action = { kind: 'delay', ms: 5, jitterMs: 0 } as const;
  await faults.add(
    addresses().at(-1) ?? '',
    { action, peers: [{ role: 'acceptor', id: 1 }], direction: 'out' },
    HANGS_MS,
  );
  await page.getByText('has no end').waitFor();
  expect(await page.getByRole('button', { name: /^Kill/ }).count()).toBe(0);
  expect(await barriersOf(page)).toEqual([]);
  await click(page, 'Heal everything');
  await healed(page);
  expect(troubles).toEqual([]);
});

/** Waits for these words of a tour. False: it failed because the machine is too busy, which breaks traces and its time limits. */
async function toldOf(page: Page, words: string): Promise<boolean> {
  const controls = page.locator('.pl-controls');
  await controls.getByText(words).or(controls.getByText('The tour has failed')).waitFor();
  const told = await controls.innerText();
  if (told.includes(words)) return true;
  expect(told).toMatch(/has a gap|were lost on the way|did not happen within|in time/);
  noteRepeat(told);
  return false;
}

/** Plays the tour `learner` on a new console until a learner is cut off. False as for `toldOf`. */
async function cutOffInTour() {
  const served = await serve();
  const url = `${served.url}#/play?tour=learner`;
  const tab = await openTab(browser, url, { viewport: WIDE });
  await click(tab.page, 'Start the tour');
  await click(tab.page, 'Play');
  if (!(await toldOf(tab.page, 'Step 2: '))) return false;
  expect(await inForce()).toEqual([]);
  await tab.page.getByRole('button', { name: 'Next' }).dblclick();
  if (!(await toldOf(tab.page, 'Step 3: '))) return false;
  expect(await tab.page.getByRole('alert').allInnerTexts()).toEqual([]);
  expect(await inForce()).not.toEqual([]);
  return { ...tab, served, url };
}

test('a tour takes one step for a double click on Next, all its statements hold, and a second page sees it in Chinese', async () => {
  const { page, troubles, url } = await eventually('a tour is played to its end', async () => {
    const tour = await cutOffInTour();
    if (tour === false) return false;
    await click(tour.page, 'Next');
    return (await toldOf(tour.page, 'All 8 statements match the members’ events. Its faults are healed.')) && tour;
  });
  expect(await page.locator('[data-holds=true]').count()).toBe(8);
  expect(await englishIn(page)).toEqual([]);
  expect(await page.locator('.pl-chart').first().innerText()).toContain('learned slot');
  expect(await inForce()).toEqual([]);
  expect(await barriersOf(page)).toEqual([]);

  const other = await openTab(browser, url, { ...SMALL, locale: 'zh-CN' });
  await other.page.getByText('l2 一个也不知道。').waitFor();
  // Learners at which nobody waits may hear of both slots in one batch.
  expect(await other.page.locator('.pl-chart').first().innerText()).toMatch(/已获知 .*槽位 (0–)?1/);
  expect(await barriersOf(other.page)).toEqual([]);
  expect([...troubles, ...other.troubles]).toEqual([]);
});

test('a tour that was left can be stopped from the playground, and from the page of another tour', async () => {
  for (const place of ['', '?tour=basic']) {
    const { page, served, url } = await eventually('a tour has cut a learner off', cutOffInTour);
    await page.goto(`${served.url}#/play${place}`);
    const running = page.locator('.card', { hasText: 'this one is running' });
    expect(served.url + (await running.getByRole('link').getAttribute('href'))).toBe(url);
    await running.getByRole('button', { name: 'Stop and heal' }).click();
    await running.waitFor({ state: 'detached' });
    expect(await inForce()).toEqual([]);
  }
});

test('a tour starts although the first task has left a fault', async () => {
  const { page, troubles } = await openTab(browser, `${(await serve()).url}#/play`);
  await click(page, 'Cut off acceptor 3');
  await click(page, 'Let me play');
  await page.getByRole('button', { name: 'Bring back acceptor 3' }).waitFor();
  await page.getByRole('link', { name: 'A learner catches up' }).click();
  await click(page, 'Start the tour');
  await page.getByText('All faults in force are healed first').waitFor();
  await click(page, 'Play');
  await page.getByRole('heading', { name: 'Step 1' }).or(page.getByRole('alert')).waitFor();
  expect([await page.getByRole('alert').allInnerTexts(), await inForce(), troubles]).toEqual([[], [], []]);
});

test('a console that stops in the middle of a tour heals its faults', async () => {
  const { served } = await eventually('a tour has cut a learner off', cutOffInTour);
  await served.close();
  expect(await inForce()).toEqual([]);
});

test('a member that is killed through its parent is listed with an end, and healing starts it again', async () => {
  const processes: Processes = {
    signal: (role, id) => cluster.kill(`${role}-${id}`),
    revive: (role, id) => cluster.restart(`${role}-${id}`),
    listFaulted: () =>
      Promise.resolve(cluster.running.includes('acceptor-2') ? [] : [{ role: 'acceptor', id: 2, what: 'kill' }]),
  };
  const { page } = await openTab(browser, `${(await serve({ processes })).url}#/play`);
  await click(page, 'Kill acceptor 2');
  await click(page, 'Let me play');
  await page.getByText(/^ends in/).waitFor();
  await outcome(page, /acceptors 1 and 3 voted/);
  expect(cluster.running).not.toContain('acceptor-2');
  await click(page, 'Bring back acceptor 2');
  await outcome(page, /acceptors 1, 2 and 3 voted/);
});
