/** Goal: the view "Store" has no dead end, also for a user with few rights. Method: a real browser before a real cluster. */
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import type { Browser, Locator, Page } from 'playwright-core';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { Secrets } from '../../services/learner/etcd/secrets.ts';
import { startTestCluster } from '../../services/local/embedded/testing.ts';
import type { TestCluster } from '../../services/local/embedded/testing.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { createStore } from '#shared/client/store/store.ts';
import { LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { barriersOf, englishIn, HANGS_MS, launchBrowser, openTab, patiently, testConsole } from './browser.ts';
import { turnLoginOn } from './users.ts';

let browser: Browser;
let cluster: TestCluster;
let root: StoreClient;
let store: SynodClient['store'];
let served: RunningConsole;
let page: Page;
let troubles: string[];

beforeAll(async () => {
  browser = await launchBrowser();
  cluster = await patiently(() => startTestCluster({ proposers: 1, learners: 1 }));
  const user = { name: 'root', password: 'pw' };
  root = new StoreClient({ addresses: cluster.stores, tls: undefined, user, timeoutMs: HANGS_MS });
  store = createStore(root);
  served = await testConsole({ SYNOD_ENDPOINTS: cluster.endpoints });
});

afterEach(async () => {
  jest.restoreAllMocks();
  for (const context of browser.contexts()) await context.close();
  expect(troubles).toEqual([]);
});

afterAll(async () => {
  root.close();
  await browser.close();
  await served.close();
  await cluster.close();
});

async function open(place: string): Promise<void> {
  ({ page, troubles } = await openTab(browser, `${served.url}#/${place}`));
}

function press(name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).click();
}

function keyRows(): Locator {
  return page.locator('.store-rows .store-name');
}

async function logIn(name: string, password = 'pw'): Promise<void> {
  if ((await page.getByRole('dialog').count()) === 0) await press('Log in to the store');
  await page.getByLabel('User', { exact: true }).fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByLabel('Password').press('Enter');
}

test('a search for a part finds a key that is written after it', async () => {
  await open('store?match=part&find=needle');
  await page.getByText('No key contains this.').waitFor();
  await store.put('hay/needle/1', 'x');
  await keyRows().getByText('hay/needle/1').waitFor();
  await store.delete('hay/needle/1');
  await page.getByText('No key contains this.').waitFor();
});

test('two old versions of a key are compared, and a deletion leads to its proposal', async () => {
  const { revision } = await store.put('story', 'same\none');
  await store.put('story', 'same\ntwo');
  await store.delete('story');
  await store.put('story', 'three');
  await open('store?key=story');
  await page.getByRole('link', { name: 'version 2' }).click();
  await page.getByText('+ three').waitFor();
  await page.getByLabel('Compare with').selectOption({ label: `revision ${revision}` });
  await page.getByText('− one').waitFor();
  expect(await page.locator('del, ins').allTextContents()).toEqual(['− one', '+ two']);
  expect(await barriersOf(page)).toEqual([]);
  await page.getByRole('link', { name: 'deleted' }).click();
  await page.getByText(`This key was deleted at revision ${revision + 2}.`).waitFor();
  await page.getByRole('link', { name: 'how it was chosen' }).click();
  await page.getByText(`delete story rev. ${revision + 2}`).waitFor();
});

test('a key of 9,000 bytes is opened and deleted', async () => {
  const key = `long/${'k'.repeat(8_995)}`;
  await store.put(key, 'its value');
  await open('store?in=long/');
  await keyRows().click();
  await page.getByText('its value', { exact: true }).waitFor();
  await press('Delete');
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
  await page.getByText('This key was deleted').waitFor();
  expect(await store.get(key)).toBeUndefined();
});

test.each(['abc', '0', '70000'])('the id %s of a new acceptor is refused with the rule for ids', async (id) => {
  await open('members?act=add');
  await page.getByLabel('Id', { exact: true }).fill(id);
  await press('Preview');
  expect(await page.getByRole('dialog').getByRole('alert').innerText()).toMatch(
    /^id: must be a whole number from 1 to 65535$/,
  );
});

