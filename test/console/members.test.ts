/**
 * Goal: the view "members" tells the truth, and its acts do what was previewed and nothing else. Method: a real browser before real
 * processes with TLS; the members themselves are asked what happened.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Browser, Locator, Page } from 'playwright-core';
import { filesFor, tlsVariables } from '../../deploy/local/certificates.ts';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { clientHeader } from '../../shared/client/client.ts';
import { connect } from '../../shared/client/index.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { Acceptors } from '../../shared/view/configuration/acceptors.ts';
import { ask } from '../../shared/view/reach.ts';
import { ProposerServiceService as Proposer } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import { Harness, eventually } from '../e2e/cluster.ts';
import { barriersOf, launchBrowser, openTab, testConsole } from './browser.ts';

const TEST_MS = 400_000;
let browser: Browser;
let harness: Harness;
let served: RunningConsole;
let client: SynodClient;
let acceptors: Acceptors;
let env: Record<string, string>;

beforeAll(async () => {
  [browser, harness] = await Promise.all([launchBrowser(), Harness.start({ tls: true, proposers: 2, learners: 1 })]);
  const { cluster, folder } = harness;
  const tls = filesFor(folder, 'operator/admin');
  const endpoints = cluster.members.map(({ role, grpc }) => `${role}=${grpc}`).join(',');
  env = { SYNOD_ENDPOINTS: endpoints, ...tlsVariables(tls) };
  served = await testConsole(env);
  acceptors = new Acceptors({ addresses: cluster.addresses('acceptor'), tls, timeoutMs: 60_000 });
  client = connect({ proposers: cluster.addresses('proposer'), tls, timeoutMs: 120_000 });
  await client.propose('orders', 'first');
}, TEST_MS);

afterAll(async () => {
  client.close();
  await browser.close();
  await served.close();
  await harness.stop();
}, TEST_MS);

function button(within: Page | Locator, name: string): Locator {
  return within.getByRole('button', { name, exact: true });
}

async function quorumsSoFar(): Promise<string[]> {
  return (await acceptors.look()).history.map(({ quorum }) => quorum);
}

/** As the proposers themselves say. */
function leaderOfOrders(): Promise<number> {
  const { cluster } = harness;
  const request = { header: clientHeader(), log: 'orders', after: '', limit: 1, all: false, led: true };
  return eventually('one proposer leads orders', async () => {
    const asked = cluster
      .addresses('proposer')
      .map((at) => ask(cluster, 'proposer', at, Proposer.logs, request, 60_000));
    const ids = (await Promise.all(asked)).flatMap(({ logs }, at) => (logs.length === 0 ? [] : [at + 1]));
    return ids.length === 1 && ids[0];
  });
}

/** A request as the page makes it, past its buttons. */
function post(page: Page, name: string, input: unknown): Promise<unknown> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(input) };
  return page.evaluate(`fetch('api/${name}', ${JSON.stringify(init)}).then((answer) => answer.json())`);
}

test(
  'a what-if is answered without touching the cluster, and its link reproduces it',
  async () => {
    const { page, troubles } = await openTab(browser, `${served.url}#/members`);
    await page.getByRole('checkbox', { name: 'acceptor 1' }).click();
    await page.getByText('What if: The acceptors can decide, but cannot spare acceptor 2 or 3.').waitFor();
    await page.getByRole('checkbox', { name: 'acceptor 3' }).click();
    await page.getByText('What if: No quorum').waitFor();
    await page.getByText('The acceptors can decide, and survive the loss of any one of them.').waitFor();
    expect(await barriersOf(page)).toEqual([]);
    const small = await openTab(browser, page.url(), { viewport: { width: 360, height: 700 }, colorScheme: 'dark' });
    await small.page.getByText('What if: No quorum').waitFor();
    expect(await barriersOf(small.page)).toEqual([]);
    expect([...troubles, ...small.troubles]).toEqual([]);
    await Promise.all([page.close(), small.page.close()]);
  },
  TEST_MS,
);

test(
  'the page of a member shows its own disk and its own certificate',
  async () => {
    const address = `${served.url}#/members?member=acceptor-2`;
    const { page, troubles } = await openTab(browser, address, {
      viewport: { width: 360, height: 700 },
      colorScheme: 'dark',
    });
    const own = new X509Certificate(readFileSync(filesFor(harness.folder, { role: 'acceptor', id: 2 }).cert));
    await page.getByText(/^spiffe:.*\/acceptor\/2$/).waitFor();
    await page.getByText(new Date(own.validTo).toLocaleString('sv').slice(0, 16)).waitFor();
    await page.getByText((await acceptors.look()).present.members[1]!.disk).waitFor();
    expect(await barriersOf(page)).toEqual([]);
    expect(troubles).toEqual([]);
    await page.close();
  },
  TEST_MS,
);

