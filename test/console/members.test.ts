/**
 * Goal: the view "members" tells the truth, and its acts do what was previewed and nothing else. Method: a real browser before real
 * processes with TLS; the members themselves are asked what happened. Under load, members may take one another for silent and leaders
 * may move, so previews and acts are repeated until the cluster takes them.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Browser, Locator, Page } from 'playwright-core';
import { filesFor, tlsVariables } from '../../services/local/certificates.ts';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { LOGS_MAX } from '../../services/console/server/overview/poller.ts';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { storeLog } from '#shared/kv/log.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { Acceptors } from '#shared/ops/configuration/acceptors.ts';
import { ask } from '#shared/ops/reach.ts';
import { ProposerServiceService as Proposer } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { Harness, eventually } from '../support/cluster.ts';
import { appears, barriersOf, englishIn, HANGS_MS, launchBrowser, openTab, testConsole, TOKEN } from './browser.ts';

let browser: Browser;
let harness: Harness;
let served: RunningConsole;
let client: SynodClient;
let acceptors: Acceptors;
let env: Record<string, string>;

beforeAll(async () => {
  [browser, harness] = await Promise.all([launchBrowser(), Harness.start({ tls: true, proposers: 2, learners: 2 })]);
  const { cluster, folder } = harness;
  const tls = filesFor(folder, 'operator/admin');
  const endpoints = cluster.members.map(({ role, grpc }) => `${role}=${grpc}`).join(',');
  env = { SYNOD_ENDPOINTS: endpoints, ...tlsVariables(tls) };
  served = await testConsole(env);
  acceptors = new Acceptors({ addresses: cluster.addresses('acceptor'), tls, timeoutMs: HANGS_MS });
  const stores = [harness.member('learner', 1).etcd ?? ''];
  client = connect({ proposers: cluster.addresses('proposer'), stores, tls, timeoutMs: HANGS_MS });
});

afterAll(async () => {
  client.close();
  await browser.close();
  await served.close();
  await harness.stop();
});

function button(within: Page | Locator, name: string): Locator {
  return within.getByRole('button', { name, exact: true });
}

async function current(): Promise<Configuration> {
  return (await acceptors.look()).present;
}

/** As the proposers themselves say. */
function leaderOf(log: string, write: () => Promise<unknown>): Promise<number> {
  const { cluster } = harness;
  const request = { header: clientHeader(), log, after: '', limit: 1, all: false, led: true };
  return eventually(`one proposer leads ${log}`, async () => {
    await write();
    const asked = cluster
      .addresses('proposer')
      .map((at) => ask(cluster, 'proposer', at, Proposer.logs, request, HANGS_MS));
    const ids = (await Promise.all(asked)).flatMap(({ logs }, at) => (logs.length === 0 ? [] : [at + 1]));
    return ids.length === 1 && ids[0];
  });
}

function leaderOfOrders(): Promise<number> {
  return leaderOf('orders', () => client.propose('orders', 'one more'));
}

/** Pauses the processes of these members while `look` runs. */
async function whilePaused(
  role: 'acceptor' | 'learner',
  ids: readonly number[],
  look: () => Promise<void>,
): Promise<void> {
  for (const id of ids) harness.cluster.kill(role, id, 'SIGSTOP');
  try {
    await look();
  } finally {
    for (const id of ids) harness.cluster.kill(role, id, 'SIGCONT');
  }
  await harness.cluster.ready();
}

interface Answer {
  readonly error?: { readonly code: string; readonly outcome: string };
  readonly previewed?: object;
}

