/** Follows the traces and the histories of a running cluster: once for all pages, and only while a page looks. */
import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../../shared/base/errors.ts';
import { DEFAULT_TIMING } from '../../../../shared/base/timing.ts';
import { clientHeader } from '../../../../shared/client/client.ts';
import { parseProposalId } from '../../../../shared/client/proposal-id.ts';
import { TraceMerger, followTrace, SETTLE_MS } from '../../../../shared/client/trace.ts';
import type { Place } from '../../../../shared/ops/endpoints.ts';
import { withPresentAcceptors } from '../../../../shared/ops/gather.ts';
import { sendingOf } from '../../../../shared/ops/history.ts';
import { ask } from '../../../../shared/ops/reach.ts';
import type { Reach } from '../../../../shared/ops/reach.ts';
import { text } from '../../../../shared/ops/language.ts';
import type { ProposalRecord } from '../../../../shared/wire/gen/synod/v1/history.ts';
import { HistoryRequest, ProposerServiceService } from '../../../../shared/wire/gen/synod/v1/proposer_service.ts';
import type { HistoryResponse } from '../../../../shared/wire/gen/synod/v1/proposer_service.ts';
import { EntryKind } from '../../../../shared/wire/gen/synod/v1/values.ts';
import type { Listing } from '../../api/proposals.ts';
import type { Setting } from '../route.ts';
import { Joiner } from './joiner.ts';
import { Roster, clockLead } from './roster.ts';
import type { Source } from './source.ts';
import type { Recorded } from './story.ts';
import { memo } from '../../../../shared/process/memo.ts';

const STORIES_MAX = 2_000;
/** Limit for the records that are asked of one proposer at a time. */
const RECORDS_MAX = 50;
/** Limits for events that wait to be put in order, and for sent messages that are kept for it. */
const WAITING_MAX = 20_000;
const SENT_MAX = 2_000;
/** How long a page waits for members that do not answer. */
const START_MS_MAX = 2_000;
/** Drops are reported for this long after the last one. */
const BUSY_MS = 2 * DEFAULT_TIMING.callMs;

export class LiveSource implements Source {
  readonly joiner = new Joiner(STORIES_MAX);
  readonly run = randomBytes(3).toString('hex');
  readonly isLive = true;
  readonly #setting: Setting;
  #pages = 0;
  #following: Following | undefined;
  #linger: NodeJS.Timeout | undefined;
  #lookingUp: Promise<unknown> = Promise.resolve();

