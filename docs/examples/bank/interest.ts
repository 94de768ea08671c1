/** The job of the leader. Of all copies of the program, one pays the interest of each period. */
import { setInterval } from 'node:timers/promises';
import type { SynodClient } from 'synod/client';
import { bank } from './bank.ts';

export function payInterest(synod: SynodClient, name: string, periodMs: number, signal: AbortSignal): Promise<void> {
  return synod.election('bank-interest').run(
    name,
    async (lead) => {
      for await (const _ of setInterval(periodMs, undefined, { signal: lead.signal }))
        await synod.machine(bank).payInterest({ period: Math.floor(Date.now() / periodMs) });
    },
    { signal },
  );
}
