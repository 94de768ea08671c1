/**
 * Goal: the overview names the member that is the trouble. Method: a real browser before a real cluster, which gets one trouble after
 * another. Before each, the page does not show it. A busy machine may add troubles of its own, so no test counts them.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import type { Browser, Locator, Page } from 'playwright-core';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { Members } from '../../services/embedded/members.ts';
import { MemoryDisk } from '../../services/embedded/memory-disk.ts';
import { FaultyCluster } from '../../services/embedded/test-cluster.ts';
import type { MemberName } from '../../services/embedded/test-types.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import type { Fault } from '../../shared/wire/codec/fault.ts';
import { barriersOf, launchBrowser, openTab, testConsole } from './browser.ts';
import type { Tab } from './browser.ts';

jest.setTimeout(180_000);

let browser: Browser;
let members: Members;
let cluster: FaultyCluster;
let synod: SynodClient;
let served: RunningConsole;
let tab: Tab;
let page: Page;

const trouble = (words: string | RegExp): Locator => page.locator('.ov-trouble-list li', { hasText: words });
const verdict = (words: string): Locator => page.getByRole('status').filter({ hasText: words });
const cell = (from: string, to: string, state: string): Locator =>
  page.locator(`[data-from="${from}"][data-to="${to}"][data-state="${state}"]`);
const logLine = (words: string): Locator =>
  page.locator('.ov-logs tr', { hasText: 'orders' }).filter({ hasText: words });
const spoken = (name: string): string => name.replace('-', ' ');

/** Drops what this member receives from those. */
function deafen(name: MemberName, ...peers: Fault['peers']): void {
  const { faults } = members.all.find((each) => each.name === name)!.run!.host;
  faults.add({ id: 'deaf', action: { kind: 'cut' }, peers, direction: 'in', forMs: 0 });
}

async function tells(words: string | RegExp, cause: () => unknown): Promise<void> {
  await trouble(words).first().waitFor({ state: 'detached' });
  await cause();
  await trouble(words).first().waitFor();
}

beforeAll(async () => {
  members = await Members.start({}, { hasFaults: true, hasVirtualTime: false });
  cluster = new FaultyCluster(members, false);
  synod = cluster.connect({ timeoutMs: 60_000 });
  await synod.propose('orders', 'first');
  await synod.propose('<b>a name</b>', 'first');
  [browser, served] = await Promise.all([launchBrowser(), testConsole({ SYNOD_ENDPOINTS: cluster.endpoints })]);
  tab = await openTab(browser, `${served.url}#/overview`);
  ({ page } = tab);
});

afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.heal();
  await cluster.restart();
  expect(tab.troubles).toEqual([]);
});

afterAll(async () => {
  await browser.close();
  await served.close();
  await cluster.close();
});

test('a healthy cluster can decide, has leaders, and measures round trips', async () => {
  await verdict('The cluster can decide').filter({ hasText: '3 of 3 acceptors can vote; a value needs 2' }).waitFor();
  await logLine(spoken(await cluster.leader('orders'))).waitFor();
  await page.getByRole('link', { name: '<b>a name</b>' }).waitFor();
  for (const to of ['proposer-1', 'learner-2'])
    await page.locator(`[data-from="acceptor-3"][data-to="${to}"]`, { hasText: 'round trip' }).waitFor();
});

test('one acceptor down is named and linked; with two down the cluster cannot decide, and a proposal waits', async () => {
  await tells('acceptor 2 does not answer', () => cluster.kill('acceptor-2'));
  await verdict('The cluster can decide').filter({ hasText: '2 of 3 acceptors can vote' }).waitFor();
  const link = trouble('acceptor 2 does not answer').getByRole('link');
  expect(await link.getAttribute('href')).toBe('#/members?member=acceptor-2');
  await cluster.kill('acceptor-3');
  const proposed = synod.propose('orders', 'waits');
  await verdict('The cluster cannot decide: no quorum').waitFor();
  await page.locator('.ov-waits li', { hasText: 'orders' }).first().waitFor();
  expect(await barriersOf(page)).toEqual([]);
  const small = await openTab(browser, page.url(), { viewport: { width: 360, height: 700 }, colorScheme: 'dark' });
  await small.page.getByText('acceptor 3 does not answer').waitFor();
  expect(await barriersOf(small.page)).toEqual([]);
  await small.page.close();
  await cluster.restart();
  await proposed;
});

