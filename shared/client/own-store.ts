/** Which store a learner serves, for those who have found a store only by its port. */
import { connect } from '../rpc/connection.ts';
import { writeHeader } from '../wire/codec/header.ts';
import { LearnerServiceService } from '../wire/gen/synod/v1/learner_service.ts';
import { securedBy } from './tls.ts';
import type { TlsFiles } from './tls.ts';

const ANSWER_MS = 2_000;

/** The URL of the default store at a learner; empty if it serves none. Undefined if it does not answer, or does not tell this caller. */
export async function storeUrlAt(learner: string, tls: TlsFiles | undefined): Promise<string | undefined> {
  const header = writeHeader({ cluster: '', configuration: '', role: 'client', id: 0, incarnation: undefined });
  const connection = connect(learner, { secured: securedBy(tls, 'learner') });
  try {
    return (await connection.unary(LearnerServiceService.status, { header }, { timeoutMs: ANSWER_MS })).etcdUrl;
  } catch {
    return undefined;
  } finally {
    connection.close();
  }
}
