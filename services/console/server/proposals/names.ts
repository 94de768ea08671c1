/**
 * Looks up what the displayed proposals contain. For a store's log, the store returns the changed keys that the page's
 * user may read. For any other log, a learner returns the value. Each feed has its own instance.
 */
import { CHANGES_MAX } from '#shared/kv/changes-limits.ts';
import { BoundedMap } from '#shared/base/bounded-map.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import type { EntryKind } from '#shared/client/types.ts';
import { formatProposalId, parseProposalId } from '#shared/client/proposal-id.ts';
import { DEFAULT_STORE, STORE_LOG_PREFIX, isStoreLog } from '#shared/machine/stores.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import { quoted } from '#shared/ops/language.ts';
import { ask, untilInterrupted } from '#shared/ops/reach.ts';
import { listStores } from '#shared/ops/store/served.ts';
import { ChangesServiceService } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import type { ChangesResponse } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import { HistoryRequest, ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { Row } from '../../api/proposals.ts';
import type { StoreUser, Text, Assessment } from '../../api/protocol.ts';
import type { ConsoleContext } from '../route.ts';
import { keyText } from '../store/bytes.ts';
import { Stores, explained } from '../store/stores.ts';
import type { OpenStore } from '../store/stores.ts';
import type { Story } from './stories.ts';
import { OPENS_SESSION, beforeQuote, placeOf, valueText } from './words.ts';
import { text } from '../language.ts';

export interface Named {
  readonly what?: Text;
  /** Why no changed key is listed: the revision is compacted, or the user may not read it. */
  readonly why?: Text;
  readonly writes?: Row['writes'];
  readonly id?: string | undefined;
}

/** Selects which of a proposal's changed keys to list. */
export interface Focus {
  readonly keyPart?: string | undefined;
  readonly revision?: number | undefined;
  readonly limit: number;
}

type NamedStore = OpenStore & { readonly name: string };
type Revisions = NonNullable<Story['revisions']>;

const WITHOUT_VALUE: Partial<Record<EntryKind, Text>> = { 'no-op': text('no-op'), session: OPENS_SESSION };

export class Names {
  /** The error of the last failed lookup, by log. */
  readonly troubles = new Map<string, Assessment>();
  readonly #context: ConsoleContext;
  readonly #signal: AbortSignal;
  readonly #user: StoreUser | undefined;
  readonly #stores = new Map<string, Promise<NamedStore>>();
  readonly #values = new BoundedMap<string, Named>(CHANGES_MAX);
  /** Caches the changes that a search matched. Fetching one again could make the store read a million deleted keys. */
  readonly #matches = new BoundedMap<string, Named>(CHANGES_MAX);
  /** The search results so far, by log: the matching revisions up to `upTo`. */
  readonly #found = new Map<string, { upTo: number; readonly revisions: number[] }>();
  #learners: Promise<SynodClient> | undefined;

  constructor(context: ConsoleContext, signal: AbortSignal, user?: StoreUser) {
    this.#user = user;
    this.#context = context;
    this.#signal = signal;
  }

  close(): void {
    for (const log of this.#stores.keys()) this.#drop(log);
    this.#learners?.then((client) => client.close()).catch(() => undefined);
  }

  /** Returns the name of a store's log, or undefined if there is no such store. */
  async logOf(store: string): Promise<string | undefined> {
    const entry = await this.#entry(({ name }) => name === store);
    return entry && `${STORE_LOG_PREFIX}${entry.number}`;
  }

  /** Looks up the content of each story. A lookup that fails or times out gives an empty result. */
  async of(stories: readonly Story[], focusOf: (story: Story) => Focus): Promise<Map<Story, Named>> {
    if (this.#context.recording !== undefined) return new Map();
    const named = stories.map(async (story): Promise<[Story, Named]> => {
      return [story, await (isStoreLog(story.log) ? this.#writes(story, focusOf(story)) : this.#value(story))];
    });
    return new Map(await Promise.all(named));
  }

  /**
   * Returns the revisions of a store that changed a key containing `keyPart`. Each call searches only the revisions
   * added since the last call.
   */
  async search(log: string, { first, last }: Revisions, keyPart: string): Promise<readonly number[]> {
    if (this.#context.recording !== undefined) return [];
    const found = this.#found.getOrInsert(log, { upTo: first - 1, revisions: [] });
    if (found.upTo >= last) return found.revisions;
    const answer = await this.#changes(log, { first: found.upTo + 1, last }, { keyPart, limit: CHANGES_MAX });
    found.revisions.unshift(...(answer?.changes ?? []).map(({ revision }) => Number(revision)));
    found.revisions.splice(CHANGES_MAX);
    found.upTo = Math.max(found.upTo, Math.min(last, Number(answer?.revision ?? 0)));
    return found.revisions;
  }

  /** Asks the proposers in which logs and slots the proposal with this id was chosen. */
  async slotsOf(given: string): Promise<{ log: string; slot?: number | undefined }[]> {
    const id = parseProposalId(given);
    if (id === undefined || this.#context.recording !== undefined) return [];
    const reach = await this.#context.reach();
    const request = {
      ...HistoryRequest.decode(new Uint8Array()),
      ...id,
      header: clientHeader(),
      client: Buffer.from(id.client, 'hex'),
    };
    const asked = reach.endpoints
      .reachable('proposer')
      .map((address) => ask(reach, 'proposer', address, ProposerServiceService.history, request, reach.timeoutMs));
    return (await Promise.allSettled(asked)).flatMap((each) => (each.status === 'fulfilled' ? each.value.records : []));
  }

  async #writes({ log, revisions }: Story, focus: Focus): Promise<Named> {
    if (revisions === undefined) return {};
    const { first, last } = focus.revision === undefined ? revisions : { first: focus.revision, last: focus.revision };
    const asked = JSON.stringify([log, first, last, focus]);
    const known = this.#matches.get(asked);
    if (known !== undefined) return known;
    const answer = await this.#changes(log, { first, last }, focus);
    if (answer === undefined || answer.revision < last) return {};
    const list = answer.changes.map(({ revision, key, cut, deleted }) => ({
      revision: Number(revision),
      key: keyText(key),
      isCut: cut,
      deleted,
    }));
    if (list.length === 0) return { why: answer.compacted > first ? text('compacted') : text('no right to read') };
    const named = { writes: { store: answer.store, list, hasMore: answer.more } };
    if (focus.keyPart !== undefined) this.#matches.set(asked, named);
    return named;
  }

  async #changes(
    log: string,
    { first, last }: Revisions,
    { keyPart = '', limit }: Focus,
  ): Promise<(ChangesResponse & { store: string }) | undefined> {
    const opened = this.#stores.get(log) ?? this.#open(log);
    this.#stores.set(log, opened);
    const signal = this.#limited();
    try {
      const store = await untilInterrupted(opened, signal);
      if (store === undefined) throw new SynodError('DEADLINE_EXCEEDED', 'it cannot be opened in time');
      const request = { first: BigInt(first), last: BigInt(last), keyPart: Buffer.from(keyPart), limit };
      const answer = await store.client.call(ChangesServiceService.changes, request, { signal, repeatable: true });
      this.troubles.delete(log);
      return { ...answer, store: store.name };
    } catch (error) {
      if (this.#stores.get(log) !== opened) return undefined;
      const place = placeOf(log);
      this.troubles.set(log, {
        health: 'warn',
        text: beforeQuote(text('the keys of {place} cannot be named', { place })),
        quote: quoted(signal.aborted ? 'the store does not answer in time' : messageOf(explained(error))),
      });
      // Keep the client after a mere timeout, because a new one would have to log in again.
      if (!signal.aborted) this.#drop(log);
      return undefined;
    }
  }

  async #value({ key, log, first, count, steps }: Story): Promise<Named> {
    if (first === undefined || count > 1 || !steps.some(({ kind }) => kind === 'applied')) return {};
    if (this.#values.has(key)) return this.#values.get(key) ?? {};
    const options = { from: first, to: first + 1, all: true, linearizable: false, signal: this.#limited() };
    try {
      const [entry] = (await (await this.#client()).read(log, options)).entries;
      if (entry === undefined) return {};
      const what = WITHOUT_VALUE[entry.kind];
      this.#values.set(
        key,
        what === undefined ? { what: valueText(entry.value), id: formatProposalId(entry) } : { what },
      );
    } catch (error) {
      // OUT_OF_RANGE means that the slot is trimmed, so cache the empty result. Other errors may be temporary.
      if (error instanceof SynodError && error.code === 'OUT_OF_RANGE') this.#values.set(key, {});
    }
    return this.#values.get(key) ?? {};
  }

  async #open(log: string): Promise<NamedStore> {
    const entry = await this.#entry(({ number }) => log === `${STORE_LOG_PREFIX}${number}`);
    if (entry === undefined) throw new SynodError('NOT_FOUND', 'it has been deleted');
    return { name: entry.name, ...(await new Stores(this.#context).open(entry.name, this.#user)) };
  }

  async #entry(isIt: (entry: StoreEntry) => boolean): Promise<StoreEntry | undefined> {
    if (isIt(DEFAULT_STORE)) return DEFAULT_STORE;
    return (await listStores(await this.#client(), { signal: this.#signal })).stores.find(isIt);
  }

  #drop(log: string): void {
    this.#stores
      .get(log)
      ?.then(({ client }) => client.close())
      .catch(() => undefined);
    this.#stores.delete(log);
  }

  #client(): Promise<SynodClient> {
    const { reach, callTimeoutMs: timeoutMs } = this.#context;
    return (this.#learners ??= reach().then(({ endpoints, tls }) =>
      connect({ learners: endpoints.reachable('learner'), timeoutMs, tls }),
    ));
  }

  /** Returns a signal with a timeout, so that a slow lookup does not keep the steps from being shown. */
  #limited(): AbortSignal {
    return AbortSignal.any([this.#signal, AbortSignal.timeout(DEFAULT_TIMING.callMs)]);
  }
}
