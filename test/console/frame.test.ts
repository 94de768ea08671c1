/** Goal: the frame of the page works for everybody. Method: a real browser before a console whose cluster is not there. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Browser } from 'playwright-core';
import type { RunningConsole } from '../../services/console/server/console.ts';
import { barriersOf, launchBrowser, openTab, testConsole } from './browser.ts';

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
