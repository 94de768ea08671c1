/**
 * Runs a whole cluster on this machine: computes the members' settings, starts them, initializes the cluster if it is
 * new, waits until it is ready, and stops it in order. A member is either a child process (`role-process.ts`, for `npm
 * start`) or runs inside this process (`embedded/member.ts`).
 */
import { resolve } from 'node:path';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { announce } from '#shared/client/local-clusters.ts';
import { initialise } from '#shared/ops/init.ts';
import type { ClusterRecord } from '#shared/ops/directory/record.ts';
import { idsUpTo, MAJORITY, memberOf, ROLES } from './layout.ts';
import type { Member, Role, Shape } from './layout.ts';
import { decidersOf, waitReady } from './ready.ts';
import type { Deciders, Launched, ReadyOptions } from './ready.ts';

export interface Plan {
  /** The cluster record. Its `isFinished` is set if the cluster was ready at an earlier start, or was restored. */
  readonly record: ClusterRecord;
  readonly save: (record: ClusterRecord) => void;
  /** The shared secret with which members authenticate to each other if TLS is off. */
  readonly secret: string;
  readonly shape: Shape;
  readonly portBase: number;
  /** The data directory, in which synodctl may create directories for new acceptors. */
  readonly data?: string;
  /** The TLS files of an operator. */
  readonly tls?: Required<TlsFiles> | undefined;
}

/**
 * Returns a function that disposes of a cluster's ports, locks and members. Unlike with `disposeAsync`, a second call
 * also waits for the end, and if several steps fail, the first error is thrown instead of a SuppressedError.
 */
export function disposeOnce(resources: AsyncDisposableStack): () => Promise<void> {
  let disposed: Promise<void> | undefined;
  return () =>
    (disposed ??= resources.disposeAsync().catch((error: unknown) => {
      let first = error;
      while (first instanceof SuppressedError) first = first.suppressed;
      throw first;
    }));
}

export class Launcher<M extends Launched> {
  /** The acceptors and quorum system of the newest configuration that the launcher knows. */
  deciders: Deciders;
  readonly #plan: Plan;
  readonly #resources: AsyncDisposableStack;
  #members: readonly M[] = [];
  #hasRun: boolean;
  #failure: SynodError | undefined;
  #withdraw: (() => void) | undefined;