/** A request as the page makes it, past its buttons. */
function post(page: Page, name: string, input: unknown): Promise<Answer> {
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${TOKEN}` };
  const init = { method: 'POST', headers, body: JSON.stringify(input) };
  return page.evaluate(`fetch('api/${name}', ${JSON.stringify(init)}).then((answer) => answer.json())`);
}

/** Presses a button of the dialog. Resolves with whether the server did what it asks for. */
async function press(page: Page, name: string): Promise<boolean> {
  const [response] = await Promise.all([
    page.waitForResponse(/api\/members\.(preview|previewMove|change|move)$/),
    button(page.locator('dialog'), name).click(),
  ]);
  return response.ok();
}

/** Whether a new preview has these words. */
async function previews(page: Page, words: RegExp): Promise<boolean> {
  await press(page, 'Preview');
  await page.locator('.members-preview :is(pre, [role=alert])').waitFor();
  return words.test(await page.locator('.members-preview').innerText());
}

/** Previews and confirms, until the acceptors have the configuration after `before`. */
function change(page: Page, name: string, words: RegExp, before: Configuration): Promise<Configuration> {
  return eventually('the change is agreed', async () => {
    const now = await current();
    if (now.number > before.number) return now;
    if ((await previews(page, words)) && (await press(page, name))) {
      await page.locator('dialog').waitFor({ state: 'detached' });
      return eventually('the acceptors report it', () => current().then((next) => next.number > before.number && next));
    }
    return false;
  });
}

test('a what-if shows only its own answer, and its link reproduces it', async () => {
  const { page, troubles } = await openTab(browser, `${served.url}#/members`, {
    viewport: { width: 2560, height: 900 },
  });
  await page.getByRole('checkbox', { name: 'acceptor 1' }).click();
  await page.getByText('What if: The acceptors have a quorum, but cannot spare acceptor 2 or 3.').waitFor();
  await page.getByText('The acceptors have a quorum, and survive the loss of any one of them.').waitFor();
  expect(await barriersOf(page)).toEqual([]);
  await page.route('**/api/members.whatIf', (route) => route.abort());
  await page.getByRole('checkbox', { name: 'acceptor 3' }).click();
  await page.locator('.members-answer').getByText('No answer yet').waitFor();
  expect(await page.getByText('What if:').count()).toBe(0);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.setViewportSize({ width: 360, height: 700 });
  await page.emulateMedia({ colorScheme: 'dark' });
  await page.reload();
  await page.getByText('What if: No quorum').waitFor();
  expect(await barriersOf(page)).toEqual([]);
  expect(troubles).toEqual([]);
  await page.close();
});

test('the page of a member shows its own disk and its own certificate', async () => {
  const { page, troubles } = await openTab(browser, `${served.url}#/members?member=acceptor-2`, {
    viewport: { width: 360, height: 700 },
    colorScheme: 'dark',
  });
  const own = new X509Certificate(readFileSync(filesFor(harness.folder, { role: 'acceptor', id: 2 }).cert));
  await page.getByText(/^spiffe:.*\/acceptor\/2$/).waitFor();
  await page.getByText(new Date(own.validTo).toLocaleString('sv').slice(0, 16)).waitFor();
  await page.getByText((await current()).members[1]!.disk).waitFor();
  expect(await barriersOf(page)).toEqual([]);
  await page.setViewportSize({ width: 1280, height: 900 });
  expect(await barriersOf(page)).toEqual([]);
  expect(troubles).toEqual([]);
  await page.close();
});

test('a link starts no preview and names no address, and a console without the right refuses every act', async () => {
  const { page } = await openTab(browser, `${served.url}#/members?member=none`);
  const sent: unknown[] = [];
  page.on('request', (request) => {
    if (request.url().endsWith('members.preview')) sent.push(request.postDataJSON());
  });
  await page.goto(`${served.url}#/members?act=replace&id=1&address=127.0.0.1:9`);
  await page.getByText('A preview changes nothing.').waitFor();
  await press(page, 'Preview');
  expect(sent).toEqual([{ verb: 'replace', id: 1 }]);
  expect(await post(page, 'members.preview', { verb: 'remove', id: 1, address: '127.0.0.1:9' })).toMatchObject({
    error: { code: 'INVALID_ARGUMENT' },
  });

  const wish = { verb: 'quorum', quorum: 'sizes:1,3' };
  const previewed = await eventually('a preview', async () => (await post(page, 'members.preview', wish)).previewed);
  const before = await current();
  const limited = await testConsole(env, { rights: ['write', 'faults'] });
  try {
    await page.goto(`${limited.url}#/members`);
    expect(await page.getByText('Add an acceptor').getAttribute('aria-disabled')).toBe('true');
    const refused = { error: { code: 'PERMISSION_DENIED', outcome: 'none' } };
    expect(await post(page, 'members.preview', wish)).toMatchObject(refused);
    expect(await post(page, 'members.change', { wish, previewed })).toMatchObject(refused);
    const move = { log: 'orders', to: 1, previewed: { from: 2, number: 1 } };
    expect(await post(page, 'members.move', move)).toMatchObject(refused);
    expect((await current()).id).toBe(before.id);
  } finally {
    await page.close();
    await limited.close();
  }
});

