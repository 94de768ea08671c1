/** A real browser before a real console. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';
import pino from 'pino';
import type * as Axe from 'axe-core';
import type * as Playwright from 'playwright-core';
import { RIGHTS } from '../../services/console/api/protocol.ts';
import { startConsole } from '../../services/console/server/console.ts';
import type { ConsoleOptions, RunningConsole } from '../../services/console/server/console.ts';
import { SynodError } from '#shared/base/errors.ts';
import { eventually, ROOT } from '../support/cluster.ts';

const require = createRequire(import.meta.url);

/** Only ends what hangs. */
export const HANGS_MS = 240_000;

/** Every repeat is printed, so that one which hides a bug shows in the output of a run that passes. */
export function noteRepeat(cause: unknown): void {
  process.stderr.write(`A step is repeated after: ${String(cause)}\n`);
}

/** Repeats work that may be done twice while it is late. A cluster gives its start up after 60 s, whatever the caller allows. */
export async function patiently<T>(work: () => Promise<T>): Promise<T> {
  const ifLate = (error: unknown): undefined => {
    const isLate = error instanceof SynodError && (error.outcome === 'unknown' || error.code === 'DEADLINE_EXCEEDED');
    if (!isLate) throw error;
    noteRepeat(error);
    return undefined;
  };
  return (await eventually('the cluster is in time', () => work().then((value) => ({ value }), ifLate))).value;
}

/** Whether Playwright has waited in vain. */
export function isTimeout(error: unknown): boolean {
  return (error as Error).name === 'TimeoutError';
}

/** Whether it appears within `timeout` milliseconds. For attempts that a stall can spoil, and that are made again then. */
export async function appears(locator: Playwright.Locator, timeout: number): Promise<boolean> {
  try {
    await locator.waitFor({ timeout });
    return true;
  } catch (error) {
    if (!isTimeout(error)) throw error;
    noteRepeat(error);
    return false;
  }
}

/** That of `testConsole`, unless its options have another. */
export const TOKEN = 'the-token-of-this-test';

/** Has the pages that open from now on hold the token, as after a sign-in. */
export async function holdToken(holder: Playwright.Page | Playwright.BrowserContext): Promise<void> {
  await holder.addInitScript(`if (origin !== 'null') localStorage.setItem('synod.token /', '${TOKEN}')`);
}

/** A console with all rights on a free port. */
export function testConsole(
  env: ConsoleOptions['env'],
  options: Partial<ConsoleOptions> = {},
): Promise<RunningConsole> {
  const page = join(ROOT, 'dist/services/console/static');
  return startConsole({
    port: 0,
    env,
    rights: RIGHTS,
    page,
    token: TOKEN,
    callTimeoutMs: HANGS_MS / 2,
    log: pino({ level: 'silent' }),
    ...options,
  });
}

/** SYNOD_CHROMIUM, or the one on the PATH. */
export function launchBrowser(): Promise<Playwright.Browser> {
  const { SYNOD_CHROMIUM: named, PATH: path = '' } = process.env;
  const places = path
    .split(delimiter)
    .flatMap((folder) => ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(folder, name)));
  const executablePath = named ?? places.find((place) => existsSync(place));
  if (executablePath === undefined)
    throw new Error(
      'No Chromium is on the PATH. Install it (on Debian: apt install chromium), or name it in SYNOD_CHROMIUM.',
    );
  const { chromium } = require('playwright-core') as typeof Playwright;
  // The browser itself must not look up any name either.
  const args = ['--disable-gpu', '--disable-quic', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'];
  return chromium.launch({ executablePath, args });
}

export interface Tab {
  readonly page: Playwright.Page;
  /** Errors of scripts, violations of the content security policy, and requests to other origins. */
  readonly troubles: string[];
}

/** Opens an address in a browser context of its own: 1280 × 900, light, English and signed in, unless the options say otherwise. */
export async function openTab(
  browser: Playwright.Browser,
  url: string,
  { isSignedIn = true, ...options }: Playwright.BrowserContextOptions & { readonly isSignedIn?: boolean } = {},
): Promise<Tab> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, locale: 'en', ...options });
  page.setDefaultTimeout(HANGS_MS);
  if (isSignedIn) await holdToken(page);
  const troubles: string[] = [];
  page.on('pageerror', (error) => troubles.push(error.message));
  page.on('console', (message) => {
    if (message.text().includes('Content Security Policy')) troubles.push(message.text());
  });
  page.on('request', (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) troubles.push(`a request to ${request.url()}`);
  });
  await page.goto(url);
  return { page, troubles };
}

/** What axe-core holds against the page as it is now, and whether the page is wider than the window. */
export async function barriersOf(page: Playwright.Page): Promise<string[]> {
  await page.evaluate((require('axe-core') as typeof Axe).source);
  const { violations } = await page.evaluate<Axe.AxeResults>('axe.run({ resultTypes: ["violations"] })');
  const isTooWide = await page.evaluate<boolean>('document.documentElement.scrollWidth > innerWidth');
  return [
    ...violations.map(
      ({ id, help, nodes }) =>
        `${id}: ${help}: ${nodes
          .map(({ html }) => html)
          .slice(0, 3)
          .join(' ')}`,
    ),
    ...(isTooWide ? ['the page is wider than the window'] : []),
  ];
}

/** Those that are names, units, commands or paths in Chinese, too. */
const NO_WORDS =
  /synodctl[ a-z-]*|npm start|Synod|Paxos|etcd|English|JSON|CRLF|[KMGT]iB|--[\w-]+|[\w-]+(?:[./][\w#-]+)+/g;

/** Turns the page to Chinese and back. Returns the English words that it showed, outside of code and of what users have named. */
export async function englishIn(page: Playwright.Page): Promise<string[]> {
  await page.getByRole('button', { name: '中文' }).click();
  const back = page.getByRole('button', { name: 'English' });
  await back.waitFor();
  const shown = await page.evaluate<string>(`[...document.querySelectorAll('body *')]
    .filter((each) => each.checkVisibility() && !each.closest('code, pre, bdi, .mono, .source'))
    .flatMap((each) => [...each.childNodes].filter((node) => node instanceof Text).map(({ data }) => data))
    .join('\\n')`);
  await back.click();
  return shown.replaceAll(NO_WORDS, '').match(/[a-z]{3,}[ a-z]*/gi) ?? [];
}
