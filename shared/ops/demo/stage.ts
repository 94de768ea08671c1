/**
 * The environment of a demo: a running cluster, the trace events of its members, and injected faults, which are healed
 * at the end.
 */
import { randomBytes } from 'node:crypto';
import { faults } from '#shared/client/faults.ts';
import { ClientError, connect } from '#shared/client/index.ts';
import { memberShort, mergeTraces } from '#shared/client/trace.ts';
import type { FaultAction, FaultDirection } from '#shared/client/faults.ts';
import type { SynodClient } from '#shared/client/index.ts';
import type { MergedTrace, Traced, TraceKind, TraceMessage } from '#shared/client/trace.ts';
import { sleep } from '#shared/base/retry.ts';
import { realClock } from '#shared/process/clock.ts';
import { gather } from '../gather.ts';
import type { Member } from '../gather.ts';
import type { Reach } from '../reach.ts';
import type { Place, RoleName } from '../endpoints.ts';
import { lanesOf, Rows } from '../trace/rows.ts';
import type { Row } from '../trace/rows.ts';
import { describe } from '../trace/words.ts';
import { hasTraceCaughtUp, findEvents } from './claims.ts';
import type { Events, Verdict } from './claims.ts';
import { Picture } from './picture.ts';
import type { Band } from './picture.ts';
import type { Narrator } from './narrator.ts';
import type { Text } from '../language.ts';
import { text } from '../language.ts';
import { healFaultsAt } from '../faults.ts';

/**
 * Kills a proposer's process and waits for it to exit. Available only for a cluster that was started just for the demo.
 */
export type Kill = (proposer: number) => Promise<void>;

export interface StageOptions {
  readonly demo: string;
  /** Creates the demo's output. Called once per stage, after its lanes are known. */
  readonly narrator: (stage: Stage) => Narrator;
  /** Interrupts the demonstration. */
  readonly signal: AbortSignal;
  /**
   * The longest total time for which the output may pause between scenes. The lifetime of faults and the timeout of
   * proposals are extended by it. Default: 0.
   */
  readonly pauseMsMax?: number;
  /** The roles that get lanes in the chart. */
  readonly drawn: readonly RoleName[];
  /** Events that are not drawn, because other events show the same thing. */
  readonly omitted: readonly (TraceMessage | TraceKind)[];
  readonly kill: Kill | undefined;
}

/** The demo cannot continue, or the events contradict one of its claims. */
export class DemoError extends Error {}

/** This attempt neither confirms nor refutes the demo's claims. Another attempt with a new log may. */
export class InconclusiveError extends DemoError {}

/** A step missed its time window, because the machine is busy. */
export class TooLateError extends InconclusiveError {
  constructor(what: string) {
    super(`${what}: this machine is busy`);
  }
}

/** Injected faults expire after this time, in case this process is killed before it heals them. */
const FAULT_MS = 180_000;
/** The timeout for something that must happen. It is generous, so that a busy machine does not fail the demo. */
const WAIT_MS = 30_000;
/** How long trace events are held back for ordering. It is short, because some scenes react to the events. */
const SETTLE_MS = 60;
const FLUSH_MS = 120;
/** The timeout for trace events to catch up with the members' reported progress. */
const TRACE_CATCH_UP_MS = 10_000;
const PROPOSE_MS = 60_000;

/** Housekeeping events, which are never drawn because they teach nothing about Paxos. */
const HIDDEN: ReadonlySet<string> = new Set([
  ...['synced', 'trimmed', 'peer', 'pause', 'lost', 'unfound'],
  ...['ask', 'would-promise', 'tell', 'fetch', 'alive', 'heartbeat', 'finish'],
]);

export class Stage {
  /** The trace events of the current log, merged from all members. */
  readonly events: Traced[] = [];
  readonly picture: Picture;
  /** The members of each role: `a1`, `a2`, … */
  readonly acceptors: readonly string[];
  readonly proposers: readonly string[];
  readonly learners: readonly string[];
  /** The members that have a lane in the chart. */
  readonly lanes: readonly string[];
  log = '';
  readonly #reach: Reach;
  readonly #options: StageOptions;
  readonly #places: readonly Place[];
  readonly #narrator: Narrator;
  readonly #clients: SynodClient[] = [];
  /** The member of each injected fault that is not known to be healed, by fault id. */
  readonly #faults = new Map<string, Place>();
  readonly #began = performance.now();
  /** Maps each `received` event to its `sent` event. */
  readonly #sendings = new Map<Traced, Traced>();
  readonly #waiting = new Rows(false);
  /** The keys of `gap` and `votes` events that were drawn. Their repeats are not drawn. */
  readonly #once = new Set<string>();
  #merged: MergedTrace | undefined;
  #stop = new AbortController();
  /** Set if a member's trace has a gap; gives the reason. */
  #lost: string | undefined;
  /** The member that was removed on purpose, so that the end of its trace is not counted as a gap. */
  #removed = '';
  #drawn = 0;
  #claims = 0;
  #cancelFlush: (() => void) | undefined;

