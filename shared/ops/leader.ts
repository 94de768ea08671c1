/** Moves the leader of a log. */
import { clientHeader } from '../client/client.ts';
import { ClientError } from '../client/index.ts';
import { ProposerServiceService } from '../wire/gen/synod/v1/proposer_service.ts';
import type { MoveLeaderResponse } from '../wire/gen/synod/v1/proposer_service.ts';
import { ask, askAny } from './reach.ts';
import type { Reach } from './reach.ts';

/** Resolves once proposer `to` leads the log; 0: any but the one that leads it now. Rejects with a ClientError. */
export function askToLead(reach: Reach, log: string, to: number): Promise<MoveLeaderResponse> {
  const request = { header: clientHeader(), log, to };
  const { moveLeader: method } = ProposerServiceService;
  return askAny(reach, 'proposer', method, request, { repeatable: to !== 0 }).catch((error: unknown) => {
    // Only who leads can move a log, and whoever refused for that names it.
    if (!(error instanceof ClientError) || error.leader === undefined || error.outcome !== 'none') throw error;
    return ask(reach, 'proposer', error.leader, method, request, reach.timeoutMs);
  });
}
