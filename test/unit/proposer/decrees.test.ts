/** Goal: short requests for a large decree do not keep a proposer from its other work. Method: the handler, with a decree that is chosen. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { Propose } from '../../../services/proposer/propose.ts';
import type { ProposePorts } from '../../../services/proposer/propose.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import type { CallContext } from '../../../shared/platform/grpc/context.ts';
import { Protocol } from '../../../shared/wire/gen/synod/v1/proposer.ts';
import { ProposeRequest } from '../../../shared/wire/gen/synod/v1/proposer_service.ts';

/** How many of a hundred calls have their answers after one turn of the event loop. All get one in the end. */
async function answeredAtOnce(bytes: number): Promise<number> {
  const entry = encodeEntry({ kind: 'decree', client: 'ab'.repeat(16), payload: new Uint8Array(bytes) });
  const propose = new Propose({
    expected: { cluster: 'c' },
    self: 1,
    intake: { ask: () => Promise.resolve({ kind: 'chosen', slot: 0, entry }) },
    roomFor: () => ({ take: () => undefined, giveBack: () => undefined }),
  } as unknown as ProposePorts);
  const request = {
    ...ProposeRequest.decode(new Uint8Array(0)),
    log: 'd',
    protocol: Protocol.PROTOCOL_BASIC,
    payload: Buffer.of(1),
  };
  let answered = 0;
  const calls = Array.from({ length: 100 }, async () => {
    await propose.propose(request, { source: 'a', timeoutMs: 1_000 } as unknown as CallContext);
    answered++;
  });
  await nextTurn();
  const atOnce = answered;
  await Promise.all(calls);
  return atOnce;
}

test('answers with a large decree take turns, and those with a small one do not', async () => {
  expect(await answeredAtOnce(100_000)).toBeLessThanOrEqual(2);
  expect(await answeredAtOnce(100)).toBe(100);
});
