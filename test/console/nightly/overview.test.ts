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
import { acceptorSettings } from '../../../services/acceptor/config.ts';
import type { RunningConsole } from '../../../services/console/server/console.ts';
import { Members } from '../../../services/local/embedded/members.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { FaultyCluster } from '../../../services/local/embedded/test-cluster.ts';
import type { MemberName } from '../../../services/local/embedded/test-types.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { clientHeader } from '#shared/client/client.ts';
import { parseEndpoints } from '#shared/ops/endpoints.ts';
import { ask } from '#shared/ops/reach.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { Fault } from '#shared/wire/codec/fault.ts';
import { eventually } from '../../support/cluster.ts';
import {
  appears,
  barriersOf,
  englishIn,
  HANGS_MS,
  launchBrowser,
  openTab,
  patiently,
  testConsole,
} from '../browser.ts';
import type { Tab } from '../browser.ts';

/** A proposal must outlast several waits for the page. */
const PATIENT = { timeoutMs: 2 * HANGS_MS };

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

/** The leader, once the page names the same one. A stall may move it at any time. */
function shownLeader(): Promise<MemberName> {
  return eventually('the page names the leader', async () => {
    await synod.propose('orders', 'who leads');
    const leader = await cluster.leader('orders', { timeoutMs: 1_000 }).catch(() => undefined);
    if (leader === undefined) return false;
    return (
      (await logLine(spoken(leader))
        .locator('.member', { hasText: spoken(leader) })
        .count()) > 0 && leader
    );
  });
}

