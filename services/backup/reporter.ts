/**
 * Reports the backup's restorable range and its errors to the learners, which show them in `synodctl status` and their
 * metrics.
 */
import type { Clock } from '#shared/base/clock.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { sleep } from '#shared/base/retry.ts';
import { AWAY_MS, spansOf } from '#shared/backup/catalog.ts';
import { isLost } from '#shared/backup/file.ts';
import type { BackupReport, RestorableSpan } from '#shared/wire/gen/synod/v1/learner.ts';
import type { Follower } from './follower.ts';

export interface ReporterPorts {
  readonly follower: Pick<Follower, 'cluster' | 'restorableAt' | 'counts' | 'failure' | 'survey'>;
  /** The directory or URL of the backup. */
  readonly where: string;
  /** Sends a report to all learners. */
  readonly send: (report: BackupReport) => Promise<void>;
  /** Records in the cluster that a backup is expected. */
  readonly expect: () => Promise<void>;
  readonly log: Log;
  readonly clock: Clock;
  readonly unixMs: () => number;
}

const REPORT_MS = 5_000;
/**
 * How often the follower's state is polled, in milliseconds. A change is reported at once, without waiting for
 * `REPORT_MS`.
 */
const POLL_MS = 250;
/**
 * Surveys (listings of the backup's files) take at most this fraction of the time, because a large backup in S3 needs
 * hundreds of requests.
 */
const SURVEY_PART = 0.02;
/** Maximum time between two surveys, in milliseconds. */
export const SURVEY_MS_MAX = 10 * 60_000;

interface Survey {
  readonly nextAt: number;
  /** The follower's state when the listing began. */
  readonly state: string;
  readonly bytes: number;
  readonly missing: string;
  /** The restorable time ranges. Each report extends the last one to the newest segment. */
  readonly spans: RestorableSpan[];
  /** Whether new segments extend `spans`. After a file is lost, they do not until the next snapshot. */
  readonly isOpen: boolean;
}

export class Reporter {
  readonly #ports: ReporterPorts;
  #survey: Survey | undefined;

  constructor(ports: ReporterPorts) {
    this.#ports = ports;
  }

  /** Reports until the follower has ended. If that ends with an error, reports the error and rejects with it. */
  async runWith(following: Promise<void>): Promise<void> {
    const stop = new AbortController();
    const reporting = this.#run(stop.signal);
    try {
      await Promise.race([following, reporting]).finally(() => {
        stop.abort();
      });
    } catch (error) {
      // Wait for any report in flight, so that it cannot overwrite the final one.
      await reporting;
      await this.report(`synod backup has ended: ${messageOf(error)}`);
      throw error;
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#ports;
    let last = { at: -Infinity, state: '' };
    while (!signal.aborted) {
      if (this.#state !== last.state || clock.now() - last.at >= REPORT_MS) {
        last = { at: clock.now(), state: this.#state };
        await this.report();
      }
      await sleep(clock, POLL_MS, signal);
    }
  }

  /**
   * A fingerprint of the follower's state. It changes on every event except a new segment, and a change triggers a new
   * survey and report.
   */
  get #state(): string {
    const { cluster, counts, failure } = this.#ports.follower;
    return [cluster, counts.snapshots, counts.lost, counts.removed, failure === undefined].join();
  }

  /**
   * Sends one report, and logs a warning if that fails. `ending` is the error with which the process is about to exit.
   */
  async report(ending?: string): Promise<void> {
    const { follower, send, expect } = this.#ports;
    const hasTarget = follower.cluster !== undefined;
    const unlisted = hasTarget ? await this.#refreshSurvey() : undefined;
    const failure = ending ?? follower.failure ?? unlisted;
    // Send nothing while the follower is still starting without errors. Its empty report would replace the previous
    // process's, which says more.
    const sent = hasTarget || failure !== undefined ? send(this.#buildReport(failure ?? '')) : undefined;
    await Promise.all([sent?.catch(this.#warn), expect().catch(this.#warn)]);
  }

  readonly #warn = (error: unknown): void => {
    if (!(error instanceof SynodError)) throw error;
    this.#ports.log.warn({ error: error.message }, 'the state of the backup could not be reported');
  };

  #buildReport(failure: string): BackupReport {
    const { follower, where, unixMs } = this.#ports;
    const { spans = [], bytes = 0, missing = '', isOpen = false } = this.#survey ?? {};
    const [last, newest] = [spans.at(-1), follower.restorableAt];
    if (isOpen && last !== undefined && newest !== undefined) {
      if (newest - last.toMs > AWAY_MS) spans.push({ fromMs: newest, toMs: newest });
      else last.toMs = Math.max(last.toMs, newest);
    }
    const ageMs = Math.max(0, unixMs() - (spans.at(-1)?.toMs ?? 0));
    return { target: where, ageMs, bytes, spans, failure, missing };
  }

  /** Lists the backup's files if a survey is due. Returns the error message if that fails. */
  async #refreshSurvey(): Promise<string | undefined> {
    const { follower, clock } = this.#ports;
    const [state, began] = [this.#state, clock.now()];
    if (this.#survey?.state === state && began < this.#survey.nextAt) return undefined;
    try {
      const catalog = await follower.survey();
      const files = catalog.chains.flatMap(({ segments, bases }) => [...segments, ...bases]);
      this.#survey = {
        nextAt: began + Math.min(SURVEY_MS_MAX, (clock.now() - began) / SURVEY_PART),
        state,
        bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
        missing: catalog.missing[0] ?? '',
        spans: spansOf(catalog).map(({ from, to }) => ({ fromMs: from.time, toMs: to.time })),
        isOpen: (catalog.chains.at(-1)?.bases.length ?? 0) > 0,
      };
      return undefined;
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      // If the whole backup is gone, stop reporting the ranges from the last survey.
      if (isLost(error)) this.#survey = undefined;
      return error.message;
    }
  }
}
