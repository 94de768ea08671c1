/**
 * etcd's Watch service. Answers of one stream leave in one order: a watch is announced before its events, and a
 * progress answer stands behind all events that it covers.
 */
import { boundsOf } from '../../../shared/kv/bounds.ts';
import type { Event } from '../../../shared/kv/events.ts';
import { keyValueOf } from '../../../shared/kv/key-values.ts';
import { PREVIOUS_BYTES_MAX } from '../../../shared/kv/limits.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import { compareBytes } from '../../../shared/base/batch.ts';
import type { Permit } from '../../../shared/base/budget.ts';
import { copyOf } from '../../../shared/base/bytes.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { everyMs } from '../../../shared/base/every.ts';
import { idKey } from '../../../shared/base/id-key.ts';
import type { Watcher } from './watches.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { encoded, orEncoded } from '../../../shared/wire/encoded.ts';
import { Event_EventType } from '../../../shared/wire/gen-store/etcd/kv.ts';
import type { Event as SentEvent } from '../../../shared/wire/gen-store/etcd/kv.ts';
import {
  WatchCreateRequest_FilterType as Filter,
  WatchResponse,
  WatchService,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { WatchCreateRequest, WatchRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import type { ServedStore } from './served-store.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

/** An answer may be encoded already, because it is large, or many callers get the same one. */
type Answer = WatchResponse | Buffer;

const { watch } = served(WatchService);
const METHODS = { watch: orEncoded(watch) };

/** Stands for no watch, and for all of a stream. */
const NO_WATCH = -1n;
const NO_ANSWER = WatchResponse.create();
/** Longer answers are encoded for each watch, so that none of them stays in memory. */
const SHARED_BYTES_MAX = 64 * 1024;
/** Bytes of events in one answer, unless they cannot be divided. Most clients take no message above 4 MiB. */
const ANSWER_BYTES = 1.5 * 1024 * 1024;
/** Of the events of one revision. */
const REVISION_BYTES_MAX = PREVIOUS_BYTES_MAX;

/** What a watch takes of the heap, as measured, and how often it holds its bounds: as bytes and as texts. */
const WATCH_BYTES = 1_500;
const BOUND_COPIES = 2;

interface Open {
  readonly id: bigint;
  readonly watcher: Watcher;
  readonly permit: Permit;
  readonly wantsProgress: boolean;
  /** It heard something since the last look. */
  isFresh: boolean;
  /** It gets nothing more, and keeps its id until the caller cancels it. */
  isOver: boolean;
  /** Of the events of a large revision, as far as it is measured. */
  largeBytes: number;
}

/** A large revision that is being sent. Nothing may come between its pieces, and clients take nothing between fragments. */
interface Sending {
  readonly open: Open;
  /** Of its message, if it is one. */
  readonly length: number;
  /** Of its events. */
  missingBytes: number;
  /** Answers that wait for its end. Requests wait too, so there are two for each watch at most. */
  readonly later: Answer[];
}

export function watchService(store: ServedStore): ServedService {
  // One for each combination of `prev_kv` and `fragment`.
  const latest = Array.from({ length: 4 }, () => new LatestEvents());
  return service(METHODS, {
    watch: (stream) => {
      store.leader.add(stream);
      const watches = new WatchStream(store, stream, latest);
      // Nothing may be shown that is older than what this learner showed before. The token is the same for all watches
      // of the stream.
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

/** The latest events that a watch was told, encoded: mostly, many others are told the same. */
class LatestEvents {
  /** Each store has some of these, and thousands of small events take megabytes. */
  #told = new WeakMap<Event, Told>();

  /** `encode` may depend on nothing but the events, the revision, and what all users of this have in common. */
  of(events: readonly Event[], revision: number, encode: () => Part[]): readonly Part[] {
    const first = events[0] as Event;
    const told = this.#told.get(first);
    if (
      told?.revision === revision &&
      told.events.length === events.length &&
      told.events.every((event, at) => event === events[at])
    )
      return told.parts;
    const parts = encode();
    if (parts.reduce((sum, { list }) => sum + list.length, 0) <= SHARED_BYTES_MAX)
      this.#told = new WeakMap([[first, { events, revision, parts }]]);
    return parts;
  }
}

interface Told {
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
  /** Somebody waits to hear that all watches are up to date. */
  #isAsked = false;
  /**
   * The watch that last held back that answer. It is looked at first, because the look is repeated after every command.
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
    const stopTimer = everyMs(node.ports.clock, settings.progressMs, () => this.#tellProgress());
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
        // Of a kind that is not known: the other watches go on.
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
    // Sending may have ended the stream.
    if (!this.#stream.isCancelled) node.watches.add(watcher, Number(request.startRevision));
  }

  /** Why a watch cannot be, as etcd says it. */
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
    // Whatever the request holds, no more than this is kept of it. No closure here may use `request`, because all of
    // them would keep it.
    const noPuts = request.filters.includes(Filter.NOPUT);
    const noDeletes = request.filters.includes(Filter.NODELETE);
    const { from, below } = boundsOf(request.key.length === 0 ? Uint8Array.of(0) : request.key, request.rangeEnd);
    return {
      // Copies, because the bytes are part of the request.
      bounds: { from: copyOf(from), below: below === undefined ? undefined : copyOf(below) },
      readsPrevious: prevKv,
      wants: ({ version }) => !(version === 0 ? noDeletes : noPuts),
      take: (events, revision, state, isPart) => {
        const open = this.#open.get(key);
        if (open === undefined) return;
        open.isFresh = true;
        const previous = prevKv ? state : undefined;
        if (open.largeBytes > 0)
          return this.#sendPart(open, listsOf(toSent(events, previous)), revision, fragment, isPart);
        if (events.length === 0) return;
        for (const part of latest.of(events, revision, () => partsOf(toSent(events, previous), revision, fragment))) {
          // Most streams begin with the same id.
          if (part.sent?.id !== id)
            part.sent = { id, answer: Buffer.concat([this.#headOf(id, part.upTo, part.fragment), part.list]) };
          this.#write(part.sent.answer);
        }
      },
      measure: (events, revision, state) => {
        const open = this.#open.get(key);
        if (open === undefined) return;
        for (const { length } of listsOf(toSent(events, prevKv ? state : undefined))) open.largeBytes += length;
        // Its caller cannot get this revision, and must list the keys anew. That is what clients do after a compaction.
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

  /** A message is the sum of its fields, so it can leave in pieces once its length is known. */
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
    // Its previous values were compacted after it was measured.
    if (sending.missingBytes !== 0) return this.#breakOff();
    [this.#sending, open.largeBytes] = [undefined, 0];
    for (const answer of sending.later) this.#write(answer);
    this.#resumeWatches();
    stream.resume();
  }

  /** An answer without its events, encoded. */
  #headOf(watchId: bigint, revision: number, fragment: boolean): Uint8Array {
    return encoded(WatchResponse, this.#answer({ watchId, fragment }, revision));
  }

  /** Only the end of the stream takes back a part of a revision. Its client then asks again, and hears why. */
  #breakOff(): void {
    this.#stream.fail(new SynodError('UNAVAILABLE', 'a large revision could not be sent to its end'));
  }

  #resumeWatches(): void {
    for (const { watcher } of this.#open.values()) this.#store.node.watches.resume(watcher);
  }

  #compacted(open: Open, revision: number): void {
    this.#store.node.watches.delete(open.watcher);
    open.isOver = true;
    if (this.#sending?.open === open) return this.#breakOff();
    this.#send({ watchId: open.id, canceled: true, compactRevision: BigInt(revision) }, 0);
  }

  /**
   * etcd's Go client shows no reason for a watch that is cancelled alone. So the stream ends with the error if it has
   * no other watch.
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
    if (this.#sending?.open === open) return this.#breakOff();
    this.#send({ watchId: id, canceled: true, cancelReason });
    // It may have been the last one that was behind.
    this.#answerProgress();
  }

  #close({ id, watcher, permit }: Open): void {
    this.#open.delete(idKey(id));
    this.#store.node.watches.delete(watcher);
    permit.release();
  }

  /** Answers whoever asked, once every watch has had all changes up to the revision that it names. */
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

  /** Tells watches that want it, and that heard nothing since the last time, that nothing has happened. */
  #tellProgress(): void {
    // A client that does not read gets nothing beyond its window.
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

/** With the code before it, as clients know it. */
function cancelReasonOf({ code, message }: Refusal): string {
  return `rpc error: code = ${codeName(code)} desc = ${message}`;
}

/** PermissionDenied for PERMISSION_DENIED. */
function codeName(code: string): string {
  return code.toLowerCase().replaceAll(/(?:^|_)([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

/** `state` is given if the caller wants to see what was there before, as far as that is not compacted. */
function toSent(events: readonly Event[], state: StoreState | undefined): SentEvent[] {
  return events.map((event) => {
    const { revision, version } = event;
    const history =
      state !== undefined && state.head.compacted < revision && version !== 1 ? state.live.events : undefined;
    let previous = history?.require(event.before);
    // Nested transactions can change a key twice in one revision.
    while (previous?.revision === revision)
      previous = previous.version === 1 ? undefined : history?.require(previous.before);
    const type = version === 0 ? Event_EventType.DELETE : Event_EventType.PUT;
    return { type, kv: keyValueOf(event), prevKv: previous && keyValueOf(previous) };
  });
}

/** The events as encoded fields of answers, in lists that fit into one. */
function listsOf(events: readonly SentEvent[]): Uint8Array[] {
  return packed(events.map((event) => [event])).map(listOf);
}

function listOf(events: SentEvent[]): Uint8Array {
  return encoded(WatchResponse, { ...NO_ANSWER, events });
}

interface Part {
  /** Its events, encoded. */
  readonly list: Uint8Array;
  /** The revision for its header. A client may go on after it, so it covers no event of a later answer. */
  readonly upTo: number;
  /** The next part has more of the same revision. */
  readonly fragment: boolean;
  /** The whole answer, as the last watch got it. */
  sent?: { readonly id: bigint; readonly answer: Buffer };
}

/**
 * Divides the events up to a revision among answers. A revision stays whole, unless it is too large and the caller
 * takes fragments.
 */
function partsOf(events: readonly SentEvent[], revision: number, takesFragments: boolean): Part[] {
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

/** Joins groups as long as they fit into one answer. */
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
