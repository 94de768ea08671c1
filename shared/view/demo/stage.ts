/** What a demonstration is played on: a running cluster, the events of its members, and faults that are healed at the end. */
import { randomBytes } from 'node:crypto';
import { faults } from '../../client/faults.ts';
import { connect } from '../../client/index.ts';
import { memberShort, mergeTraces } from '../../client/trace.ts';
import type { FaultAction, FaultDirection } from '../../client/faults.ts';
import type { SynodClient } from '../../client/index.ts';
import type { MergedTrace, Traced, TraceKind, TraceMessage } from '../../client/trace.ts';
import { sleep } from '../../client/retry.ts';
import { realClock } from '../../platform/clock.ts';
import { gather } from '../gather.ts';
import type { Member } from '../gather.ts';
import type { Context } from '../../../services/cli/context.ts';
import type { Place, RoleName } from '../endpoints.ts';
import { EXIT, PartialError } from '../../../services/cli/exit.ts';
import { lanesOf, Rows } from '../trace/rows.ts';
import type { Row } from '../trace/rows.ts';
import { describe } from '../trace/words.ts';
import { isTold, those } from './claims.ts';
import type { Events, Verdict } from './claims.ts';
import { Picture } from './picture.ts';
import type { Band } from './picture.ts';
import { Teller } from '../../../services/cli/demo/teller.ts';

/** Kills a proposer's process and waits until it is gone. Only possible for a cluster that ends with the demonstration. */
export type Kill = (proposer: number) => Promise<void>;

export interface StageOptions {
  readonly demo: string;
  /** Without pauses for the reader. */
  readonly fast: boolean;
  /** Roles with lanes. */
  readonly drawn: readonly RoleName[];
  /** Events that are not drawn, because others show the same. */
  readonly omitted: readonly (TraceMessage | TraceKind)[];
  readonly kill: Kill | undefined;
}

/** A demonstration that cannot go on, or whose text the events contradict. */
export class DemoError extends PartialError {
  constructor(message: string) {
    super(message, EXIT.refused);
  }
}

/** Something came too late between two messages. With a new log, it may be in time. */
export class TooLateError extends DemoError {
  constructor(what: string) {
    super(`${what}: this machine is busy`);
  }
}

/** If this process is killed, its faults end after this time. */
const FAULT_MS = 180_000;
/** Time limit for what must happen. Generous, because a busy machine is slow, not wrong. */
const WAIT_MS = 30_000;
/** Short, because some scenes react to what they see. */
const SETTLE_MS = 60;
const FLUSH_MS = 120;
/** Time limit for hearing of what members have already done. */
const TOLD_MS = 10_000;
const PROPOSE_MS = 60_000;

/** Housekeeping of the cluster, which says nothing about Paxos. */
const HIDDEN: ReadonlySet<string> = new Set([
  ...['synced', 'trimmed', 'peer', 'pause', 'lost', 'unfound'],
  ...['ask', 'would-promise', 'tell', 'fetch', 'alive', 'heartbeat', 'finish'],
]);

export class Stage {
  /** The events of the log, in one order. */
  readonly events: Traced[] = [];
  readonly picture: Picture;
  /** The members of each role: `a1`, `a2`, … */
  readonly acceptors: readonly string[];
  readonly proposers: readonly string[];
  readonly learners: readonly string[];
  /** The members that are drawn. */
  readonly lanes: readonly string[];
  log = '';
  readonly #context: Context;
  readonly #options: StageOptions;
  readonly #places: readonly Place[];
  readonly #teller: Teller;
  readonly #clients: SynodClient[] = [];
  readonly #faults = new Set<string>();
  readonly #began = performance.now();
  /** The sending of each received message. */
  readonly #sendings = new Map<Traced, Traced>();
  readonly #waiting = new Rows(false);
  /** What is drawn only once although it may repeat: requests for what is still missing. */
  readonly #once = new Set<string>();
  #merged: MergedTrace | undefined;
  #stop = new AbortController();
  /** Why a trace has a gap. */
  #lost: string | undefined;
  /** The member that was removed on purpose, so that its trace may end. */
  #removed = '';
  #drawn = 0;
  #claims = 0;
  #cancelFlush: (() => void) | undefined;

