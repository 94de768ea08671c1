/** An embedded cluster with fault injection. Its methods are documented in test-types.ts. */
import { inspect } from 'node:util';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { checkArgument, checkOptions, checkRead, DURATION, whole } from '#shared/client/arguments.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import { compareBallots } from '#shared/paxos/ballot.ts';
import { storeLog } from '#shared/kv/log.ts';
import { FAULT_LIMITS } from '#shared/wire/codec/fault.ts';
import type { Fault, FaultAction, FaultDirection } from '#shared/wire/codec/fault.ts';
import { ClientLine } from './client-line.ts';
import { EmbeddedCluster, MACHINES } from './cluster.ts';
import type { Member } from './member.ts';
import type { Members } from './members.ts';
import type { Renewals } from './renewals.ts';
import type { MemberName, TestCluster, VirtualClock, WaitOptions } from './test-types.ts';
import type { ClusterClientOptions, Machines } from './types.ts';

const WAIT_MS = 30_000;
/** The maximum for one advance, ten years. The limit keeps a store's clock a safe integer even after many advances. */
const ADVANCE_MS_MAX = 3_650 * 24 * 3_600_000;

const nameOf = (member: Member): MemberName => member.name as MemberName;

export class FaultyCluster extends EmbeddedCluster implements TestCluster {
  readonly members: readonly MemberName[];
  readonly clock: VirtualClock = { advance: (ms) => this.#advance(ms) };
  readonly #members: Members;
  /** Undefined unless the cluster uses the virtual clock. */
  readonly #renewals: Renewals | undefined;
  /** The active injected faults. A role loses its faults when it ends, so they are injected again after a restart. */
  #faults: { readonly at: Member; readonly fault: Fault }[] = [];
  readonly #lines = new Map<SynodClient, ClientLine>();
  /**
   * The most recently queued advance. Advances run one at a time, because concurrent ones would overlap instead of
   * adding up.
   */
  #advancing: Promise<unknown> = Promise.resolve();

  constructor(members: Members, renewals: Renewals | undefined) {
    super(members);
    this.#members = members;
    this.#renewals = renewals;
    this.members = members.all.map(nameOf);
  }

  get running(): MemberName[] {
    return this.#members.all.filter(({ run }) => run !== undefined).map(nameOf);
  }

  override connect(options: ClusterClientOptions = {}): SynodClient {
    const line = new ClientLine();
    const client = this.connectThrough([line.interceptor], options);
    this.#lines.set(client, line);
    return client;
  }

  override close(): Promise<void> {
    // Reconnect the clients first. One that is cut off would spend its whole timeout trying to revoke its leases.
    for (const line of this.#lines.values()) line.heal();
    return super.close();
  }

  cutOff(client: SynodClient): Promise<void> {
    return atOnce(() => {
      this.#members.requireOpen();
      const line = this.#lines.get(client);
      if (line === undefined) throw new TypeError("cutOff takes a client that this cluster's connect has made");
      line.cut();
    });
  }

  async restartWith(learner: MemberName, machines: Machines): Promise<void> {
    const [member] = this.#named('restartWith', [learner]);
    if (member?.member.role !== 'learner') throw new TypeError(`${learner} is no learner, so it has no state machines`);
    checkArgument('the machines of restartWith', machines, MACHINES);
    member.useMachines(machines);
    await this.restart(learner);
  }

  async kill(...names: MemberName[]): Promise<void> {
    await Promise.all(this.#named('kill', names).map((member) => member.end(true)));
  }

  async restart(...names: MemberName[]): Promise<void> {
    this.#members.requireOpen();
    const down = this.#members.all.filter(({ run }) => run === undefined);
    await Promise.all(
      (names.length === 0 ? down : this.#named('restart', names)).map(async (member) => {
        // Queue the end and the start together, so that a concurrent `close` runs after both and stops the new
        // instance.
        await Promise.all([member.end(true), member.start()]);
        for (const { at, fault } of this.#faults) if (at === member) member.run?.host.faults.add(fault);
      }),
    );
  }

  async leader(log?: string, options: WaitOptions = {}): Promise<MemberName> {
    if (log !== undefined) checkRead(log);
    const timeoutMs = timeoutOf('leader', options);
    const found = await this.#members.waitFor(() => this.#leaderOf(log ?? storeLog(DEFAULT_STORE.number)), timeoutMs);
    if (found !== undefined) return nameOf(found);
    const what = log === undefined ? 'the store' : `the log ${JSON.stringify(log)}`;
    throw new SynodError(
      'DEADLINE_EXCEEDED',
      `no proposer has led ${what} within ${timeoutMs} ms (timeoutMs): a leader comes with a write, and needs a quorum`,
    );
  }

  async killLeader(log?: string, options?: WaitOptions): Promise<MemberName> {
    const leader = await this.leader(log, options);
    await this.kill(leader);
    return leader;
  }

  partition(side: readonly MemberName[], otherSide?: readonly MemberName[]): Promise<void> {
    return atOnce(() => {
      const left = this.#named('partition', side);
      const rest = this.#members.all.filter((member) => !left.includes(member));
      const right = otherSide === undefined ? rest : this.#named('partition', otherSide);
      const both = right.find((member) => left.includes(member));
      if (both !== undefined) throw new TypeError(`${both.name} is on both sides of the partition`);
      if (right.length === 0) throw new TypeError('all members are on one side of the partition: leave some out');
      // Inject the cut on both sides, so that it stays in effect while a member of either side restarts.
      this.#inject(left, right, { kind: 'cut' }, 'both');
      this.#inject(right, left, { kind: 'cut' }, 'both');
    });
  }

  delay(names: readonly MemberName[], ms: number): Promise<void> {
    return atOnce(() => {
      const senders = this.#named('delay', names);
      checkMs('delay', ms, 1, FAULT_LIMITS.delayMsMax);
      this.#inject(senders, this.#members.all, { kind: 'delay', ms, jitterMs: 0 }, 'out');
    });
  }

  heal(): Promise<void> {
    return atOnce(() => {
      this.#members.requireOpen();
      this.#faults = [];
      for (const line of this.#lines.values()) line.heal();
      for (const { run } of this.#members.all) run?.host.faults.heal();
    });
  }

  async ready(options: WaitOptions = {}): Promise<void> {
    await this.#members.ready(timeoutOf('ready', options));
  }

  async #advance(ms: number): Promise<void> {
    this.#members.requireOpen();
    checkMs('clock.advance', ms, 0, ADVANCE_MS_MAX);
    const renewals = this.#renewals;
    if (renewals === undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        "this cluster runs in real time, which cannot be advanced: start it with startTestCluster({ clock: 'virtual' })",
      );
    const done = this.#advancing.then(() => this.#advanceNow(ms, renewals));
    this.#advancing = done.catch(() => undefined);
    await done;
  }

  /** Advances the clock through the first learner that reaches a quorum, because others may be partitioned away. */
  async #advanceNow(ms: number, renewals: Renewals): Promise<void> {
    const learners = this.#members.all.flatMap(({ run }) => run?.stores ?? []);
    const stores = await Promise.any(learners.map((each) => each.catchUp().then(() => each))).catch(
      (error: unknown) => {
        const [first] = (error as AggregateError).errors as unknown[];
        const why = first === undefined ? 'no learner runs' : `no learner reaches a quorum (${messageOf(first)})`;
        throw new SynodError('UNAVAILABLE', `${why}, so no time has passed: heal or restart first`, 'none', first);
      },
    );
    try {
      await renewals.without(() => stores.advance(ms));
    } catch (error) {
      const text = `${messageOf(error)}; some of the ${ms} ms may have passed`;
      throw new SynodError(error instanceof SynodError ? error.code : 'INTERNAL', text, 'unknown', error);
    }
  }

  #leaderOf(log: string): Member | undefined {
    const leaders = this.#members.all.flatMap((member) => {
      const status = member.run?.proposer?.statusOf(log);
      return status?.state === 'leading' ? { member, ballot: status.ballot } : [];
    });
    return leaders.sort((a, b) => compareBallots(a.ballot, b.ballot)).at(-1)?.member;
  }

