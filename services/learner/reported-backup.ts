/**
 * What `synod backup` has last said of its backup. A learner only passes it on, so that `synodctl status` and the
 * metrics tell of a backup that has died, too. It is kept in memory: in a log, each report would have to be backed up.
 */
import type { Clock } from '../../shared/base/clock.ts';
import { shortened } from '../../shared/base/errors.ts';
import type { BackupReport } from '../../shared/wire/gen/synod/v1/learner.ts';

const SPANS_MAX = 100;

export class ReportedBackup {
  readonly #clock: Clock;
  /** `pointAt`: the newest point that can be restored, by this process's clock. */
  #last: { readonly report: BackupReport; readonly pointAt: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Of backups in several places, the one with the newest point counts. */
  take(report: BackupReport): void {
    const target = shortened(report.target);
    const pointAt = this.#clock.now() - report.ageMs;
    if (this.#last !== undefined && this.#last.report.target !== target && this.#last.pointAt > pointAt) return;
    this.#last = { report: { ...report, target, spans: report.spans.slice(-SPANS_MAX) }, pointAt };
  }

  /** With the age that it has now. */
  get report(): BackupReport | undefined {
    const last = this.#last;
    return last && { ...last.report, ageMs: Math.round(this.#clock.now() - last.pointAt) };
  }

  gauges(wallMs: () => number): Record<'backup_timestamp_seconds' | 'backup_bytes', () => number> {
    return {
      backup_timestamp_seconds: () => {
        const { report } = this;
        return report === undefined ? 0 : Math.round((wallMs() - report.ageMs) / 1_000);
      },
      backup_bytes: () => this.#last?.report.bytes ?? 0,
    };
  }
}
