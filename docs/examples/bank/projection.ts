/** Keeps a statement of each account in the store, where any client of etcd can read and watch it. */
import type { SynodClient } from 'synod/client';
import { bank } from './bank.ts';

export interface Statement {
  readonly balance: number;
  readonly bookings: number;
}

export async function project(synod: SynodClient, signal: AbortSignal): Promise<void> {
  const consumer = synod.consumer('statements', { events: bank, signal });
  for await (const emitted of consumer) {
    const key = `statements/${emitted.event.account}`;
    const stored = await synod.store.get(key);
    const { balance, bookings } = stored ? (JSON.parse(stored.text) as Statement) : { balance: 0, bookings: 0 };
    const value = JSON.stringify({ balance: balance + emitted.event.change, bookings: bookings + 1 });
    // The statement and the position change together, so each event counts once, however many copies of this run.
    await consumer.commit(emitted, { then: [{ put: key, value }] });
  }
}