  constructor(context: Context, options: StageOptions) {
    this.#context = context;
    this.#options = options;
    this.#places = context.endpoints.places;
    const lanes = (...roles: readonly RoleName[]): string[] =>
      lanesOf(this.#places.filter(({ role }) => roles.includes(role)));
    this.acceptors = lanes('acceptor');
    this.proposers = lanes('proposer');
    this.learners = lanes('learner');
    this.lanes = lanes(...options.drawn);
    this.picture = new Picture(this.lanes);
    this.#teller = new Teller(context.io, {
      demo: options.demo,
      json: context.json,
      fast: options.fast,
      lanes: this.lanes,
      wait: (ms) => this.#sleep(ms),
    });
  }

  /** The number of acceptors in a majority. */
  get quorum(): number {
    return Math.floor(this.acceptors.length / 2) + 1;
  }

  /** Begins with a log that nobody has used, and forgets the events of the one before. */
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
        tls: this.#context.tls,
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

  /** The sending of a received message, if it was seen. */
  sendingOf(received: Traced): Traced | undefined {
    return this.#sendings.get(received);
  }

  /** The present state of the members. */
  members(): Promise<Member[]> {
    return gather(this.#context, { log: this.log, all: false, logsMax: 1 });
  }

  title(text: string): void {
    this.#teller.title(text);
  }

  /** `band`: what the picture shows of this scene. Without it, the scene is only told as text. */
  async scene(text: string, band?: Band): Promise<void> {
    await this.settle();
    this.#flush();
    this.picture.scene(band);
    this.#teller.scene(text);
  }

  say(text: string): void {
    this.#flush();
    this.#teller.say(text);
  }

  /** States something that the events must confirm. Throws a DemoError if they do not. */
  claim(text: string, check: Verdict): void {
    this.#flush();
    const checked = judged(check, this.#merged?.dropped ?? 0, this.#lost);
    this.#claims++;
    this.#teller.claim(text, checked);
    if (!checked.holds) throw contradiction(text, checked);
  }

  end(): void {
    this.#flush();
    this.#teller.end(this.#claims, performance.now() - this.#began, this.log, this.#options.kill === undefined);
  }

  /** Waits until the events show something, and returns it. Throws a DemoError if that takes too long. */
  async until<T>(what: string, find: (events: Events) => T | undefined | false, msMax = WAIT_MS): Promise<T> {
    const found = await this.maybe(find, msMax);
    if (found === undefined) throw new DemoError(`this did not happen within ${String(msMax / 1_000)} s: ${what}`);
    return found;
  }

  /** Like `until`, for what need not happen: undefined if it did not in time. */
  async maybe<T>(find: (events: Events) => T | undefined | false, msMax: number): Promise<T | undefined> {
    for (const end = realClock.now() + msMax; ;) {
      const found = find(this.events);
      if (found !== undefined && found !== false) return found;
      if (this.#context.io.signal.aborted) throw new DemoError('interrupted');
      if (realClock.now() >= end) return undefined;
      await this.#sleep(5);
    }
  }

  /** Waits until these learners have applied a slot. */
  async applied(slot: number, learners = this.learners): Promise<void> {
    await this.until('the learners apply it', (events) =>
      learners.every((by) => those(events, 'applied', { by, slot }).length > 0),
    );
  }

  /**
   * Waits until all events so far have arrived, and then for a short silence. Members are asked how far they are, because events can take
   * long on a busy machine. The silence is limited: a cluster need not come to rest.
   */
  async settle(): Promise<void> {
    const members = await this.members();
    await this.maybe((events) => members.every((member) => isTold(events, member)), TOLD_MS);
    for (let tries = 0; tries < 5; tries++) {
      const drawn = this.#drawn;
      await this.#sleep(2 * SETTLE_MS);
      if (this.#drawn === drawn) return;
    }
  }

  /** A client that knows all members or, of the role of `only`, just that one. */
  client(only?: string): SynodClient {
    const addresses = (role: RoleName): string[] => {
      const all = this.#places.filter((each) => each.role === role);
      const chosen = all.filter((each) => memberShort(each) === only);
      return (chosen.length > 0 ? chosen : all).map(({ address }) => address);
    };
    const [proposers, learners] = [addresses('proposer'), addresses('learner')];
    const client = connect({ proposers, learners, timeoutMs: PROPOSE_MS, tls: this.#context.tls });
    this.#clients.push(client);
    return client;
  }

  /** The values in the log that took effect, in order; `learner`: only what that one has. */
  async values(learner?: string): Promise<string[]> {
    const { entries } = await this.client(learner).read(this.log, { linearizable: learner === undefined });
    return entries.map(({ value }) => Buffer.from(value).toString());
  }

  /** Cuts members off from one another; `one`: only messages from the first to the second are lost. Returns what `heal` takes. */
  async cut(left: readonly string[], right: readonly string[], way: 'both' | 'one' = 'both'): Promise<string[]> {
    const [out, back]: FaultDirection[] = way === 'one' ? ['out', 'in'] : ['both', 'both'];
    const made = [this.#make({ kind: 'cut' }, left, right, out), this.#make({ kind: 'cut' }, right, left, back)];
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

  /** Delays the messages from the first to the second. */
  async hold(ms: number, left: readonly string[], right: readonly string[]): Promise<void> {
    await this.#make({ kind: 'delay', ms, jitterMs: 0 }, left, right, 'out');
  }

  /** Ends these faults, by default all of this demonstration. */
  async heal(ids: readonly string[] = [...this.#faults]): Promise<void> {
    if (ids.length === 0) return;
    this.picture.heal(ids, Date.now());
    // A member that is down has no faults any more.
    await Promise.allSettled(
      this.#places.map(({ address }) => faults.heal(address, ids, this.#context.timeoutMs, this.#context.tls)),
    );
    for (const id of ids) this.#faults.delete(id);
  }

  /** Removes a proposer: kills its process if possible, otherwise isolates it. Says which. */
  async remove(proposer: string): Promise<string> {
    this.#removed = proposer;
    const { kill } = this.#options;
    await (kill === undefined ? this.isolate([proposer]) : kill(Number(proposer.slice(1))));
    const how = kill === undefined ? 'is cut off from everybody' : 'is dead (SIGKILL)';
    if (kill !== undefined) this.picture.cut([proposer], this.acceptors, [], Date.now());
    this.picture.mark(proposer, how, Date.now());
    return how;
  }

  /** Heals all faults at once, and then waits until the reader has seen everything. */
  async close(): Promise<void> {
    this.#flush();
    await this.heal();
    for (const client of this.#clients) client.close();
    this.#stop.abort();
    await this.#teller.printed();
  }

  async #make(
    action: FaultAction,
    at: readonly string[],
    others: readonly string[],
    direction: FaultDirection = 'both',
  ): Promise<string[]> {
    const placesOf = (names: readonly string[]): Place[] =>
      this.#places.filter((each) => names.includes(memberShort(each)));
    const peers = placesOf(others).map(({ role, id }) => ({ role, id }));
    return Promise.all(
      placesOf(at).map(async ({ address }) => {
        const id = `demo-${randomBytes(3).toString('hex')}`;
        this.#faults.add(id);
        await faults.add(
          address,
          { id, action, peers, direction, forMs: FAULT_MS },
          this.#context.timeoutMs,
          this.#context.tls,
        );
        return id;
      }),
    );
  }

  async #follow(merged: MergedTrace): Promise<void> {
    for await (const event of merged) {
      // The trace of the log before may still return some events.
      if (event.log !== this.log) continue;
      this.events.push(event);
      const sending = merged.sendingOf(event);
      if (sending !== undefined) this.#sendings.set(event, sending);
      this.#teller.event(event);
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
    // A message is drawn where it is received.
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
    for (const row of this.#waiting.flush()) for (const drawn of within(row, this.lanes)) this.#teller.row(drawn);
  }

  #sleep(ms: number): Promise<void> {
    return sleep(realClock, ms, this.#context.io.signal);
  }
}

/** The part of a row that belongs to these lanes, if there is any. */
function within(row: Row, lanes: readonly string[]): Row[] {
  const to = row.to.filter((lane) => lanes.includes(lane));
  return !lanes.includes(row.from) || (row.to.length > 0 && to.length === 0) ? [] : [{ ...row, to }];
}

/** If events are missing, nothing is confirmed. `lost`: why a trace has a gap. */
export function judged(check: Verdict, dropped: number, lost: string | undefined): Verdict {
  if (!check.holds) return check;
  if (dropped > 0) return { holds: false, because: `${String(dropped)} events were lost on the way` };
  return lost === undefined ? check : { holds: false, because: lost };
}

export function contradiction(text: string, { because }: Verdict): DemoError {
  return new DemoError(`the events contradict what is told: "${text}"; instead: ${because}`);
}
