/** The bank's state machine. Learners load this module, and the other programs import it for its types. */
import { defineMachine } from 'synod/machine';
import { z } from 'zod';

export const Account = z.string().regex(/^\w{1,64}$/);
export const Cents = z.int().min(1).max(1_000_000_000);

export const bank = defineMachine({
  name: 'bank',
  version: 1,
  tables: { accounts: z.int().min(0), paidPeriods: z.int() },
  events: { schema: z.object({ account: Account, change: z.int() }), keep: 100_000 },
  commands: {
    deposit: {
      input: z.object({ to: Account, cents: Cents }),
      apply(tx, { to, cents }) {
        const balance = (tx.accounts.get(to) ?? 0) + cents;
        tx.accounts.set(to, balance);
        tx.emit({ account: to, change: cents });
        return { balance };
      },
    },
    withdraw: {
      input: z.object({ from: Account, cents: Cents }),
      apply(tx, { from, cents }) {
        const balance = (tx.accounts.get(from) ?? 0) - cents;
        if (balance < 0) tx.refuse(`${from} lacks ${-balance} cents`);
        tx.accounts.set(from, balance);
        tx.emit({ account: from, change: -cents });
        return { balance };
      },
    },
    /** Pays 1 % into the account `savings`. A leader that was paused may repeat a period, so each is paid only once. */
    payInterest: {
      input: z.object({ period: z.int() }),
      apply(tx, { period }) {
        if (period <= (tx.paidPeriods.get('last') ?? -1)) return;
        tx.paidPeriods.set('last', period);
        const balance = tx.accounts.get('savings') ?? 0;
        const interest = Math.floor(balance / 100);
        if (interest === 0) return;
        tx.accounts.set('savings', balance + interest);
        tx.emit({ account: 'savings', change: interest });
      },
    },
  },
  queries: {
    balance: (tx, account: string) => tx.accounts.get(account) ?? 0,
  },
});

export const machines = { bank };