test('a leader is moved as previewed, and not if another one leads than the preview said', async () => {
  const { page, troubles } = await openTab(browser, `${served.url}#/members`);
  await eventually('a move with an old preview is refused', async () => {
    const move = { log: 'orders', to: 3 - (await leaderOfOrders()), previewed: { from: 9, number: 1 } };
    const { error } = await post(page, 'members.move', move);
    expect(error?.outcome).toBe('none');
    return error?.code === 'ABORTED';
  });
  const dialog = page.locator('dialog');
  await eventually('the leader has moved', async () => {
    const from = await leaderOfOrders();
    const to = 3 - from;
    await page.goto(`${served.url}#/members?act=move&log=orders`);
    await dialog.getByText('A preview changes nothing.').waitFor();
    await dialog.getByRole('combobox').selectOption(String(to));
    if (!(await previews(page, new RegExp(`Proposer ${to} takes the log over from proposer ${from}`)))) return false;
    if (!(await press(page, 'Move'))) return false;
    await dialog.waitFor({ state: 'detached' });
    return (await leaderOfOrders()) === to;
  });
  const row = page.locator('.members-leader', { hasText: 'orders' });
  await eventually('the page shows the leader', async () => {
    return appears(row.getByText(`proposer ${await leaderOfOrders()}`).first(), 3_000);
  });
  expect(troubles).toEqual([]);
  await page.close();
});

test('an acceptor that has lost its disk is shown, and replaced with the progress in view, in a small window', async () => {
  const viewport = { width: 360, height: 700 };
  const { page, troubles } = await openTab(browser, `${served.url}#/members`, { viewport });
  const before = await current();
  const old = before.members[2]!.disk;
  await harness.end('acceptor', 3);
  await page.locator('.members-problems').getByText('acceptor 3 does not answer').waitFor();
  await page.getByText('The acceptors have a quorum, but cannot spare acceptor 1 or 2.').waitFor();
  rmSync(harness.member('acceptor', 3).data!, { recursive: true });
  await harness.cluster.restart('acceptor', 3);
  await page.locator('tr', { hasText: /^acceptor 3\s*lost its disk/ }).waitFor();
  expect(await englishIn(page)).toEqual([]);
  expect(
    await page.locator('.members-leader a', { hasText: 'orders' }).evaluate((name) => name.getClientRects().length),
  ).toBe(1);
  await page.getByLabel('Replace acceptor 3').first().click();
  const words = new RegExp(
    `the votes on disk ${old} never count again.*With those that can vote\\s+not every loss\\s+any 1 loss`,
    's',
  );
  await eventually('the preview', () => previews(page, words));
  expect(await barriersOf(page)).toEqual([]);
  expect((await current()).id).toBe(before.id);
  const after = await change(page, 'Replace', words, before);
  expect([after.change, after.members[2]!.disk === old]).toEqual(['replace 3', false]);
  await page.getByText(`Configuration ${after.number}`, { exact: true }).waitFor();
  const notice = page.getByRole('region', { name: `Change to configuration ${after.number}` });
  await notice.getByText('The change is done: 3 of 3 acceptors are complete').waitFor();
  const { y, height } = (await notice.boundingBox())!;
  expect([y >= 0, y + height <= viewport.height]).toEqual([true, true]);
  expect(await englishIn(page)).toEqual([]);
  await page.getByText('survive the loss of any one of them').waitFor();
  await client.propose('orders', 'afterwards');
  expect(troubles).toEqual([]);
  await page.close();
});

