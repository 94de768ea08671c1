import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { clientHeader } from '../../shared/client/client.ts';
import type { TlsFiles } from '../../shared/client/index.ts';
import { ask } from '../../shared/ops/reach.ts';
import type { BackupReport } from '../../shared/wire/gen/synod/v1/learner.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';

export interface Learners {
  readonly addresses: readonly string[];
  readonly tls: TlsFiles | undefined;
}

/** Tells all learners. One that hears it is enough, so this rejects only if none does. */
export async function sendReport(learners: Learners, cluster: string, report: BackupReport): Promise<void> {
  const request = { header: clientHeader(cluster), report };
  const calls = learners.addresses.map((address) =>
    ask(learners, 'learner', address, LearnerServiceService.reportBackup, request, DEFAULT_TIMING.callMs),
  );
  const results = await Promise.allSettled(calls);
  if (results.every(({ status }) => status === 'rejected')) await calls[0];
}