test('a login is refused while the store has login off', async () => {
  await open('store');
  await logIn('ann');
  await page.getByText('this store has login off').waitFor();
});

describe('with login on', () => {
  beforeAll(async () => {
    for (const ID of [1n, 2n, 3n]) await root.call(LeaseService.leaseGrant, { ID, TTL: 3_600n });
    await store.put('team/job/1', '', { lease: '1' });
    await store.put('secret/job/2', '', { lease: '2' });
    for (const key of ['team/shared', 'secret/shared']) await store.put(key, '', { lease: '3' });
    for (let at = 10; at < 30; at++) await store.put(`apps/${at}`, '');
    await turnLoginOn(cluster.stores, ['team/', 'apps/']);
  });

  test('a user logs in from the page, writes under their name, and logs out; another page stays logged out', async () => {
    await open('store?key=team/shared');
    await page.getByText('The store wants a valid login.').first().waitFor();
    await logIn('root', 'wröng&');
    await page.getByText('the name or the password is wrong').waitFor();
    expect(await barriersOf(page)).toEqual([]);
    await logIn('root');
    await press('Edit');
    await page.getByLabel('New value').fill('edited');
    await press('Review and save');
    await press('Save');
    await page.locator('.store-author').getByText('root').waitFor();
    expect(await page.evaluate('JSON.stringify([localStorage, sessionStorage, location.href])')).not.toContain('pw');
    const other = await openTab(browser, page.url());
    await other.page.getByText('The store wants a valid login.').first().waitFor();
    await press('Log out of the store: root');
    await page.getByText('The store wants a valid login.').first().waitFor();
    expect(await page.content()).not.toContain('edited');
  });

  test('a user with two prefixes sees their keys, changes, leases and locks, and no others', async () => {
    await open('store');
    await logIn('ann');
    await page.getByText('Only keys that your user may read are shown.').waitFor();
    expect(await keyRows().allTextContents()).toEqual(['apps/', 'team/']);
    await page.getByText('22 keys').waitFor();
    await page.getByText('0 changes since').waitFor();
    for (const key of ['secret/new', 'team/new', 'apps/new']) await store.put(key, '');
    await page.getByText('2 changes since').waitFor();
    expect(await page.locator('.store-changes a.mono').allTextContents()).toEqual(['apps/new', 'team/new']);
    await page.getByLabel('How to search').selectOption('part');
    await page.getByLabel('Search in this folder').fill('job');
    await page.getByText('1 match in').waitFor();
    expect(await keyRows().allTextContents()).toEqual(['team/job/1']);

    await page.getByRole('link', { name: 'Leases' }).click();
    await page.getByText('Only the leases of keys that your user may read').waitFor();
    expect(await page.locator('.store-attached').allTextContents()).toEqual([
      'team/job/1',
      'has keys that your user may not read',
    ]);
    expect(await englishIn(page)).toEqual([]);
    await page.getByRole('link', { name: 'Locks and elections' }).click();
    await page.getByText('holds', { exact: true }).waitFor();
    expect(await page.locator('.store-line h3').allTextContents()).toEqual(['team/job']);
    await page.getByRole('link', { name: 'lease', exact: true }).click();
    await page.getByRole('button', { name: 'Revoke 0000000000000001' }).waitFor();

    await page.goto(`${served.url}#/store?in=secret/`);
    await page.getByText('Your store user may not read this.').first().waitFor();
  });

  test('Proposals names the keys of its twenty rows after one login', async () => {
    await open('store');
    await logIn('ann');
    await page.getByText('Only keys that your user may read are shown.').waitFor();
    await page.getByText('0 changes since').waitFor();
    const checks = jest.spyOn(Secrets.prototype, 'isPassword');
    await page.getByRole('link', { name: 'Proposals' }).click();
    await page.getByRole('row', { name: 'put apps/29' }).waitFor();
    expect(await page.getByText('cannot be named').count()).toBe(0);
    expect(checks).toHaveBeenCalledTimes(1);
  });
});
