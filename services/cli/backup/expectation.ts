/** `synodctl backup expect` and `backup forget`: record whether status and alerts should warn when no backup works. */
import type { ClusterFacts } from '#shared/machine/cluster-facts.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { executeBytes } from '../commands/machine.ts';
import { OK } from '../context.ts';
import type { Context } from '../context.ts';

const MESSAGES = {
  expected: 'A backup is expected: status and the alerts warn while none works.',
  none: 'No backup is expected any more. If synod backup still runs, it undoes this within seconds.',
} as const;

export async function setExpectation(backup: keyof typeof MESSAGES, context: Context): Promise<number> {
  const facts: ClusterFacts = { backup };
  await executeBytes('stores', encodeJson(facts), context);
  context.print(facts, () => MESSAGES[backup]);
  return OK;
}