  #inject(members: readonly Member[], others: readonly Member[], action: FaultAction, direction: FaultDirection): void {
    const peers = others.map(({ member: { role, id } }) => ({ role, id }));
    for (const at of members) {
      const fault = { id: `test-${this.#faults.length}`, action, peers, direction, forMs: 0 };
      at.run?.host.faults.add(fault);
      this.#faults.push({ at, fault });
    }
  }

  #named(call: string, names: readonly MemberName[]): Member[] {
    this.#members.requireOpen();
    const known = `this cluster has ${this.members.join(', ')}`;
    const given: unknown = names;
    const isList = Array.isArray(given);
    if (!isList || names.length === 0)
      throw new TypeError(`${call} needs ${isList ? 'at least one member' : 'an array of members'}: ${known}`);
    return [...new Set(names)].map((name) => {
      const member = this.#members.all.find((each) => each.name === name);
      if (member === undefined) throw new TypeError(`${inspect(name)} is no member: ${known}`);
      return member;
    });
  }
}

/**
 * Runs `work` synchronously, and turns an exception into a rejected promise, so that all methods report errors in the
 * same way.
 */
function atOnce(work: () => void): Promise<void> {
  return new Promise((resolve) => {
    work();
    resolve();
  });
}

function timeoutOf(call: string, options: WaitOptions): number {
  checkOptions(call, options, { timeoutMs: DURATION });
  return options.timeoutMs ?? WAIT_MS;
}

function checkMs(call: string, ms: number, min: number, max: number): void {
  const { must, holds } = whole(min, max);
  if (!holds(ms)) throw new TypeError(`the milliseconds of ${call} must be ${must}, not ${inspect(ms)}`);
}
