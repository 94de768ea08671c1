/**
 * A whole cluster on this machine: it gives its members their settings, starts them, creates the cluster if it is new,
 * waits until it is ready, and stops it in order. A member is a process (`role-process.ts`, for `npm start`) or runs in
 * this one (`embedded/member.ts`).
 */
import { resolve } from 'node:path';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import type { TlsFiles } from '../../shared/client/index.ts';
import { announce } from '../../shared/client/local-clusters.ts';
import { initialise } from '../../shared/ops/init.ts';
import type { ClusterRecord } from '../../shared/ops/directory/record.ts';
import { idsUpTo, MAJORITY, memberOf, ROLES } from './layout.ts';
import type { Member, Role, Shape } from './layout.ts';
import { decidersOf, waitReady } from './ready.ts';
import type { Deciders, Launched, Patience } from './ready.ts';

export interface Plan {
  /** Its `isFinished` means that the cluster was ready before this start, or comes from a restore. */
  readonly record: ClusterRecord;
  readonly save: (record: ClusterRecord) => void;
  /** What the members show one another, without TLS. */
  readonly secret: string;
  readonly shape: Shape;
  readonly portBase: number;
  /** The folder in which synodctl may add acceptors. */
  readonly data?: string;
  /** The files of an operator. */
  readonly tls?: Required<TlsFiles> | undefined;
}

/** What a cluster holds: ports, locks, members. */
export class Held {
  readonly #releases: (() => unknown)[] = [];
  #released: Promise<void> | undefined;

  get isReleased(): boolean {
    return this.#released !== undefined;
  }

  add(release: () => unknown): void {
    this.#releases.unshift(release);
  }

  /**
   * Once, and the newest first. A step that fails does not keep the others from being done; afterwards its error is
   * thrown.
   */
  release(): Promise<void> {
    return (this.#released ??= Promise.resolve().then(async () => {
      const errors: unknown[] = [];
      for (const release of this.#releases)
        await Promise.resolve()
          .then(release)
          .catch((error: unknown) => errors.push(error));
      if (errors.length > 0) throw errors[0];
    }));
  }
}

export class Launcher<M extends Launched> {
  /** The acceptors of the newest configuration that is known here. */
  deciders: Deciders;
  readonly #plan: Plan;
  readonly #held: Held;
  #members: readonly M[] = [];
  #hasRun: boolean;
  #failure: SynodError | undefined;
  #withdraw: (() => void) | undefined;

  /** The members stop when `held` is released. */
  constructor(plan: Plan, held: Held) {
    this.#plan = plan;
    this.#held = held;
    this.#hasRun = plan.record.isFinished === true;
    this.deciders = decidersOf(idsUpTo(plan.shape.acceptors), plan.shape.quorum ?? MAJORITY);
    held.add(() => this.#withdraw?.());
    // Proposers stop first and acceptors last, so that accepted proposals are still answered and learned.
    for (const role of ['acceptor', 'learner', 'proposer'] as const)
      held.add(() => this.#all(role, (each) => each.stop()));
    held.add(() => this.#members.forEach((each) => each.expectStop?.()));
  }

  /** Acceptors, proposers, learners. */
  get members(): readonly M[] {
    return this.#members;
  }

  get hasRun(): boolean {
    return this.#hasRun;
  }

  get isStopping(): boolean {
    return this.#held.isReleased;
  }

  ofRole(role: Role): M[] {
    return this.#members.filter(({ member }) => member.role === role);
  }

  /** `1=127.0.0.1:7101,…`: the first members of a role, whatever configuration has followed. */
  endpoints(role: Role): string {
    return this.#first(role)
      .map(([id, address]) => `${id}=${address}`)
      .join(',');
  }

  /** As text, by the names of docs/reference/settings.md. */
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

  /** Takes members that do not run yet. */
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

  /** Ends every wait with this error. The first one counts. */
  fail(error: SynodError): void {
    this.#failure ??= error;
  }

  /**
   * A member that finds nobody at an address waits before its next try, so the members that others call start first.
   */
  async startMembers(): Promise<void> {
    for (const role of ['acceptor', 'learner', 'proposer'] as const) await this.#all(role, (each) => each.start());
  }

  /**
   * Waits for a first start. A new cluster is created meanwhile: only the wait notices a member that crashes or refuses
   * to run.
   */
  async becomeReady(patience: Patience): Promise<void> {
    if (this.#hasRun) return this.wait(undefined, patience);
    const { tls, secret, save } = this.#plan;
    let { record } = this.#plan;
    const over = new AbortController();
    const initialised = initialise(record, {
      acceptors: new Map(this.#first('acceptor')),
      credentials: { tls, secret },
      // The record is finished only below, once the cluster is ready and may have acknowledged a value.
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
      await this.wait(undefined, patience);
    } finally {
      over.abort();
      await initialised;
    }
    this.#hasRun = true;
    save({ ...record, isFinished: true });
  }

  /** See `waitReady`. */
  wait(chosen: readonly M[] | undefined, patience: Patience): Promise<void> {
    const check = (ready: readonly Launched[]): void => {
      if (this.#failure !== undefined) throw this.#failure;
      patience.check?.(ready);
    };
    return waitReady(this, chosen, { ...patience, check });
  }

  #first(role: Role): [id: number, address: string][] {
    const { shape, portBase } = this.#plan;
    return idsUpTo(shape[`${role}s`]).map((id) => [id, memberOf(role, id, portBase, '').grpc]);
  }

  /** Waits for all, also if one fails, so that none is left half started. */
  async #all(role: Role, work: (each: M) => void | Promise<void>): Promise<void> {
    const results = await Promise.allSettled(this.ofRole(role).map(async (each) => work(each)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  /** Lets this user's tools find the credential, for the members as they are now. */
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
