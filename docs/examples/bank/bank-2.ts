/** The second version of the bank adds transfers. The commands of the first keep their meaning. */
import { defineMachine } from 'synod/machine';
import { z } from 'zod';
import { Account, Cents, bank as first } from './bank.ts';

const { deposit, withdraw } = first.definition.commands;

export const bank = defineMachine({
  ...first.definition,
  version: 2,
  commands: {
    ...first.definition.commands,
    transfer: {
      since: 2,
      input: z.object({ from: Account, to: Account, cents: Cents }),
      apply(tx, { from, to, cents }) {
        withdraw.apply(tx, { from, cents });
        deposit.apply(tx, { to, cents });
      },
    },
  },
});

export const machines = { bank };
