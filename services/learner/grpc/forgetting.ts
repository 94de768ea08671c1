/** Passes an operator's ForgetLearner on to the acceptors, which keep the list of members (R18). */
import { SynodError } from '#shared/base/errors.ts';
import type { Member } from '#shared/host/member.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import type { ForgetLearnerRequest, ForgetLearnerResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';

/** Timeout for each acceptor, in milliseconds. An acceptor waits up to a second for the others before it responds. */
const TIMEOUT_MS = 4_000;

/** Tries the acceptors one by one, connected ones first, until one responds. */
export async function forgetLearner(
  request: ForgetLearnerRequest,
  acceptors: readonly Pick<Member, 'id' | 'connection'>[],
  header: Header,
): Promise<ForgetLearnerResponse> {
  const failures: string[] = [];
  for (const { id, connection } of acceptors.toSorted((a, b) => Number(b.connection.isUp) - Number(a.connection.isUp)))
    try {
      return await connection.unary(AcceptorServiceService.forget, { ...request, header }, { timeoutMs: TIMEOUT_MS });
    } catch (error) {
      if (!(error instanceof SynodError) || !['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code)) throw error;
      failures.push(`acceptor ${id}: ${error.message}`);
    }
  throw new SynodError('UNAVAILABLE', `the learner may still be listed; try again (${failures.join('; ')})`, 'unknown');
}
