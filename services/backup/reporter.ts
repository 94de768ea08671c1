/** Tells the learners how far the backup reaches, and why it fails. `synodctl status` and the metrics have it from them. */
import type { Clock } from '../../shared/base/clock.ts';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import type { Log } from '../../shared/base/log.ts';
import { sleep } from '../../shared/base/retry.ts';
import { AWAY_MS, spansOf } from '../../shared/backup/catalog.ts';
import { isLost } from '../../shared/backup/file.ts';
import type { BackupReport, RestorableSpan } from '../../shared/wire/gen/synod/v1/learner.ts';
import type { Follower } from './follower.ts';

export interface ReporterPorts {
  readonly follower: Pick<Follower, 'cluster' | 'restorableAt' | 'counts' | 'failure' | 'survey'>;
  /** The folder or the URL of the backup. */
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
/** How often the reporter looks for news, which it reports without waiting for REPORT_MS. */
const POLL_MS = 250;
/** To list a large backup in S3 takes hundreds of requests, so listings take at most this part of the time … */
const SURVEY_PART = 0.02;
/** Two surveys are never further apart than this. */
export const SURVEY_MS_MAX = 10 * 60_000;

interface Survey {
  readonly nextAt: number;
  /** The follower's state when the listing began. */
  readonly state: string;
  readonly bytes: number;
  readonly missing: string;
  /** Brought up to date at each report. */
  readonly spans: RestorableSpan[];
  /** Whether new segments add points. After a lost file they do not. */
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
      // A report that is still on its way must not replace the last one.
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

  /** Changes whenever the follower does anything but add a segment. */
  get #state(): string {
    const { cluster, counts, failure } = this.#ports.follower;
    return [cluster, counts.snapshots, counts.lost, counts.removed, failure === undefined].join();
  }

  /** `ending`: why the process is about to end. If the learners cannot be told, that is logged. */
  async report(ending?: string): Promise<void> {
    const { follower, send, expect } = this.#ports;
    const hasTarget = follower.cluster !== undefined;
    const unlisted = hasTarget ? await this.#refreshSurvey() : undefined;
    const failure = ending ?? follower.failure ?? unlisted;
    // A follower that is still starting knows less than the last report of the one before it.
    const sent = hasTarget || failure !== undefined ? send(this.#reportOf(failure ?? '')) : undefined;
    await Promise.all([sent?.catch(this.#warn), expect().catch(this.#warn)]);
  }

  readonly #warn = (error: unknown): void => {
    if (!(error instanceof SynodError)) throw error;
    this.#ports.log.warn({ error: error.message }, 'the state of the backup could not be reported');
  };

  #reportOf(failure: string): BackupReport {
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

  /** Lists the backup if that is due. Returns why it cannot be listed, if so. */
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
      // If the whole backup is gone, the spans of the last listing are no longer true.
      if (isLost(error)) this.#survey = undefined;
      return error.message;
    }
  }
}
