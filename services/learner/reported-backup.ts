/**
 * The latest report from `synod backup`. A learner relays it in `synodctl status` and its metrics, so that a backup
 * process that has died is noticed too. Reports are kept only in memory, because each one written to a log would itself
 * have to be backed up. Only the fact that a backup is expected is replicated, so that a missing report is noticed
 * after a restart.
 */
import type { Clock } from '#shared/base/clock.ts';
import { shortened, SynodError } from '#shared/base/errors.ts';
import type { ClusterFacts } from '#shared/machine/cluster-facts.ts';
import type { BackupReport } from '#shared/wire/gen/synod/v1/learner.ts';

const SPANS_MAX = 100;

export class ReportedBackup {
  readonly #clock: Clock;
  readonly #readFacts: () => ClusterFacts;
  /** The latest report. `pointAt` is the time of the newest restorable point, on this process's clock. */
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
      // The log that holds this fact is stopped here. Guess instead of throwing, because the status must still be
      // served to report that stop.
      return this.#last !== undefined;
    }
  }

  /** Stores a report. If backups to several targets are reporting, the one with the newest restorable point is kept. */
  take(report: BackupReport): void {
    const target = shortened(report.target);
    const pointAt = this.#clock.now() - report.ageMs;
    if (this.#last !== undefined && this.#last.report.target !== target && this.#last.pointAt > pointAt) return;
    const [failure, missing] = [shortened(report.failure), shortened(report.missing)];
    this.#last = { report: { ...report, target, failure, missing, spans: report.spans.slice(-SPANS_MAX) }, pointAt };
  }

  /**
   * The latest report, with its age brought up to date. Undefined if there is none, or if an operator has withdrawn the
   * backup.
   */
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
