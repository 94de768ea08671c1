/** Goal: the frame of the page works for everybody. Method: a real browser before a console whose cluster is not there. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Browser, Page } from 'playwright-core';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { barriersOf, HANGS_MS, launchBrowser, openTab, testConsole, holdToken, TOKEN } from './browser.ts';

const CROWDED = 'Too many windows of the console are open';

let browser: Browser;
let served: RunningConsole;

beforeAll(async () => {
  browser = await launchBrowser();
  served = await testConsole({ SYNOD_ENDPOINTS: 'proposer=127.0.0.1:1' }, { rights: [] });
});

afterAll(async () => {
  await browser.close();
  await served.close();
});

test('the language and the theme follow the browser, and a choice outlasts a reload', async () => {
  const { page, troubles } = await openTab(browser, served.url, { locale: 'zh-CN', colorScheme: 'dark' });
  await page.getByRole('button', { name: 'English' }).click();
  await page.getByRole('button', { name: 'Light' }).click();
  await page.reload();
  await page.getByRole('button', { name: 'Dark' }).waitFor();
  expect(await page.locator('html').getAttribute('lang')).toBe('en');
  expect(troubles).toEqual([]);
  await page.close();
});

test('a console without the right to hurt does not offer it, and the checks of a page see what they look for', async () => {
  const { page, troubles } = await openTab(browser, `${served.url}#/play`, { viewport: { width: 360, height: 700 } });
  await page.getByRole('heading', { name: 'This console has no such view.' }).waitFor();
  expect(await barriersOf(page)).toEqual([]);
  await page.evaluate(
    `document.querySelector('main').insertAdjacentHTML('beforeend', '<img src="icon.svg" width="900" style="color: red">')`,
  );
  expect((await barriersOf(page)).map((barrier) => barrier.split(':')[0])).toEqual([
    'image-alt',
    'the page is wider than the window',
  ]);
  expect(troubles).toEqual([expect.stringContaining('Content Security Policy')]);
  await page.close();
});

test('more windows than a browser has connections: the last ones say so, requests pass, and a closed window makes room', async () => {
  const context = await browser.newContext({ locale: 'en' });
  context.setDefaultTimeout(HANGS_MS);
  await holdToken(context);
  const open = async (isServed: boolean): Promise<Page> => {
    const page = await context.newPage();
    const feed = isServed ? page.waitForResponse('**/api/overview') : page.getByText(CROWDED).waitFor();
    await Promise.all([page.goto(served.url), feed]);
    return page;
  };
  const pages: Page[] = [];
  for (let at = 0; at < 6; at++) pages.push(await open(at < 4));
  const [first, second, , , fifth, sixth] = pages as [Page, Page, Page, Page, Page, Page];
  const session = `fetch('api/session', { method: 'POST', headers: { 'content-type': 'application/json', authorization: 'Bearer ${TOKEN}' }, body: '{}' })`;
  expect(await sixth.evaluate(`${session}.then(({ status }) => status)`)).toBe(200);
  await Promise.all([first.close(), second.close()]);
  for (const page of [fifth, sixth]) await page.getByText(CROWDED).waitFor({ state: 'hidden' });
  await context.close();
});