test(
  'a leader is moved as previewed, and not if another one leads than the preview said',
  async () => {
    const from = await leaderOfOrders();
    const to = 3 - from;
    const { page, troubles } = await openTab(browser, `${served.url}#/members`);
    await button(page, 'Move the leader of orders').click();
    expect(await post(page, 'membersMove', { log: 'orders', to, previewed: { from: 9, number: 1 } })).toMatchObject({
      error: { code: 'ABORTED', outcome: 'none' },
    });
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('combobox').selectOption(String(to));
    await dialog.getByText(`Proposer ${to} takes the log over from proposer ${from}.`).waitFor();
    await button(dialog, 'Move').click();
    await dialog.waitFor({ state: 'detached' });
    await page.getByRole('row', { name: `orders proposer ${to}` }).waitFor();
    expect(await leaderOfOrders()).toBe(to);
    expect(troubles).toEqual([]);
    await page.close();
  },
  TEST_MS,
);

test(
  'an acceptor that has lost its disk is shown, and replaced until the change is done',
  async () => {
    const { page, troubles } = await openTab(browser, `${served.url}#/members`);
    const old = (await acceptors.look()).present.members[2]!.disk;
    await harness.end('acceptor', 3);
    await page.getByRole('row', { name: 'acceptor 3 down' }).waitFor();
    await page.getByText('The acceptors can decide, but cannot spare acceptor 1 or 2.').waitFor();
    rmSync(harness.member('acceptor', 3).data!, { recursive: true });
    await harness.cluster.restart('acceptor', 3);
    await page.getByRole('row', { name: 'acceptor 3 lost its disk' }).waitFor();
    await button(page, 'Replace acceptor 3').click();
    const dialog = page.getByRole('dialog');
    await dialog.getByText(`disk ${old} never counts again`).waitFor();
    await dialog.getByRole('row', { name: 'With those that answer not every loss any 1 loss' }).waitFor();
    expect(await barriersOf(page)).toEqual([]);
    expect(await quorumsSoFar()).toHaveLength(1);
    await button(dialog, 'Replace').click();
    await page.getByText('The change is done: 3 of 3 acceptors are complete').waitFor();
    await page.getByText('survive the loss of any one of them').waitFor();
    const { present } = await acceptors.look();
    expect([present.number, present.change, present.members[2]!.disk === old]).toEqual([2, 'replace 3', false]);
    await client.propose('orders', 'second');
    expect(troubles).toEqual([]);
    await page.close();
  },
  TEST_MS,
);

test(
  'an unsafe system gets no preview, and a change is refused if another came after its preview',
  async () => {
    const { page } = await openTab(browser, `${served.url}#/members?act=quorum&quorum=sizes:1,1`);
    const dialog = page.getByRole('dialog');
    await dialog.getByText('have no acceptor in common').waitFor();
    expect(await button(dialog, 'Set').getAttribute('aria-disabled')).toBe('true');
    await button(dialog, 'sizes:3,1,2').click();
    await dialog.getByText('Afterwards, the loss of one more acceptor can stop the cluster.').waitFor();
    await acceptors.apply({ quorum: 'sizes:2,3' });
    await button(dialog, 'Set').click();
    await dialog.getByText(/changed since the preview.*Nothing was changed/).waitFor();
    expect((await quorumsSoFar()).at(-1)).toBe('sizes:2,3,3');
    await button(dialog, 'Preview again').click();
    await dialog.getByText('The quorum system sizes:2,3,3 becomes sizes:3,1,2.').waitFor();
    await button(dialog, 'Set').click();
    await dialog.waitFor({ state: 'detached' });
    await eventually('the system is set', async () => (await quorumsSoFar()).at(-1) === 'sizes:3,1,2');
    await page.close();
  },
  TEST_MS,
);

test(
  'the server of a console without the right refuses every act, also with a valid preview',
  async () => {
    const wish = { verb: 'quorum', quorum: 'sizes:1,3' };
    const { page } = await openTab(browser, `${served.url}#/members`);
    const { previewed } = (await post(page, 'membersPreview', wish)) as { previewed: object };
    const before = await quorumsSoFar();
    const limited = await testConsole(env, { rights: ['write', 'faults'] });
    harness.onStop(() => void limited.close());
    await page.goto(`${limited.url}#/members`);
    expect(await button(page, 'Add an acceptor').getAttribute('aria-disabled')).toBe('true');
    const refused = { error: { code: 'PERMISSION_DENIED', outcome: 'none' } };
    expect(await post(page, 'membersPreview', wish)).toMatchObject(refused);
    expect(await post(page, 'membersChange', { wish, previewed })).toMatchObject(refused);
    expect(await post(page, 'membersMove', { log: 'orders', to: 1, previewed: { from: 2, number: 1 } })).toMatchObject(
      refused,
    );
    expect(await quorumsSoFar()).toEqual(before);
    await page.close();
  },
  TEST_MS,
);
