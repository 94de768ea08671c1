import { Sessions } from '#shared/machine/sessions.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { atOnce } from '#shared/kv/steps.ts';

/** The session table of a log, as a new leader gets it from a learner. */
export function sessionTable(replica: Replica, log: string): Sessions {
  const table = atOnce(replica.sessionsAtLeast(log, 0));
  if (table === undefined) throw new Error(`log "${log}" has no session table`);
  return Sessions.import(table.bytes);
}