beforeAll(async () => {
  members = await patiently(() => Members.start({}, { hasFaults: true }));
  cluster = new FaultyCluster(members, undefined);
  synod = cluster.connect(PATIENT);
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

test('a healthy cluster serves clients, has leaders, and measures round trips', async () => {
  await verdict('Clients can read and write')
    .filter({ hasText: '3 of 3 acceptors can vote, and it takes 2' })
    .waitFor();
  await shownLeader();
  await page.getByRole('link', { name: '<b>a name</b>' }).waitFor();
  for (const to of ['proposer-1', 'learner-2'])
    await page.locator(`[data-from="acceptor-3"][data-to="${to}"]`, { hasText: 'round trip' }).waitFor();
});

test('the backup is shown with its age and its spans, and an old one is a problem', async () => {
  const card = page.getByRole('region', { name: 'Backup' });
  await card.getByText('No learner that answers knows of a backup.').waitFor();
  const [learner] = parseEndpoints(cluster.endpoints, 'the test').of('learner');
  const at = (time: string): number => new Date(`2027-01-05T${time}`).getTime();
  const spans = [
    { fromMs: at('08:00:00'), toMs: at('09:30:05') },
    { fromMs: at('10:00:00'), toMs: at('11:00:00') },
  ];
  const report = (ageMs: number, failure = ''): Promise<unknown> => {
    const request = {
      header: clientHeader(),
      report: { target: 's3://<b>/prod', ageMs, bytes: 2_048, spans, failure, missing: '' },
    };
    return ask({}, 'learner', learner!.address, LearnerServiceService.reportBackup, request, HANGS_MS);
  };
  const backup = { header: clientHeader(), machine: 'stores', command: Buffer.from('{"backup":"expected"}') };
  await ask({}, 'learner', learner!.address, LearnerServiceService.execute, backup, HANGS_MS);
  await card.getByText('A backup is expected, but none has reported').waitFor();
  await report(0, 'the disk is full');
  await card.getByText('The backup fails. the disk is full').waitFor();
  await tells('the backup lacks the last', () => report(3 * 3_600_000));
  await verdict('Clients can read and write, but the backup lacks the last 180 minutes').waitFor();
  await card.getByText('Its newest point is 3 h old.').waitFor();
  await card.getByText('s3://<b>/prod · 2.0 KiB').waitFor();
  expect(await card.getByRole('listitem').allInnerTexts()).toEqual([
    '2027-01-05 10:00:00 – 2027-01-05 11:00:00',
    '2027-01-05 08:00:00 – 2027-01-05 09:30:05',
  ]);
  await report(0);
  await trouble('the backup lacks').waitFor({ state: 'detached' });
});

test('one acceptor down is named and linked; with two down clients cannot read or write, and a proposal waits', async () => {
  await tells('acceptor 2 does not answer', () => cluster.kill('acceptor-2'));
  await verdict('Clients can read and write, but').filter({ hasText: '2 of 3 acceptors can vote' }).waitFor();
  await trouble('acceptor 2 does not answer').locator('a[href="#/members?member=acceptor-2"]').waitFor();
  await cluster.kill('acceptor-3');
  await verdict('Clients cannot read or write: no quorum').waitFor();
  const proposed = Promise.allSettled([synod.propose('orders', 'waits')]);
  await page.locator('.ov-waits li', { hasText: 'orders' }).first().waitFor();
  expect(await barriersOf(page)).toEqual([]);
  // Sentences name the log.
  expect((await englishIn(page)).filter((words) => words.trim() !== 'orders')).toEqual([]);
  const small = await openTab(browser, page.url(), { viewport: { width: 360, height: 700 }, colorScheme: 'dark' });
  await small.page.getByText('acceptor 3 does not answer').waitFor();
  expect(await barriersOf(small.page)).toEqual([]);
  await small.page.close();
  await cluster.restart();
  expect(await proposed).toMatchObject([{ status: 'fulfilled' }]);
});

test('a one-way cut is shown in its direction, and a learner that hears nobody lags', async () => {
  const signs = [
    cell('proposer-1', 'acceptor-3', 'unheard'),
    cell('acceptor-1', 'learner-2', 'unheard'),
    page.locator('[data-member="learner-2"]', { hasText: /\d+ slots? behind/ }),
    // By then an acceptor that only answers would have fallen silent, too.
    trouble('acceptor 3 does not hear proposer 1').filter({ hasText: /for ([6-9]|\d\d) s A one-way partition/ }),
  ];
  const mirrors = [cell('acceptor-3', 'proposer-1', 'heard'), cell('learner-2', 'acceptor-1', 'heard')];
  // A stream that breaks in a stall cannot be opened through the cut, which then goes both ways.
  await eventually('the page shows both cuts', async () => {
    await cluster.heal();
    await cluster.ready(PATIENT);
    for (const sign of signs) await sign.waitFor({ state: 'detached' });
    await cell('proposer-1', 'acceptor-3', 'heard')
      .or(cell('proposer-1', 'acceptor-3', 'slow'))
      .waitFor();
    deafen('acceptor-3', { role: 'proposer', id: 1 });
    deafen('learner-2', { role: 'acceptor', id: undefined }, { role: 'learner', id: undefined });
    await synod.propose('orders', 'unheard');
    for (const sign of [...signs, ...mirrors]) if (!(await appears(sign.first(), 30_000))) return false;
    return true;
  });
});

test('proposers whose connections stand while nothing gets through have no quorum', async () => {
  await cluster.ready(PATIENT);
  await verdict('3 of 3 acceptors can vote').waitFor();
  await cluster.partition(['proposer-1', 'proposer-2'], ['acceptor-1', 'acceptor-2']);
  await verdict('1 of 3 acceptors can vote, and it takes 2').waitFor();
});

test('two acceptors that are cut off on purpose are the whole story', async () => {
  await cluster.ready(PATIENT);
  await cluster.partition(['acceptor-2', 'acceptor-3']);
  const proposed = Promise.allSettled([synod.propose('orders', 'waits')]);
  await verdict('Clients cannot read or write: no quorum').filter({ hasText: 'Faults are injected' }).waitFor();
  await trouble('synodctl fault heal').waitFor();
  // By then, the leader has given up and the learners have noticed.
  await trouble(/acceptor 3 is cut off.*for (1[5-9]|[2-9]\d) s/).waitFor();
  await logLine('no quorum').waitFor();
  expect(await page.locator('main').innerText()).not.toMatch(/Start the|none needed|keeps up|stalled|no leader/i);
  await cluster.heal();
  expect(await proposed).toMatchObject([{ status: 'fulfilled' }]);
});

test('a killed leader is named, and so is its successor; without one the log has no leader', async () => {
  await cluster.ready(PATIENT);
  const killed = await shownLeader();
  await tells(`${spoken(killed)} does not answer`, () => cluster.kill(killed));
  const next = await shownLeader();
  await tells(`: ${spoken(next)} was the last`, () => cluster.kill(next));
  await logLine('no leader').waitFor();
  await verdict('Clients can read, but cannot write: no proposer').waitFor();
});

test('a slow disk is named', async () => {
  await cluster.ready(PATIENT);
  const opened = jest.spyOn(MemoryDisk.prototype, 'list');
  await cluster.restart('acceptor-1');
  const disk = opened.mock.contexts[0] as MemoryDisk;
  await cluster.ready(PATIENT);
  const slow = trouble('acceptor 1 has a slow disk');
  const writeUntil = (count: number): Promise<boolean> =>
    eventually(`the page shows ${count} slow disks`, async () => {
      await synod.propose('orders', 'a sync');
      return (await slow.count()) === count;
    });
  await writeUntil(0);
  disk.gate = ({ kind }) => (kind === 'sync' ? sleep(250) : undefined);
  await writeUntil(1);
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
  await cluster.ready(PATIENT);
  // Acceptors drop only what two learners hold.
  await cluster.kill('learner-2');
  await tells('acceptor 3 has a full journal', async () => {
    // An acceptor that is slow for a moment may miss some of them.
    for (let i = 0; i < 200 && (await trouble('full journal').count()) === 0; i++)
      await synod.propose(`large-${i % 4}`, Buffer.alloc(1_000_000));
  });
  await verdict('2 of 3 acceptors can vote').waitFor();
});