  constructor(setting: Setting) {
    this.#setting = setting;
    setting.stopping.addEventListener('abort', this.#stop, { once: true });
  }

  now(): number {
    return Date.now();
  }

  coverage(): Listing['coverage'] {
    const { dropped = 0, droppedAtMs = 0, unlisted = 0, rate = 0 } = this.#following ?? {};
    const { all = 0, followed = 0 } = this.#following?.roster.counts ?? {};
    const [events, records, speed] = [dropped, unlisted, Math.round(rate)].map((count) => count.toLocaleString('en'));
    const parts = [text(`Following ${followed} of ${all} members`, `正在跟踪 ${all} 个成员中的 ${followed} 个`)];
    if (rate >= 1.5) parts.push(text(`${speed} proposals a second`, `每秒 ${speed} 个提案`));
    const isSample = Date.now() - droppedAtMs < BUSY_MS;
    if (isSample) parts.push(text('this is a sample', '当前为抽样'));
    if (dropped > 0)
      parts.push(
        text(`${events} events beyond the trace’s budget not reported`, `${events} 个事件超出跟踪预算，未上报`),
      );
    if (unlisted > 0) parts.push(text(`${records} records not read`, `${records} 条记录未读取`));
    const health = followed === 0 ? 'bad' : followed < all ? 'warn' : isSample ? 'unknown' : 'good';
    return { health, told: text(parts.map(({ en }) => en).join(' · '), parts.map(({ zh }) => zh).join(' · ')) };
  }

  async watch(signal: AbortSignal): Promise<void> {
    if (signal.aborted || this.#setting.stopping.aborted) return;
    this.#pages++;
    clearTimeout(this.#linger);
    const leave = (): void => {
      // A page that changes its filter closes one feed and opens the next.
      if (--this.#pages === 0) this.#linger = setTimeout(this.#stop, 3 * DEFAULT_TIMING.tickMs).unref();
    };
    signal.addEventListener('abort', leave, { once: true });
    this.#following ??= new Following(this.#setting, this.joiner);
    await this.#following.started;
  }

  /** One at a time, however many pages ask. */
  async lookUp(given: string, signal: AbortSignal): Promise<void> {
    const id = parseProposalId(given);
    if (id === undefined) return;
    const client = Buffer.from(id.client, 'hex');
    const done = this.#lookingUp.then(async () => {
      if (signal.aborted) return;
      const reach = await this.#setting.reach();
      const asked = reach.endpoints.of('proposer').map(async (place) => {
        const answer = await historyOf(reach, place, { ...id, client });
        for (const record of answer?.records.toReversed() ?? []) this.joiner.record(recordedOf(place, answer, record));
      });
      await Promise.all(asked);
    });
    this.#lookingUp = done.catch(() => undefined);
    await done;
  }

  readonly #stop = (): void => {
    this.#following?.stop();
    this.#following = undefined;
  };
}

/** From the first page that looks until the last one has gone. */
class Following {
  readonly started: Promise<unknown>;
  readonly roster: Roster;
  dropped = 0;
  droppedAtMs = 0;
  /** Records that were not read, because more proposals ended than one answer holds. */
  unlisted = 0;
  /** Proposals a second. */
  rate = 0;
  readonly #setting: Setting;
  readonly #joiner: Joiner;
  readonly #stop = new AbortController();
  readonly #merger = new TraceMerger(SETTLE_MS, SENT_MAX);
  readonly #timer: NodeJS.Timeout;
  /** The addresses that are followed, or being tried. */
  readonly #open = new Set<string>();
  /** By address: how far a proposer's history has been read, and the proposals of its clients until then. */
  #read = new Map<string, { ended: number; proposals: number; atMs: number }>();
  #hasGap = false;

