/**
 * What `synod backup` has last said of its backup. A learner only passes it on, so that `synodctl status` and the
 * metrics tell of a backup that has died, too. It is kept in memory: in a log, each report would have to be backed up.
 * Only the fact that a backup is expected is replicated, so that a missing report is noticed after a restart.
 */
import type { Clock } from '../../shared/base/clock.ts';
import { shortened, SynodError } from '../../shared/base/errors.ts';
import type { ClusterFacts } from '../../shared/machine/cluster-facts.ts';
import type { BackupReport } from '../../shared/wire/gen/synod/v1/learner.ts';

const SPANS_MAX = 100;

export class ReportedBackup {
  readonly #clock: Clock;
  readonly #readFacts: () => ClusterFacts;
  /** `pointAt`: the newest point that can be restored, by this process's clock. */
  #last: { readonly report: BackupReport; readonly pointAt: number } | undefined;

  constructor(clock: Clock, readFacts: () => ClusterFacts) {
    this.#clock = clock;
    this.#readFacts = readFacts;
  }

  get isExpected(): boolean {
    try {
      return this.#readFacts().backup === 'expected';
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      // The log that holds the fact is stopped at this learner. The status must still answer, because it reports that.
      return this.#last !== undefined;
    }
  }

  /** Of backups in several places, the one with the newest point counts. */
  take(report: BackupReport): void {
    const target = shortened(report.target);
    const pointAt = this.#clock.now() - report.ageMs;
    if (this.#last !== undefined && this.#last.report.target !== target && this.#last.pointAt > pointAt) return;
    const [failure, missing] = [shortened(report.failure), shortened(report.missing)];
    this.#last = { report: { ...report, target, failure, missing, spans: report.spans.slice(-SPANS_MAX) }, pointAt };
  }

  /** The last report, with the age that it has now. Undefined also after an operator has withdrawn the backup. */
  get report(): BackupReport | undefined {
    const last = this.isExpected ? this.#last : undefined;
    return last && { ...last.report, ageMs: Math.round(this.#clock.now() - last.pointAt) };
  }

  gauges(
    wallMs: () => number,
  ): Record<`backup_${'expected' | 'failing' | 'timestamp_seconds' | 'bytes'}`, () => number> {
    return {
      backup_expected: () => Number(this.isExpected),
      backup_failing: () => Number((this.report?.failure ?? '') !== ''),
      backup_timestamp_seconds: () => {
        const { report } = this;
        return report === undefined || report.spans.length === 0 ? 0 : Math.round((wallMs() - report.ageMs) / 1_000);
      },
      backup_bytes: () => this.report?.bytes ?? 0,
    };
  }
}
