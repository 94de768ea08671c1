/** Tells the learners how far the backup reaches. `synodctl status` and the metrics have it from them. */
import type { Clock } from '../../shared/base/clock.ts';
import { SynodError } from '../../shared/base/errors.ts';
import type { Log } from '../../shared/base/log.ts';
import { sleep } from '../../shared/base/retry.ts';
import { AWAY_MS, readCatalog, spansOf } from '../../shared/backup/catalog.ts';
import type { Target } from '../../shared/backup/target.ts';
import type { BackupReport, RestorableSpan } from '../../shared/wire/gen/synod/v1/learner.ts';
import type { Follower } from './follower.ts';

export interface ReporterPorts {
  readonly follower: Pick<Follower, 'restorableAt' | 'counts'>;
  readonly target: Target;
  /** To all learners. */
  readonly send: (report: BackupReport) => Promise<void>;
  readonly log: Log;
  readonly clock: Clock;
  readonly unixMs: () => number;
}

const REPORT_MS = 5_000;
/** To list a backup takes hundreds of requests, so its size and its oldest point are only this fresh. */
export const SURVEY_MS = 10 * 60_000;

interface Survey {
  readonly at: number;
  readonly snapshots: number;
  readonly bytes: number;
  /** Brought up to date at each report. */
  readonly spans: RestorableSpan[];
  /** Whether new segments add points. After a lost file they do not, whatever the follower believes. */
  readonly isOpen: boolean;
}

export class Reporter {
  readonly #ports: ReporterPorts;
  #survey: Survey | undefined;

  constructor(ports: ReporterPorts) {
    this.#ports = ports;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, follower } = this.#ports;
    while (!signal.aborted) {
      const hasPoint = follower.restorableAt !== undefined;
      await this.report().catch((error: unknown) => {
        if (!(error instanceof SynodError)) throw error;
        log.warn({ error: error.message }, 'the state of the backup could not be reported');
      });
      // Whoever has just set a backup up is waiting to see it.
      await sleep(clock, hasPoint ? REPORT_MS : REPORT_MS / 10, signal);
    }
  }

  /** Says nothing until there is a point to restore. */
  async report(): Promise<void> {
    const { follower, target, send, clock, unixMs } = this.#ports;
    const { restorableAt, counts } = follower;
    if (restorableAt === undefined) return;
    if (this.#survey?.snapshots !== counts.snapshots || clock.now() - this.#survey.at >= SURVEY_MS)
      this.#survey = await this.#look();
    const { spans, bytes, isOpen } = this.#survey;
    const last = spans.at(-1);
    if (last === undefined) throw new SynodError('DATA_LOSS', `nothing can be restored from ${target.where}`);
    if (isOpen && restorableAt - last.toMs > AWAY_MS) spans.push({ fromMs: restorableAt, toMs: restorableAt });
    else if (isOpen) last.toMs = Math.max(last.toMs, restorableAt);
    const ageMs = Math.max(0, unixMs() - (spans.at(-1) ?? last).toMs);
    await send({ target: target.where, ageMs, bytes, spans });
  }

  async #look(): Promise<Survey> {
    const { follower, target, clock } = this.#ports;
    const { snapshots } = follower.counts;
    const catalog = await readCatalog(target);
    const files = catalog.chains.flatMap(({ segments, bases }) => [...segments, ...bases]);
    return {
      at: clock.now(),
      snapshots,
      bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
      spans: spansOf(catalog).map(({ from, to }) => ({ fromMs: from.time, toMs: to.time })),
      isOpen: (catalog.chains.at(-1)?.bases.length ?? 0) > 0,
    };
  }
}