  constructor(setting: Setting, joiner: Joiner) {
    this.#setting = setting;
    this.#joiner = joiner;
    setMaxListeners(0, this.#stop.signal);
    this.roster = new Roster(joiner);
    this.#timer = setInterval(() => this.#join(performance.now()), DEFAULT_TIMING.heartbeatMs);
    this.started = new Promise((resolve) => void this.#poll(resolve));
  }

  stop(): void {
    this.#stop.abort();
    clearInterval(this.#timer);
    this.#join(Infinity);
    // What still waits will end unseen.
    this.#joiner.gap(0);
  }

  #join(now: number): void {
    if (this.#hasGap) this.#joiner.gap((this.droppedAtMs = Date.now()));
    this.#hasGap = false;
    for (const event of this.#merger.take(now)) this.#joiner.event(event);
    this.#joiner.showStuck(Date.now());
  }

  async #poll(onStarted: (value: unknown) => void): Promise<void> {
    const { signal } = this.#stop;
    // Undefined until the acceptors have been changed.
    const current = memo(async () => {
      const reach = await this.#setting.reach();
      const changed = await withPresentAcceptors(reach, { standbys: false });
      return changed === reach ? undefined : changed;
    }, 2 * DEFAULT_TIMING.callMs);
    while (!signal.aborted) {
      try {
        const [reach, changed] = await Promise.all([this.#setting.reach(), current()]);
        const places = [
          ...(changed ?? reach).endpoints.of('acceptor'),
          ...reach.endpoints.places.filter(({ role }) => role !== 'acceptor'),
        ];
        if (!this.#stop.signal.aborted) this.roster.keepOnly(places);
        const tried = Promise.all(places.map((place) => this.#try(place, reach)));
        const [records] = await Promise.all([
          this.#histories(reach),
          Promise.race([tried, pause(START_MS_MAX, signal)]),
        ]);
        onStarted(undefined);
        // The events of these proposals come first.
        await pause(DEFAULT_TIMING.tickMs / 2, signal);
        for (const record of records) this.#joiner.record(record);
      } catch (error) {
        this.#joiner.tell({ log: '', health: 'bad', told: text(messageOf(error)), atMs: Date.now() });
        onStarted(undefined);
      }
      await pause(DEFAULT_TIMING.tickMs / 2, signal);
    }
  }

  /** Resolves when the member is followed, or has failed. */
  #try(place: Place, { tls }: Reach): Promise<void> {
    const { signal } = this.#stop;
    if (this.#open.has(place.address) || signal.aborted) return Promise.resolve();
    this.#open.add(place.address);
    return new Promise((resolve) => {
      void this.#follow(place, tls, resolve).finally(() => {
        this.#open.delete(place.address);
        resolve();
      });
    });
  }

  async #follow(place: Place, tls: Reach['tls'], onFollowed: () => void): Promise<void> {
    const { signal } = this.#stop;
    let isFollowed = false;
    let why = place.listening ? 'its trace ended' : `nothing listens at ${place.address}`;
    try {
      if (!place.listening) return;
      const follower = followTrace(place.address, { tls, signal, values: true, stores: true, queueEvents: 2_048 });
      this.roster.followed(place.address, await follower.ready);
      isFollowed = true;
      onFollowed();
      const leadOf = clockLead();
      let dropped = 0;
      for await (const event of follower) {
        // No event happens after it has arrived here. A clock that is behind is corrected by the messages of each story.
        const aheadMs = leadOf(event.wallMs - Date.now(), performance.now());
        const isFull = this.#merger.length >= WAITING_MAX;
        const missing = follower.dropped - dropped + Number(isFull);
        dropped = follower.dropped;
        this.dropped += missing;
        this.#hasGap ||= missing > 0;
        if (!isFull) this.#merger.push({ ...event, wallMs: event.wallMs - aheadMs }, performance.now());
      }
    } catch (error) {
      why = messageOf(error);
    } finally {
      // Its last events come first.
      if (isFollowed && !signal.aborted) this.#join(Infinity);
      if (!signal.aborted) this.roster.lost(place, why);
    }
  }

  /** The records that are new since the last call, the oldest first. */
  async #histories(reach: Reach): Promise<Recorded[]> {
    const places = reach.endpoints.of('proposer');
    const answers = await Promise.all(places.map((place) => historyOf(reach, place, {})));
    const before = this.#read;
    this.#read = new Map();
    this.rate = 0;
    const records = places.flatMap((place, at) => {
      const [answer, last] = [answers[at], before.get(place.address)];
      if (answer === undefined) return [];
      const { ended, uptimeMs: atMs, counts } = answer;
      const proposals = counts.reduce((sum, { count }) => sum + count, 0);
      this.#read.set(place.address, { ended, proposals, atMs });
      if (last === undefined || ended < last.ended || atMs <= last.atMs) return [];
      this.rate += (Math.max(0, proposals - last.proposals) * 1_000) / (atMs - last.atMs);
      this.unlisted += Math.max(0, ended - last.ended - RECORDS_MAX);
      return answer.records.filter(({ number }) => number > last.ended).map((each) => recordedOf(place, answer, each));
    });
    return records.reverse().sort((a, b) => a.at - b.at);
  }
}

/** Undefined if the proposer does not answer; the loss of its trace tells that. */
async function historyOf(
  reach: Reach,
  place: Place,
  wanted: Partial<HistoryRequest>,
): Promise<HistoryResponse | undefined> {
  if (!place.listening) return undefined;
  const request = {
    ...HistoryRequest.decode(new Uint8Array()),
    header: clientHeader(),
    limit: RECORDS_MAX,
    sessions: true,
  };
  const { history } = ProposerServiceService;
  return ask(reach, 'proposer', place.address, history, { ...request, ...wanted }, reach.timeoutMs).catch(
    () => undefined,
  );
}

function recordedOf(place: Place, answer: HistoryResponse | undefined, record: ProposalRecord): Recorded {
  const { log, client, session, sequence, kind } = record;
  const id = { client: Buffer.from(client).toString('hex'), session, sequence };
  const isSession = kind === EntryKind.ENTRY_KIND_OPEN_SESSION;
  return { ...sendingOf(answer?.header?.id ?? place.id, record), log, id, isSession };
}

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(ms, undefined, { signal }).catch(() => undefined);
}