test('a one-way cut is shown in its direction, and a learner that hears nobody lags', async () => {
  await cluster.ready();
  await cell('proposer-1', 'acceptor-3', 'silent').waitFor({ state: 'detached' });
  await tells('acceptor 3 does not hear proposer 1', () => deafen('acceptor-3', { role: 'proposer', id: 1 }));
  await cell('proposer-1', 'acceptor-3', 'silent').waitFor();
  await cell('acceptor-3', 'proposer-1', 'heard').waitFor();
  await tells(/learner 2 lags by \d+ slot/, async () => {
    deafen('learner-2', { role: 'acceptor', id: undefined }, { role: 'learner', id: undefined });
    await synod.propose('orders', 'unheard');
  });
  // By now an acceptor that only answers would have fallen silent, too.
  await trouble('acceptor 3 does not hear proposer 1').filter({ hasText: 'A one-way cut' }).waitFor();
  await cell('acceptor-1', 'learner-2', 'silent').waitFor();
  await cell('learner-2', 'acceptor-1', 'heard').waitFor();
});

test('proposers whose connections stand while nothing gets through have no quorum', async () => {
  await verdict('The cluster can decide').waitFor();
  await cluster.partition(['proposer-1', 'proposer-2'], ['acceptor-1', 'acceptor-2']);
  await verdict('No proposer is connected to enough acceptors').waitFor();
});

test('a killed leader is named, and so is its successor; without one the log has no leader', async () => {
  await cluster.ready();
  const killed = await cluster.leader('orders');
  await logLine(spoken(killed))
    .locator('.member', { hasText: spoken(killed) })
    .waitFor();
  await tells(`${spoken(killed)} does not answer`, () => cluster.kill(killed));
  await synod.propose('orders', 'after');
  const next = await cluster.leader('orders');
  await logLine(`${spoken(next)} took over from ${spoken(killed)}`).waitFor();
  await tells(`no leader: ${spoken(next)} was the last`, () => cluster.kill(next));
  await logLine('no leader').waitFor();
  await verdict('The cluster cannot decide: no proposer').waitFor();
});

test('a slow disk is named', async () => {
  const opened = jest.spyOn(MemoryDisk.prototype, 'list');
  await cluster.restart('acceptor-1');
  const disk = opened.mock.contexts[0] as MemoryDisk;
  await cluster.ready();
  await tells('acceptor 1 has a slow disk', async () => {
    disk.gate = ({ kind }) => (kind === 'sync' ? sleep(250) : undefined);
    for (const value of ['a', 'b', 'c']) await synod.propose('orders', value);
  });
  disk.gate = () => undefined;
});

test('a recording is shown at its end, or at the moment that the address names', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'synod-overview-'));
  const recording = join(folder, 'trace.jsonl');
  const taken = (id: number, ms: number): string =>
    JSON.stringify({
      ...{ wallMs: 1e12 + ms, atMs: ms, sequence: 1, member: `proposer ${id}` },
      ...{ kind: 'leader', word: 'taken', log: 'orders', ballot: `${id}.p${id}.00000000` },
    });
  await writeFile(recording, `${taken(1, 0)}\n${taken(2, 5_000)}\n`);
  const shown = await testConsole({}, { recording });
  const { page: own, troubles } = await openTab(browser, shown.url);
  await own.getByRole('row', { name: 'proposer 2 took over from proposer 1' }).waitFor();
  await own.getByRole('slider').fill('1000');
  await own.getByRole('row', { name: '1.p1.00000000' }).waitFor();
  await own.reload();
  await own.getByRole('row', { name: '1.p1.00000000' }).waitFor();
  expect(await barriersOf(own)).toEqual([]);
  expect(troubles).toEqual([]);
  await own.close();
  await shown.close();
  await rm(folder, { recursive: true });
});

test('a full journal is named', async () => {
  const parse = acceptorSettings.parse.bind(acceptorSettings);
  const small = { 'journal.segment.bytes': '16MiB', 'journal.bytes.max': '32MiB' };
  jest.spyOn(acceptorSettings, 'parse').mockImplementation((given) => parse({ ...(given as object), ...small }));
  await cluster.restart('acceptor-3');
  // Acceptors drop only what two learners hold.
  await cluster.kill('learner-2');
  await tells('acceptor 3 has a full journal', async () => {
    for (let i = 0; i < 40 && (await trouble('full journal').count()) === 0; i++)
      await synod.propose(`large-${i % 4}`, Buffer.alloc(1_000_000));
  });
  await verdict('2 of 3 acceptors can vote').waitFor();
});