  constructor(reach: Reach, options: StageOptions) {
    this.#reach = reach;
    this.#options = options;
    this.#places = reach.endpoints.places;
    const lanes = (...roles: readonly RoleName[]): string[] =>
      lanesOf(this.#places.filter(({ role }) => roles.includes(role)));
    this.acceptors = lanes('acceptor');
    this.proposers = lanes('proposer');
    this.learners = lanes('learner');
    this.lanes = lanes(...options.drawn);
    this.picture = new Picture(this.lanes);
    this.#narrator = options.narrator(this);
    // On an abort, close the clients, so that pending proposals fail instead of waiting for their long timeout.
    options.signal.addEventListener('abort', this.#closeClients);
  }

  /** The number of acceptors in a majority. */
  get quorum(): number {
    return Math.floor(this.acceptors.length / 2) + 1;
  }

  /** The time after which an injected fault expires. */
  get faultMs(): number {
    return FAULT_MS + (this.#options.pauseMsMax ?? 0);
  }

  /** After `close`, the members whose faults could not be healed because they did not respond. */
  get unhealed(): Place[] {
    return [...new Set(this.#faults.values())];
  }

  /** Switches to a fresh log, and discards the events of the previous one. */
  async newLog(): Promise<void> {
    if (this.#merged !== undefined) await this.settle();
    this.#flush();
    this.#stop.abort();
    const stop = new AbortController();
    this.#stop = stop;
    this.log = `demo-${this.#options.demo}-${randomBytes(3).toString('hex')}`;
    this.events.length = 0;
    this.#sendings.clear();
    this.#once.clear();
    const merged = mergeTraces(
      this.#places.map(({ address }) => address),
      {
        log: this.log,
        tls: this.#reach.tls,
        values: true,
        settleMs: SETTLE_MS,
        signal: stop.signal,
        onChange: ({ address, change, why }) => {
          const name = this.#places.filter((each) => each.address === address).map(memberShort)[0] ?? address;
          if (change === 'lost' && name !== this.#removed) this.#lost ??= `the trace of ${name} has a gap: ${why}`;
        },
      },
    );
    this.#merged = merged;
    await merged.ready;
    void this.#follow(merged);
  }

  /** Returns the `sent` event of a received message, if the trace has it. */
  sendingOf(received: Traced): Traced | undefined {
    return this.#sendings.get(received);
  }

  /** Polls the current status of all members. */
  members(): Promise<Member[]> {
    return gather(this.#reach, { log: this.log, all: false, logsMax: 1 });
  }

  title(text: Text): void {
    this.#narrator.title(text);
  }

  /**
   * Starts a scene once the user is ready. `band` selects what the diagram shows of it; without one, the scene appears
   * only as text.
   */
  async scene(text: Text, band?: Band): Promise<void> {
    await this.settle();
    this.#flush();
    // Events that arrive while waiting for the user belong to no scene.
    this.picture.scene(undefined);
    await this.#narrator.before?.(text);
    this.#flush();
    this.picture.scene(band);
    this.#narrator.scene(text, band !== undefined);
  }

  /**
   * Starts a scene without waiting for the user, for when the cluster moves on by itself. The scene is not in the
   * diagram.
   */
  async nextScene(text: Text): Promise<void> {
    await this.settle();
    this.#flush();
    this.picture.scene(undefined);
    this.#narrator.scene(text, false);
  }

  say(text: Text): void {
    this.#flush();
    this.#narrator.say(text);
  }

  /** Presents a claim with its check. Throws a DemoError if the check failed, or if events are missing. */
  claim(text: Text, check: Verdict): void {
    this.#flush();
    requireAllEvents(this.#merged?.dropped ?? 0, this.#lost);
    this.#claims++;
    this.#narrator.claim(text, check);
    if (!check.holds) throw contradiction(text.en, check);
  }

  end(): void {
    this.#flush();
    this.#narrator.end(this.#claims, performance.now() - this.#began, this.log, this.#options.kill === undefined);
  }

  /** Waits until `find` returns a result for the events, and returns it. Throws a DemoError on a timeout. */
  async until<T>(what: string, find: (events: Events) => T | undefined | false, msMax = WAIT_MS): Promise<T> {
    const found = await this.maybe(find, msMax);
    if (found !== undefined) return found;
    requireAllEvents(this.#merged?.dropped ?? 0, this.#lost);
    throw new DemoError(`this did not happen within ${msMax / 1_000} s: ${what}`);
  }

  /** Like `until`, but returns undefined on a timeout. */
  async maybe<T>(find: (events: Events) => T | undefined | false, msMax: number): Promise<T | undefined> {
    for (const end = realClock.now() + msMax; ;) {
      const found = find(this.events);
      if (found !== undefined && found !== false) return found;
      if (this.#options.signal.aborted) throw new DemoError('interrupted');
      if (realClock.now() >= end) return undefined;
      await this.#sleep(5);
    }
  }

  /** Waits until these learners have applied a slot. */
  async applied(slot: number, learners = this.learners): Promise<void> {
    await this.until('the learners apply it', (events) =>
      learners.every((by) => findEvents(events, 'applied', { by, slot }).length > 0),
    );
  }

  /**
   * Waits until all events so far have arrived, and then for a short silence. It polls the members' progress to know
   * what to wait for, because events can be slow on a busy machine. The wait for silence is bounded, since a cluster
   * may never become quiet.
   */
  async settle(): Promise<void> {
    const members = await this.members();
    await this.maybe((events) => members.every((member) => hasTraceCaughtUp(events, member)), TRACE_CATCH_UP_MS);
    for (let tries = 0; tries < 5; tries++) {
      const drawn = this.#drawn;
      await this.#sleep(2 * SETTLE_MS);
      if (this.#drawn === drawn) return;
    }
  }

  /** Creates a client of all members. If `only` names a member, the client uses no other member of that role. */
  client(only?: string): SynodClient {
    const addresses = (role: RoleName): string[] => {
      const all = this.#places.filter((each) => each.role === role);
      const chosen = all.filter((each) => memberShort(each) === only);
      return (chosen.length > 0 ? chosen : all).map(({ address }) => address);
    };
    const [proposers, learners] = [addresses('proposer'), addresses('learner')];
    this.#options.signal.throwIfAborted();
    const timeoutMs = PROPOSE_MS + (this.#options.pauseMsMax ?? 0);
    const client = connect({ proposers, learners, timeoutMs, tls: this.#reach.tls });
    this.#clients.push(client);
    return client;
  }

  /**
   * Reads the values that took effect in the log, in order. With `learner`, reads only what that learner has applied.
   */
  async values(learner?: string): Promise<string[]> {
    const { entries } = await this.client(learner).read(this.log, { linearizable: learner === undefined });
    return entries.map(({ value }) => Buffer.from(value).toString());
  }

  /**
   * Cuts two groups of members off from each other. With `one`, only messages from `left` to `right` are dropped.
   * Returns the fault ids for `heal`.
   */
  async cut(left: readonly string[], right: readonly string[], way: 'both' | 'one' = 'both'): Promise<string[]> {
    const [out, back]: FaultDirection[] = way === 'one' ? ['out', 'in'] : ['both', 'both'];
    const made = [this.#inject({ kind: 'cut' }, left, right, out), this.#inject({ kind: 'cut' }, right, left, back)];
    const ids = (await Promise.all(made)).flat();
    this.picture.cut(left, right, ids, Date.now());
    if (way === 'both') this.picture.cut(right, left, ids, Date.now());
    return ids;
  }

  /** Cuts members off from all others. */
  async isolate(names: readonly string[]): Promise<void> {
    const others = [...this.proposers, ...this.acceptors, ...this.learners].filter((name) => !names.includes(name));
    await this.cut(names, others);
  }

  /** Delays the messages from `left` to `right` by `ms`. */
  async delay(ms: number, left: readonly string[], right: readonly string[]): Promise<void> {
    await this.#inject({ kind: 'delay', ms, jitterMs: 0 }, left, right, 'out');
  }

  /**
   * Heals these faults, by default all of this demo's. Faults at a member that does not respond are retried by `close`.
   */
  async heal(ids: readonly string[] = [...this.#faults.keys()]): Promise<void> {
    if (ids.length === 0) return;
    this.picture.heal(ids, Date.now());
    await Promise.all(
      this.#places.map(async (place) => {
        const own = ids.filter((id) => this.#faults.get(id) === place);
        if (own.length === 0) return;
        const isHealed = await healFaultsAt(place.address, own, this.#reach).then(
          () => true,
          () => false,
        );
        if (isHealed) for (const id of own) this.#faults.delete(id);
      }),
    );
  }

  /**
   * Removes a proposer by killing its process if possible, and otherwise by isolating it. Returns a phrase that says
   * which.
   */
  async remove(proposer: string): Promise<Text> {
    this.#removed = proposer;
    const { kill } = this.#options;
    await (kill === undefined ? this.isolate([proposer]) : kill(Number(proposer.slice(1))));
    const how = kill === undefined ? text('is cut off from everybody') : text('is dead (SIGKILL)');
    if (kill !== undefined) this.picture.cut([proposer], this.acceptors, [], Date.now());
    this.picture.mark(proposer, how, Date.now());
    return how;
  }

  /** Heals all faults immediately, and then waits until all output is shown. */
  async close(): Promise<void> {
    this.#flush();
    await this.heal();
    this.#closeClients();
    this.#options.signal.removeEventListener('abort', this.#closeClients);
    this.#stop.abort();
    await this.#narrator.printed?.();
  }

  readonly #closeClients = (): void => {
    for (const client of this.#clients.splice(0)) client.close();
  };

  async #inject(
    action: FaultAction,
    at: readonly string[],
    others: readonly string[],
    direction: FaultDirection = 'both',
  ): Promise<string[]> {
    const placesOf = (names: readonly string[]): Place[] =>
      this.#places.filter((each) => names.includes(memberShort(each)));
    const peers = placesOf(others).map(({ role, id }) => ({ role, id }));
    const { timeoutMs, tls } = this.#reach;
    const made = placesOf(at).map(async (place) => {
      const id = `demo-${randomBytes(3).toString('hex')}`;
      this.#faults.set(id, place);
      try {
        await faults.add(place.address, { id, action, peers, direction, forMs: this.faultMs }, timeoutMs, tls);
      } catch (error) {
        if (error instanceof ClientError && error.outcome === 'none') this.#faults.delete(id);
        throw error;
      }
      return id;
    });
    // Wait for all requests even if one fails, so that healing cannot overtake a fault that is still being injected.
    await Promise.allSettled(made);
    return Promise.all(made);
  }

  async #follow(merged: MergedTrace): Promise<void> {
    for await (const event of merged) {
      // Skip late events from the previous log's trace.
      if (event.log !== this.log) continue;
      this.events.push(event);
      const sending = merged.sendingOf(event);
      if (sending !== undefined) this.#sendings.set(event, sending);
      this.#narrator.event?.(event);
      this.picture.event(event);
      if (!this.#isDrawn(event)) continue;
      this.#drawn++;
      this.#waiting.push(event, sending);
      this.#cancelFlush ??= realClock.after(FLUSH_MS, () => {
        this.#flush();
      });
    }
  }

  #isDrawn(event: Traced): boolean {
    const what = event.message ?? event.kind;
    // A message is drawn once, for its `received` event.
    if (event.kind === 'sent' || HIDDEN.has(what) || this.#options.omitted.includes(what)) return false;
    if (what !== 'gap' && what !== 'votes') return true;
    const peer = event.peer === undefined ? '' : memberShort(event.peer);
    const key = `${memberShort(event.member)} ${peer} ${describe(event)}`;
    const isNew = !this.#once.has(key);
    this.#once.add(key);
    return isNew;
  }

  #flush(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    for (const row of this.#waiting.flush()) for (const drawn of within(row, this.lanes)) this.#narrator.row(drawn);
  }

  #sleep(ms: number): Promise<void> {
    return sleep(realClock, ms, this.#options.signal);
  }
}

/** Restricts a row to these lanes. Returns nothing if its sender or all its receivers have no lane. */
function within(row: Row, lanes: readonly string[]): Row[] {
  const to = row.to.filter((lane) => lanes.includes(lane));
  return !lanes.includes(row.from) || (row.to.length > 0 && to.length === 0) ? [] : [{ ...row, to }];
}

/**
 * Throws an InconclusiveError if events are missing, since a claim can then be neither confirmed nor refuted. `lost` is
 * the reason for a gap in a trace.
 */
export function requireAllEvents(dropped: number, lost: string | undefined): void {
  const gap = dropped > 0 ? `${dropped} events were lost on the way` : lost;
  if (gap !== undefined) throw new InconclusiveError(gap);
}

export function contradiction(text: string, { because }: Verdict): DemoError {
  return new DemoError(`the events contradict what is told: "${text}"; instead: ${because}`);
}
