/**
 * A watch that records every response. When its stream ends, it resumes from the same revision, possibly at another
 * learner.
 */
import type { ClientDuplexStream } from '@grpc/grpc-js';
import { WatchCreateRequest, WatchService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { WatchRequest, WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Event_EventType } from '#shared/wire/gen-store/etcd/kv.ts';
import type { StoreHistory, WatchHistory } from '../../linear/store/history.ts';
import { text } from '../../linear/store/model.ts';
import type { Change } from '../../linear/store/model.ts';
import { eventOf, nextOf } from '../../linear/store/watched.ts';
import type { WatchReply } from '../../linear/store/watched.ts';
import type { Crew, Member } from '../crew.ts';
import { pause } from '../crew.ts';
import { connectTo } from './calls.ts';

const AGAIN_MS = 200;
/** Milliseconds between the watch's progress requests. */
const PROGRESS_MS = 700;

/** The learner at which to open the next stream, and the milliseconds to keep it open. */
export interface Stay {
  readonly learner: Member;
  readonly ms: number;
}

export interface WatchingOptions {
  readonly crew: Crew;
  readonly history: StoreHistory;
  readonly now: () => number;
  readonly signal: AbortSignal;
  readonly odd: (text: string) => void;
  readonly key: string;
  readonly end: string;
  /** The start revision; 0 starts with the next change. */
  readonly from: number;
  readonly next: () => Stay;
}

export class Watching {
  readonly #options: WatchingOptions;
  readonly #history: WatchHistory;
  /**
   * The watch has received all events below this revision; 0 until a watch without a start revision has been created.
   */
  next: number;
  readonly done: Promise<void>;

  constructor(options: WatchingOptions) {
    const { history, key, end, from } = options;
    this.#options = options;
    this.#history = { name: `watch ${history.watches.length + 1}`, key, end, heard: [] };
    history.watches.push(this.#history);
    this.next = from;
    this.done = this.#run();
  }

  async #run(): Promise<void> {
    const { signal, next } = this.#options;
    while (!signal.aborted) {
      const { learner, ms } = next();
      await this.#listen(learner, ms);
      await pause(AGAIN_MS, signal);
    }
  }

  /** Runs one stream until it breaks, `ms` have passed, or the watch is stopped. */
  async #listen(learner: Member, ms: number): Promise<void> {
    const { crew, key, end, signal } = this.#options;
    const from = this.next;
    const connection = connectTo(crew, learner);
    const stream: ClientDuplexStream<WatchRequest, WatchResponse> = connection.bidi(WatchService.watch);
    const over = new AbortController();
    const isOver = new Promise<void>((resolve) => {
      over.signal.addEventListener('abort', () => {
        resolve();
      });
    });
    const stop = (): void => {
      over.abort();
    };
    stream.on('error', stop).on('end', stop);
    stream.on('data', (response: WatchResponse) => {
      if (!over.signal.aborted && !this.#hear(learner.id, from, response)) stop();
    });
    signal.addEventListener('abort', stop);
    const range = { key: Buffer.from(key), rangeEnd: Buffer.from(end) };
    const value = WatchCreateRequest.fromPartial({ ...range, startRevision: BigInt(from), progressNotify: true });
    stream.write({ requestUnion: { $case: 'createRequest', value } });
    const ask = (): void => {
      stream.write({ requestUnion: { $case: 'progressRequest', value: {} } });
    };
    // Request progress immediately, while the watch may still be catching up.
    ask();
    const asking = setInterval(ask, PROGRESS_MS);
    const timer = ms === Infinity ? undefined : setTimeout(stop, ms);
    if (signal.aborted) stop();
    await isOver;
    signal.removeEventListener('abort', stop);
    clearInterval(asking);
    clearTimeout(timer);
    stream.cancel();
    connection.close();
  }

  /** Records one response. Returns false if it ends the watch on this stream. */
  #hear(learner: number, from: number, response: WatchResponse): boolean {
    const { history, now, odd, key, end } = this.#options;
    const { events, created, canceled, compactRevision, cancelReason } = response;
    if (canceled && compactRevision === 0n) {
      odd(`a watch was ended: ${cancelReason}`);
      return false;
    }
    const changes = events.map(({ type, kv }): Change => {
      if (kv === undefined) throw new Error('an event has no key');
      const revision = Number(kv.modRevision);
      return { revision, key: text(kv.key), kv: type === Event_EventType.PUT ? kv : undefined };
    });
    const revision = Number(canceled ? compactRevision : response.header?.revision);
    const heard: WatchReply =
      changes.length > 0
        ? { kind: 'events', events: changes.map(eventOf), revision }
        : { kind: created ? 'created' : canceled ? 'compacted' : 'progress', revision };
    this.#history.heard.push({ learner, atMs: now(), from, heard });
    if (key === '\0' && end === '\0') note(history, changes);
    this.next = nextOf({ key, end, from, next: this.next }, heard);
    return !canceled;
  }
}

/**
 * Records the first events reported for each revision by a watch of all keys. They are the reference for checking all
 * other watches.
 */
function note({ changes: known }: StoreHistory, changes: readonly Change[]): void {
  for (const { revision } of changes)
    if (!known.has(revision))
      known.set(
        revision,
        changes.filter((each) => each.revision === revision),
      );
}