test('two acceptors that are paused after that change are a lost quorum, and no change under way', async () => {
  const { page } = await openTab(browser, `${served.url}#/members`);
  await page.getByText('The change is done').waitFor();
  await whilePaused('acceptor', [2, 3], async () => {
    await page.getByRole('status').getByText('Clients cannot read or write: no quorum').waitFor();
    await page.getByText('The acceptors that answer have finished this change.').waitFor();
    expect(await page.locator('main').innerText()).not.toMatch(/under way|are complete|not yet/);
  });
  await page.close();
});

test('with all learners paused, the banner says first what clients cannot do, and only they are blamed', async () => {
  await client.store.put('lamp', 'on');
  const { page } = await openTab(browser, `${served.url}#/overview`);
  await page.getByRole('heading', { name: /^Clients can read and write/ }).waitFor();
  await whilePaused('learner', [1, 2], async () => {
    await page.getByRole('heading', { name: /^Clients cannot read.*: no learner$/ }).waitFor();
    await page.locator('.ov-logs tr', { hasText: /store default.*no learner/ }).waitFor();
    await page.locator('[data-member="proposer-1"]', { hasText: 'waiting' }).waitFor();
    await page.getByText('Only learners know the state of the backup').waitFor();
    expect(await page.locator('.ov-trouble-list').innerText()).not.toMatch(/is not ready|no leader|trimmed/);
  });
  await page.close();
});

test('an unsafe system gets no preview, and a change is refused if another came after its preview', async () => {
  const { page } = await openTab(browser, `${served.url}#/members?act=quorum&quorum=sizes:1,1`);
  const dialog = page.locator('dialog');
  await eventually('the refusal', () => previews(page, /have no acceptor in common/));
  expect(await button(dialog, 'Set').getAttribute('aria-disabled')).toBe('true');
  await button(dialog, 'sizes:3,1,2').click();
  await dialog.getByText('A preview changes nothing.').waitFor();
  await eventually('the preview', () => previews(page, /the loss of one more acceptor can stop the cluster/));
  const between = await eventually('another change', () =>
    acceptors.apply({ quorum: 'sizes:2,3' }).catch(() => undefined),
  );
  expect(await press(page, 'Set')).toBe(false);
  await dialog.getByText(/Preview (the change|it) again.*Nothing was changed/).waitFor();
  const after = await change(page, 'Set', /The quorum system sizes:2,3,3 becomes sizes:3,1,2/, between);
  expect([after.number, after.quorum]).toEqual([between.number + 1, 'sizes:3,1,2']);
  await page.close();
});

test('stores come first and by name, however many logs there are, and their leader can be moved', async () => {
  // These are more logs than the console lists, and their names sort before that of a store's log.
  for (let at = 0; at <= LOGS_MAX; at++) await client.propose(`log-${at}`, 'first');
  const log = storeLog(1);
  const leaderOfStore = (): Promise<number> => leaderOf(log, () => client.store.put('lamp', 'off'));
  await leaderOfStore();
  const { page, troubles } = await openTab(browser, `${served.url}#/overview`);
  await page.locator('.ov-logs').getByText('log-10', { exact: true }).waitFor();
  await page.locator('.ov-logs tbody tr:first-child', { hasText: /^store default\s*proposer/ }).waitFor();
  await page.goto(`${served.url}#/members`);
  const dialog = page.locator('dialog');
  await eventually('the leader has moved', async () => {
    const to = 3 - (await leaderOfStore());
    if (!(await dialog.isVisible()))
      await page.locator('.members-leader').first().getByLabel('Move the leader of default').click();
    await dialog.getByText('Move the leader of store default').waitFor();
    await dialog.getByRole('combobox').selectOption(String(to));
    if (!(await previews(page, /takes the log over/)) || !(await press(page, 'Move'))) return false;
    await dialog.waitFor({ state: 'detached' });
    return (await leaderOfStore()) === to;
  });
  expect(troubles).toEqual([]);
  await page.close();
});