  /** Disposing of `resources` stops the members. */
  constructor(plan: Plan, resources: AsyncDisposableStack) {
    this.#plan = plan;
    this.#resources = resources;
    this.#hasRun = plan.record.isFinished === true;
    this.deciders = decidersOf(idsUpTo(plan.shape.acceptors), plan.shape.quorum ?? MAJORITY);
    resources.defer(() => this.#withdraw?.());
    // The stack is disposed of in reverse, so proposers stop first and acceptors last. That way proposals in progress
    // can still be answered and learned.
    for (const role of ['acceptor', 'learner', 'proposer'] as const)
      resources.defer(() => this.#all(role, (each) => each.stop()));
    resources.defer(() => this.#members.forEach((each) => each.expectStop?.()));
  }

  /** All members: first the acceptors, then the proposers, then the learners. */
  get members(): readonly M[] {
    return this.#members;
  }

  get hasRun(): boolean {
    return this.#hasRun;
  }

  get isStopping(): boolean {
    return this.#resources.disposed;
  }

  ofRole(role: Role): M[] {
    return this.#members.filter(({ member }) => member.role === role);
  }

  /**
   * Returns a role's original members in the format `1=127.0.0.1:7101,…`, regardless of later configuration changes.
   */
  endpoints(role: Role): string {
    return this.#first(role)
      .map(([id, address]) => `${id}=${address}`)
      .join(',');
  }

  /** Returns a member's settings as strings, by their names in docs/reference/settings.md. */
  settingsOf({ id, grpc, http, data, etcd }: Member): Record<string, string | undefined> {
    const { record, shape } = this.#plan;
    return {
      id: String(id),
      cluster: record.cluster,
      listen: grpc,
      http,
      ...Object.fromEntries(ROLES.map((each) => [`${each}s`, this.endpoints(each)])),
      data,
      'etcd.listen': etcd,
      quorum: shape.quorum,
    };
  }

  /** Registers members without starting them. */
  add(...added: M[]): void {
    const rank = ({ member }: M): number => ROLES.indexOf(member.role);
    this.#members = [...this.#members, ...added].sort((a, b) => rank(a) - rank(b) || a.member.id - b.member.id);
    this.#announce();
  }

  async remove(removed: M): Promise<void> {
    this.#members = this.#members.filter((each) => each !== removed);
    this.#announce();
    await removed.stop();
  }

  /** Makes all current and future waits reject with this error. Only the first call has an effect. */
  fail(error: SynodError): void {
    this.#failure ??= error;
  }

  /**
   * Starts the acceptors, then the learners, then the proposers. A member backs off after a failed connection, so those
   * that others connect to start first.
   */
  async startMembers(): Promise<void> {
    for (const role of ['acceptor', 'learner', 'proposer'] as const) await this.#all(role, (each) => each.start());
  }

  /**
   * Waits until the started cluster is ready. A new cluster is initialized concurrently with the wait, because only the
   * wait detects a member that crashes or refuses to run.
   */
  async becomeReady(options: ReadyOptions): Promise<void> {
    if (this.#hasRun) return this.wait(undefined, options);
    const { tls, secret, save } = this.#plan;
    let { record } = this.#plan;
    const over = new AbortController();
    const initialised = initialise(record, {
      acceptors: new Map(this.#first('acceptor')),
      credentials: { tls, secret },
      // Save only the disk ids here. `isFinished` is saved below, once the cluster is ready and so may have
      // acknowledged a value.
      save: ({ disks, isFinished }) => {
        if (isFinished !== true && disks !== undefined) save((record = { ...record, disks }));
      },
      signal: over.signal,
    }).catch((error: unknown) => {
      if (over.signal.aborted) return;
      this.fail(
        new SynodError('FAILED_PRECONDITION', `The cluster cannot be created: ${messageOf(error)}`, 'none', error),
      );
    });
    try {
      await this.wait(undefined, options);
    } finally {
      over.abort();
      await initialised;
    }
    this.#hasRun = true;
    save({ ...record, isFinished: true });
  }

  /** Calls `waitReady`, and also rejects if `fail` has been called. */
  wait(chosen: readonly M[] | undefined, options: ReadyOptions): Promise<void> {
    const check = (ready: readonly Launched[]): void => {
      if (this.#failure !== undefined) throw this.#failure;
      options.check?.(ready);
    };
    return waitReady(this, chosen, { ...options, check });
  }

  #first(role: Role): [id: number, address: string][] {
    const { shape, portBase } = this.#plan;
    return idsUpTo(shape[`${role}s`]).map((id) => [id, memberOf(role, id, portBase, '').grpc]);
  }

  /**
   * Runs `work` for all members of a role in parallel. Waits for all of them even if one fails, so that none is left
   * half started.
   */
  async #all(role: Role, work: (each: M) => void | Promise<void>): Promise<void> {
    const results = await Promise.allSettled(this.ofRole(role).map(async (each) => work(each)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  /**
   * Publishes the current members' addresses with the secret or TLS files, so that this user's synodctl and console can
   * find them.
   */
  #announce(): void {
    if (this.isStopping) return;
    const { portBase, data, tls, secret } = this.#plan;
    const withdrawOld = this.#withdraw;
    this.#withdraw = announce({
      portBase,
      ...(data !== undefined && { data: resolve(data) }),
      addresses: this.#members.flatMap(({ member }) => [member.grpc, member.etcd ?? []].flat()),
      learners: this.ofRole('learner').map(({ member }) => member.grpc),
      ...(tls === undefined ? { secret } : { tls }),
    });
    withdrawOld?.();
  }
}
