import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { clientHeader } from '#shared/client/client.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { ClusterFacts } from '#shared/machine/cluster-facts.ts';
import { ask } from '#shared/ops/reach.ts';
import type { BackupReport } from '#shared/wire/gen/synod/v1/learner.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';

export interface Learners {
  readonly addresses: readonly string[];
  readonly tls: TlsFiles | undefined;
}

/** Sends the report to all learners. Rejects only if none of them accepts it. */
export async function sendReport(learners: Learners, cluster: string, report: BackupReport): Promise<void> {
  const request = { header: clientHeader(cluster), report };
  const calls = learners.addresses.map((address) =>
    ask(learners, 'learner', address, LearnerServiceService.reportBackup, request, DEFAULT_TIMING.callMs),
  );
  const results = await Promise.allSettled(calls);
  if (results.every(({ status }) => status === 'rejected')) await calls[0];
}

/** Records in the cluster that it should have a backup, unless that is already recorded. Tries the learners in turn. */
export async function expectBackup(learners: Learners, cluster: string): Promise<void> {
  const request = { header: clientHeader(cluster), machine: 'stores' };
  const question = { ...request, question: encodeJson({}), linearizable: false };
  const command = { ...request, command: encodeJson({ backup: 'expected' } satisfies ClusterFacts) };
  const { callMs } = DEFAULT_TIMING;
  for (const address of learners.addresses)
    try {
      const { answer } = await ask(learners, 'learner', address, LearnerServiceService.ask, question, callMs);
      if ((decodeJson(answer) as ClusterFacts).backup !== 'expected')
        await ask(learners, 'learner', address, LearnerServiceService.execute, command, callMs);
      return;
    } catch (error) {
      if (address === learners.addresses.at(-1)) throw error;
    }
}
