/** `watch.ts --kills`: the time from the SIGKILL of a leader until the overview shows that it is down. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import type { Cluster } from '../../services/local/cluster.ts';
import type { SynodClient } from '#shared/client/index.ts';

interface Stage {
  /** It shows the overview. */
  readonly page: Page;
  readonly cluster: Cluster;
  readonly client: SynodClient;
  readonly log: string;
  readonly signal: AbortSignal;
}

/** Kills are spread over this many milliseconds, so that they do not keep step with the console's looks. */
const SPREAD_MS = 1_000;

/** Prints each time, and their median. */
export async function timeKills({ page, cluster, client, log, signal }: Stage, kills: number): Promise<void> {
  const times: number[] = [];
  while (times.length < kills && !signal.aborted) {
    await page.locator('.ov-verdict').waitFor();
    await page.locator('[data-kind="unreachable"]').first().waitFor({ state: 'detached' });
    await sleep(Math.random() * SPREAD_MS);
    const { leader } = await client.propose(log, 'who leads?');
    const id = Number(leader);
    // The page notes the time itself: a locator looks only now and then.
    await page.evaluate(`{
      globalThis.told = new Promise((resolve) => {
        const observer = new MutationObserver(() => {
          const troubles = [...document.querySelectorAll('[data-kind="unreachable"]')];
          if (!troubles.some(({ textContent }) => /proposer ${id}(?!\\d)/i.test(textContent))) return;
          observer.disconnect();
          resolve(Date.now());
        });
        observer.observe(document.body, { subtree: true, childList: true, characterData: true });
      });
      null;
    }`);
    const killedAtMs = Date.now();
    if (!cluster.kill('proposer', id, 'SIGKILL')) throw new Error(`the leader, proposer ${id}, does not run`);
    await page.locator('[data-kind="unreachable"]', { hasText: `proposer ${id}` }).waitFor();
    const ms = (await page.evaluate<number>('told')) - killedAtMs;
    process.stdout.write(`kill ${times.push(ms)}: the page told of proposer ${id} after ${ms} ms\n`);
    await cluster.restart('proposer', id);
    await cluster.ready();
  }
  times.sort((a, b) => a - b);
  const middle = (times.length - 1) / 2;
  const median = ((times[Math.floor(middle)] ?? NaN) + (times[Math.ceil(middle)] ?? NaN)) / 2;
  process.stdout.write(`median of ${times.length}: ${median} ms\n`);
}
