/**
 * etcd's Watch service. The responses of one stream are ordered: a watch's creation comes before its events, and a
 * progress notification comes after all events that it covers.
 */
import { boundsOf } from '#shared/kv/bounds.ts';
import type { Event } from '#shared/kv/events.ts';
import { keyValueOf } from '#shared/kv/key-values.ts';
import { PREVIOUS_BYTES_MAX } from '#shared/kv/limits.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { compareBytes } from '#shared/base/batch.ts';
import type { Permit } from '#shared/base/budget.ts';
import { copyOf } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';
import { everyMs } from '#shared/base/every.ts';
import { idKey } from '#shared/base/id-key.ts';
import type { Watcher } from './watches.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { encoded, orEncoded } from '#shared/wire/encoded.ts';
import { Event_EventType } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Event as SentEvent } from '#shared/wire/gen-store/etcd/kv.ts';
import {
  WatchCreateRequest_FilterType as Filter,
  WatchResponse,
  WatchService,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { WatchCreateRequest, WatchRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { served } from '#shared/wire/raw.ts';
import type { ServedStore } from './served-store.ts';
import type { Stream } from '#shared/wire/calls.ts';

/** A response, which is already encoded if it is large or is shared by many watches. */
type Answer = WatchResponse | Buffer;

const { watch } = served(WatchService);
const METHODS = { watch: orEncoded(watch) };

/** The watch id of a response that concerns no watch, or all watches of the stream. */
const NO_WATCH = -1n;
const NO_ANSWER = WatchResponse.create();
/** Encoded events are cached for other watches only up to this size, so that large responses do not stay in memory. */
const SHARED_BYTES_MAX = 64 * 1024;
/** Maximum bytes of events in one response, unless they cannot be split. Most clients accept no message above 4 MiB. */
const ANSWER_BYTES = 1.5 * 1024 * 1024;
/** Maximum bytes of one revision's events that a watch can receive. */
const REVISION_BYTES_MAX = PREVIOUS_BYTES_MAX;

/**
 * The measured heap size of a watch, and the number of copies that it keeps of its bounds: one as bytes and one as
 * strings.
 */
const WATCH_BYTES = 1_500;
const BOUND_COPIES = 2;

interface Open {
  readonly id: bigint;
  readonly watcher: Watcher;
  readonly permit: Permit;
  readonly wantsProgress: boolean;
  /** True if the watch has received events since the last progress interval. */
  isFresh: boolean;
  /** True if the watch was ended by a compaction. It keeps its id until the client cancels it. */
  isOver: boolean;
  /** The encoded size of the large revision that is being measured or sent; otherwise 0. */
  largeBytes: number;
}

/**
 * The state of a large revision that is being sent. No other response may come between its pieces, nor between its
 * fragments, which clients cannot handle.
 */
interface Sending {
  readonly open: Open;
  /** The length of the whole message, if the revision is sent as one message in pieces. */
  readonly length: number;
  /** Bytes of events that are still to be sent. */
  missingBytes: number;
  /**
   * Responses deferred until the revision is complete. The stream's requests are paused meanwhile, so there are at most
   * two for each watch.
   */
  readonly later: Answer[];
}

export function watchService(store: ServedStore): ServedService {
  // One cache for each combination of `prev_kv` and `fragment`.
  const latest = Array.from({ length: 4 }, () => new LatestEvents());
  return service(METHODS, {
    watch: (stream) => {
      store.leader.add(stream);
      const watches = new WatchStream(store, stream, latest);
      // Pause requests until this learner has caught up since its start, so that no watch sees older data than it
      // served before. One check is enough, because all watches of a stream share its token.
      stream.pause();
      store
        .catchUp(stream, 'serializable')
        .then(() => {
          if (stream.isCancelled) return;
          watches.start();
          stream.resume();
        })
        .catch((error: unknown) => stream.fail(error));
      return { onMessage: (request) => watches.handle(request), onEnd: () => undefined };
    },
  });
}

/**
 * Caches the encoding of the events most recently sent to a watch, because many other watches usually get the same
 * events.
 */
class LatestEvents {
  /**
   * The one cached entry, keyed weakly by its first event so that it can be collected. Each store has several caches,
   * and thousands of small events take megabytes.
   */
  #cached = new WeakMap<Event, CachedEvents>();

  /**
   * Returns the cached encoding of these events, or calls `encode`. Its result may depend only on the events, the
   * revision, and options that all users of this cache share.
   */
  of(events: readonly Event[], revision: number, encode: () => Part[]): readonly Part[] {
    const first = events[0] as Event;
    const cached = this.#cached.get(first);
    if (
      cached?.revision === revision &&
      cached.events.length === events.length &&
      cached.events.every((event, at) => event === events[at])
    )
      return cached.parts;
    const parts = encode();
    if (parts.reduce((sum, { list }) => sum + list.length, 0) <= SHARED_BYTES_MAX)
      this.#cached = new WeakMap([[first, { events, revision, parts }]]);
    return parts;
  }
}

interface CachedEvents {
  readonly events: readonly Event[];
  readonly revision: number;
  readonly parts: readonly Part[];
}

class WatchStream {
  readonly #store: ServedStore;
  readonly #stream: Stream<Answer>;
  readonly #latest: readonly LatestEvents[];
  readonly #open = new Map<string, Open>();
  #nextId = 0n;
  /** True while a progress request is waiting for all watches of the stream to catch up. */
  #isAsked = false;
  /**
   * The id of the watch that last delayed the progress response. It is checked first, because the check repeats after
   * every command.
   */
  #late: bigint | undefined;
  #isFull = false;
  #sending: Sending | undefined;

  constructor(store: ServedStore, stream: Stream<Answer>, latest: readonly LatestEvents[]) {
    this.#latest = latest;
    this.#store = store;
    this.#stream = stream;
  }

  start(): void {
    const stream = this.#stream;
    const { node, settings } = this.#store;
    const stopTimer = everyMs(node.ports.clock, settings.progressMs, () => this.#notifyProgress());
    const unlisten = node.watches.listen(() => this.#answerProgress());
    stream.onDrain = () => {
      this.#isFull = false;
      this.#resumeWatches();
    };
    stream.onCancelled(() => {
      stopTimer();
      unlisten();
      for (const open of this.#open.values()) this.#close(open);
    });
    this.#store.guard(stream, (mayRead) => {
      this.#deny([...this.#open.values()].filter(({ watcher }) => !mayRead(watcher.bounds)));
    });
  }

  handle({ requestUnion }: WatchRequest): void {
    switch (requestUnion?.$case) {
      case 'createRequest':
        return this.#create(requestUnion.value);
      case 'cancelRequest':
        return this.#cancel(requestUnion.value.watchId);
      case 'progressRequest':
        this.#isAsked = true;
        return this.#answerProgress();
      case undefined:
        // Ignore a request of an unknown kind, so that the stream's watches continue.
        return;
    }
  }

  #create(request: WatchCreateRequest): void {
    const { node, ports } = this.#store;
    const refused = this.#whyNot(request);
    const permit = refused === undefined ? ports.watchMemory.tryTake(bytesOf(request)) : undefined;
    if (permit === undefined) {
      const cancelReason = refused ?? new Refusal('too many requests').message;
      return this.#send({ watchId: NO_WATCH, created: true, canceled: true, cancelReason });
    }
    let id = request.watchId;
    if (id === 0n) {
      while (this.#open.has(idKey(this.#nextId))) this.#nextId++;
      id = this.#nextId++;
    }
    const watcher = this.#watcher(id, request);
    const open = {
      id,
      watcher,
      permit,
      wantsProgress: request.progressNotify,
      isFresh: false,
      isOver: false,
      largeBytes: 0,
    };
    this.#open.set(idKey(id), open);
    this.#send({ watchId: id, created: true });
    // The send above may have ended the stream.
    if (!this.#stream.isCancelled) node.watches.add(watcher, Number(request.startRevision));
  }

  /** Returns etcd's reason for refusing to create this watch, or undefined if the request is valid. */
  #whyNot(request: WatchCreateRequest): string | undefined {
    const { key, rangeEnd, startRevision, watchId } = request;
    if (startRevision < 0n) return new Refusal('mvcc: required revision has been compacted').message;
    try {
      this.#store.accessOf(this.#stream).read(key.length === 0 ? Uint8Array.of(0) : key, rangeEnd);
    } catch (error) {
      if (error instanceof Refusal) return cancelReasonOf(error);
      throw error;
    }
    const isEmpty =
      rangeEnd.length > 0 && !(rangeEnd.length === 1 && rangeEnd[0] === 0) && compareBytes(key, rangeEnd) >= 0;
    if (isEmpty) return 'mvcc: watcher range is empty';
    if (this.#open.has(idKey(watchId)) && watchId !== 0n) return 'mvcc: duplicate watch ID provided on the WatchStream';
    return undefined;
  }

  #watcher(id: bigint, request: WatchCreateRequest): Watcher {
    const { prevKv, fragment } = request;
    const key = idKey(id);
    const latest = this.#latest[Number(prevKv) + 2 * Number(fragment)] as LatestEvents;
    // Extract what the watch needs from the request. No closure below may refer to `request`, because closures share
    // their scope and would all keep it in memory.
    const noPuts = request.filters.includes(Filter.NOPUT);
    const noDeletes = request.filters.includes(Filter.NODELETE);
    const { from, below } = boundsOf(request.key.length === 0 ? Uint8Array.of(0) : request.key, request.rangeEnd);
    return {
      // Copy the bounds, because views would keep the whole request in memory.
      bounds: { from: copyOf(from), below: below === undefined ? undefined : copyOf(below) },
      readsPrevious: prevKv,
      wants: ({ version }) => !(version === 0 ? noDeletes : noPuts),
      take: (events, revision, state, isPart) => {
        const open = this.#open.get(key);
        if (open === undefined) return;
        open.isFresh = true;
        const previous = prevKv ? state : undefined;
        if (open.largeBytes > 0)
          return this.#sendPart(open, encodeLists(toSent(events, previous)), revision, fragment, isPart);
        if (events.length === 0) return;
        for (const part of latest.of(events, revision, () =>
          splitIntoParts(toSent(events, previous), revision, fragment),
        )) {
          // Reuse the complete encoded response if the previous watch had the same id, as the first watches of most
          // streams do.
          if (part.sent?.id !== id)
            part.sent = { id, answer: Buffer.concat([this.#headOf(id, part.upTo, part.fragment), part.list]) };
          this.#write(part.sent.answer);
        }
      },
      measure: (events, revision, state) => {
        const open = this.#open.get(key);
        if (open === undefined) return;
        for (const { length } of encodeLists(toSent(events, prevKv ? state : undefined))) open.largeBytes += length;
        // The revision is too large to send, so the client must list the keys again. Report a compaction, which makes
        // clients do that.
        if (open.largeBytes > REVISION_BYTES_MAX) this.#compacted(open, revision + 1);
      },
      hasRoom: () => !this.#isFull && (this.#sending === undefined || this.#sending.open.id === id),
      compacted: (revision) => {
        const open = this.#open.get(key);
        if (open !== undefined) this.#compacted(open, revision);
      },
      stopped: (error) => this.#stream.fail(error),
    };
  }

  /**
   * Sends part of a large revision, as fragments if the client accepts them. Otherwise it goes out in pieces of one
   * message, which works because protobuf fields can be concatenated once the total length is known.
   */
  #sendPart(open: Open, lists: readonly Uint8Array[], revision: number, asFragments: boolean, isPart: boolean): void {
    const stream = this.#stream;
    const head = this.#sending === undefined && !asFragments ? this.#headOf(open.id, revision, false) : undefined;
    const length = (head?.length ?? 0) + open.largeBytes;
    const sending = (this.#sending ??= { open, length, missingBytes: open.largeBytes, later: [] });
    stream.pause();
    if (head !== undefined) this.#isFull = !stream.sendPiece(head, length);
    for (const list of lists) {
      sending.missingBytes -= list.length;
      this.#isFull = asFragments
        ? !stream.send(Buffer.concat([this.#headOf(open.id, revision, sending.missingBytes > 0), list]))
        : !stream.sendPiece(list, sending.length);
    }
    if (isPart) return;
    // The size differs from the measured one, because previous values were compacted in between.
    if (sending.missingBytes !== 0) return this.#abortStream();
    [this.#sending, open.largeBytes] = [undefined, 0];
    for (const answer of sending.later) this.#write(answer);
    this.#resumeWatches();
    stream.resume();
  }

  /** Encodes a response without its events. */
  #headOf(watchId: bigint, revision: number, fragment: boolean): Uint8Array {
    return encoded(WatchResponse, this.#answer({ watchId, fragment }, revision));
  }

  /**
   * Ends the stream, which is the only way to retract a partly sent revision. The client then watches again, and gets
   * the real reason.
   */
  #abortStream(): void {
    this.#stream.fail(new SynodError('UNAVAILABLE', 'a large revision could not be sent to its end'));
  }

  #resumeWatches(): void {
    for (const { watcher } of this.#open.values()) this.#store.node.watches.resume(watcher);
  }

  #compacted(open: Open, revision: number): void {
    this.#store.node.watches.delete(open.watcher);
    open.isOver = true;
    if (this.#sending?.open === open) return this.#abortStream();
    this.#send({ watchId: open.id, canceled: true, compactRevision: BigInt(revision) }, 0);
  }

  /**
   * Cancels the watches whose permission was revoked. If those are all of the stream's watches, the stream fails
   * instead, because etcd's Go client shows no reason for a cancelled watch.
   */
  #deny(denied: readonly Open[]): void {
    if (denied.length === 0) return;
    const refusal = new Refusal('permission denied');
    if (denied.length < this.#open.size) {
      for (const { id } of denied) this.#cancel(id, cancelReasonOf(refusal));
      return;
    }
    for (const { watcher } of denied) this.#store.node.watches.delete(watcher);
    this.#stream.fail(refusal);
  }

  #cancel(id: bigint, cancelReason = ''): void {
    const open = this.#open.get(idKey(id));
    if (open === undefined) return;
    this.#close(open);
    if (this.#sending?.open === open) return this.#abortStream();
    this.#send({ watchId: id, canceled: true, cancelReason });
    // The cancelled watch may have been the last one that delayed a progress request.
    this.#answerProgress();
  }

  #close({ id, watcher, permit }: Open): void {
    this.#open.delete(idKey(id));
    this.#store.node.watches.delete(watcher);
    permit.release();
  }

  /**
   * Responds to a pending progress request, once every watch has received all events up to the revision in that
   * response.
   */
  #answerProgress(): void {
    if (!this.#isAsked || this.#open.size === 0) return;
    const { watches } = this.#store.node;
    const late = this.#late === undefined ? undefined : this.#open.get(idKey(this.#late));
    if (late?.isOver === false && watches.syncedAt(late.watcher) === undefined) return;
    let revision = Infinity;
    for (const { id, watcher, isOver } of this.#open.values()) {
      if (!isOver) revision = Math.min(revision, watches.syncedAt(watcher) ?? -1);
      if (revision >= 0) continue;
      this.#late = id;
      return;
    }
    if (revision === Infinity) return;
    this.#isAsked = false;
    this.#send({ watchId: NO_WATCH }, revision);
  }

  /**
   * Sends a progress notification to each synced watch that requested them and has had no event since the last
   * interval.
   */
  #notifyProgress(): void {
    // Send nothing while the client is not reading, or in the middle of a large revision.
    if (this.#isFull || this.#sending !== undefined) return;
    for (const open of this.#open.values()) {
      const revision = this.#store.node.watches.syncedAt(open.watcher);
      if (open.wantsProgress && !open.isFresh && revision !== undefined) this.#send({ watchId: open.id }, revision);
      open.isFresh = false;
    }
  }

  #send(response: Partial<WatchResponse>, revision?: number): void {
    this.#write(this.#answer(response, revision));
  }

  #write(answer: Answer): void {
    if (this.#sending !== undefined) this.#sending.later.push(answer);
    else if (!this.#stream.send(answer)) this.#isFull = true;
  }

  #answer(response: Partial<WatchResponse>, revision?: number): WatchResponse {
    const header = this.#store.header(revision);
    return { ...NO_ANSWER, header, ...response };
  }
}

function bytesOf({ key, rangeEnd }: WatchCreateRequest): number {
  return WATCH_BYTES + 2 * BOUND_COPIES * Math.max(key.length, rangeEnd.length);
}

/** Formats a refusal like a gRPC error in Go, which is the form that etcd clients match on. */
function cancelReasonOf({ code, message }: Refusal): string {
  return `rpc error: code = ${codeName(code)} desc = ${message}`;
}

/** Converts a code such as PERMISSION_DENIED to Go's spelling, PermissionDenied. */
function codeName(code: string): string {
  return code.toLowerCase().replaceAll(/(?:^|_)([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

/**
 * Converts stored events to etcd's form. If `state` is given, each includes its previous value, unless that is
 * compacted.
 */
function toSent(events: readonly Event[], state: StoreState | undefined): SentEvent[] {
  return events.map((event) => {
    const { revision, version } = event;
    const history =
      state !== undefined && state.head.compacted < revision && version !== 1 ? state.live.events : undefined;
    let previous = history?.require(event.before);
    // Skip back to the value before this revision, because nested transactions can change a key twice in one revision.
    while (previous?.revision === revision)
      previous = previous.version === 1 ? undefined : history?.require(previous.before);
    const type = version === 0 ? Event_EventType.DELETE : Event_EventType.PUT;
    return { type, kv: keyValueOf(event), prevKv: previous && keyValueOf(previous) };
  });
}

/** Encodes events as the `events` field of responses, split into lists that each fit into one response. */
function encodeLists(events: readonly SentEvent[]): Uint8Array[] {
  return packed(events.map((event) => [event])).map(listOf);
}

function listOf(events: SentEvent[]): Uint8Array {
  return encoded(WatchResponse, { ...NO_ANSWER, events });
}

interface Part {
  /** The encoded events of one response. */
  readonly list: Uint8Array;
  /**
   * The revision for the response's header. A client may resume after it, so it must not cover events of a later
   * response.
   */
  readonly upTo: number;
  /** True if the next part continues the same revision. */
  readonly fragment: boolean;
  /** The complete encoded response that was last sent, and the id of the watch that it was for. */
  sent?: { readonly id: bigint; readonly answer: Buffer };
}

/**
 * Splits the events up to `revision` into responses. A revision is split only if it is too large and the client accepts
 * fragments.
 */
function splitIntoParts(events: readonly SentEvent[], revision: number, takesFragments: boolean): Part[] {
  return packed(byRevision(events)).flatMap((whole, at, all) => {
    const upTo = at === all.length - 1 ? revision : Number(whole.at(-1)?.kv?.modRevision);
    const parts = takesFragments ? packed(whole.map((event) => [event])) : [whole];
    return parts.map((part, index) => ({ list: listOf(part), upTo, fragment: index < parts.length - 1 }));
  });
}

function byRevision(events: readonly SentEvent[]): SentEvent[][] {
  const groups: SentEvent[][] = [];
  for (const [at, event] of events.entries()) {
    if (event.kv?.modRevision !== events[at - 1]?.kv?.modRevision) groups.push([]);
    groups.at(-1)?.push(event);
  }
  return groups;
}

/** Merges consecutive groups of events into lists that each fit into one response. A group is never split. */
function packed(groups: readonly SentEvent[][]): SentEvent[][] {
  const parts: SentEvent[][][] = [];
  let size = Infinity;
  for (const group of groups) {
    const bytes = group.reduce((sum, { kv, prevKv }) => sum + 64 + sizeOf(kv) + sizeOf(prevKv), 0);
    if (size + bytes > ANSWER_BYTES) {
      parts.push([]);
      size = 0;
    }
    parts.at(-1)?.push(group);
    size += bytes;
  }
  return parts.map((part) => part.flat());
}

function sizeOf(kv: SentEvent['kv']): number {
  return kv === undefined ? 0 : kv.key.length + kv.value.length;
}
