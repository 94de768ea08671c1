/**
 * Carries out a change of hosts in an order that never makes the cluster less fault-tolerant than it is before or after
 * the change: new members join and catch up, old proposers and learners leave, and then the acceptors change in one
 * step. Each step first checks what is already done, so running the same command again resumes an interrupted change.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { idsOf } from '#shared/membership/configuration.ts';
import { whyNotReady } from '#shared/ops/diagnosis/members.ts';
import type { Member } from '#shared/ops/directory/record.ts';
import { pollMember } from '#shared/ops/gather.ts';
import { configurationNumberOf } from '#shared/ops/latest-configuration.ts';
import { isReady } from '#shared/ops/member.ts';
import type { MemberResponse } from '#shared/ops/member.ts';
import { Needed } from '#shared/wire/gen/synod/v1/members.ts';
import { changeAcceptors } from '../commands/change.ts';
import type { Cluster } from './cluster.ts';
import { idsIn, readLayout } from './layout.ts';

export interface HostChange {
  readonly add: readonly Member[];
  readonly remove: readonly Member[];
  /** The members that keep their ids but restart on empty disks. */
  readonly renew: readonly Member[];
  readonly quorum: string | undefined;
  /**
   * True if the members to remove are already lost. Their removal then requires only that one remaining learner has
   * each value.
   */
  readonly isLost: boolean;
  readonly force: boolean;
}

/** Prints a progress line: a step has finished, or is waiting for something. */
export type Report = (stage: string, text: string) => void;

/**
 * Maximum number of attempts to remove members. A removal can be refused at first, because learners that have just
 * connected or caught up need a moment to report which slots they have stored.
 */
const REMOVAL_TRIES = 15;

export class Steps {
  readonly #cluster: Cluster;
  readonly #change: HostChange;
  readonly #report: Report;

  constructor(cluster: Cluster, change: HostChange, report: Report) {
    this.#cluster = cluster;
    this.#change = change;
    this.#report = report;
  }

  async run(): Promise<void> {
    const { add, renew } = this.#change;
    await this.#waitFor([...add, ...renew], () => undefined);
    await this.#join(add.filter(({ role }) => role !== 'acceptor'));
    await this.#leave(this.#change.remove.filter(({ role }) => role !== 'acceptor'));
    await this.#changeAcceptors();
  }

  async #join(members: readonly Member[]): Promise<void> {
    if (members.length === 0) return;
    await this.#cluster.acceptors.changeMembers({
      add: members.map(({ zone = '', ...member }) => ({ ...member, zone, isPinned: true })),
    });
    await this.#waitFor(members, (response) =>
      hasCaughtUp(response) ? undefined : 'it is joining and catching up; synodctl status has the details',
    );
    this.#report('joined', `${listNames(members)} joined, and caught up`);
  }

  async #leave(members: readonly Member[]): Promise<void> {
    if (members.length === 0) return;
    const { isLost, force } = this.#change;
    const needed = force ? Needed.NEEDED_NONE : isLost ? Needed.NEEDED_ONE : Needed.NEEDED_UNSPECIFIED;
    for (let tries = 1; ; tries++) {
      try {
        const { lost, freed, keptBecause } = await this.#cluster.acceptors.changeMembers({ remove: members }, needed);
        if (freed.length > 0) this.#report('freed', `acceptors ${freed.join(', ')} no longer wait for these learners`);
        if (keptBecause !== '') throw new SynodError('UNAVAILABLE', keptBecause);
        for (const line of lost) this.#report('lost', line);
        this.#report('removed', `${listNames(members)} left the list of members`);
        return;
      } catch (error) {
        const isRetryable = error instanceof SynodError && ['UNAVAILABLE', 'FAILED_PRECONDITION'].includes(error.code);
        if (!isRetryable || tries === REMOVAL_TRIES) throw error;
        this.#report('waiting', messageOf(error));
        await this.#pause();
      }
    }
  }

  async #changeAcceptors(): Promise<void> {
    const { acceptors, context } = this.#cluster;
    const { add, remove, renew, quorum, force } = this.#change;
    const { present } = await acceptors.look();
    const isMember = (id: number): boolean => idsOf(present).includes(id);
    const wanted = {
      add: add.flatMap(({ role, id, address }) =>
        role === 'acceptor' && !isMember(id) ? { acceptor: id, address } : [],
      ),
      remove: idsIn(remove, 'acceptor').filter(isMember),
      replace: idsIn(renew, 'acceptor').map((acceptor) => ({ acceptor })),
      quorum,
    };
    const isNew =
      wanted.add.length + wanted.remove.length + wanted.replace.length > 0 ||
      (quorum ?? present.quorum) !== present.quorum;
    if (isNew) await changeAcceptors(wanted, { force }, context);
    else await acceptors.done(present);
    // Wait until a learner knows the new configuration. Once all of the original acceptors are gone, a starting role
    // can find the current ones only by asking such a learner.
    const seen = await acceptors.look();
    const learners = readLayout(seen).members.filter(({ role, address }) => role === 'learner' && address !== '');
    const lacks = (response: MemberResponse): string | undefined =>
      configurationNumberOf(response) >= seen.present.number
        ? undefined
        : `it has not heard of configuration ${seen.present.number}`;
    await this.#waitFor(learners, lacks, 'any');
    await this.#waitFor(renew, (response) => (isReady(response) ? undefined : whyNotReady(response)));
  }

  /**
   * Polls these members until all of them (or any one, see `which`) answer with a status for which `whyNot` returns
   * undefined.
   */
  async #waitFor(
    members: readonly Member[],
    whyNot: (response: MemberResponse) => string | undefined,
    which: 'all' | 'any' = 'all',
  ): Promise<void> {
    const ask = async ({ role, id, address }: Member): Promise<void> => {
      const { response, id: own } = await pollMember(
        { role, id, address, listening: true },
        { all: false, logsMax: 0 },
        this.#cluster.context,
      );
      const why =
        typeof response === 'string'
          ? response
          : own === id
            ? whyNot(response)
            : `${role} ${own} answers at ${address}`;
      if (why !== undefined) throw new Error(`${role} ${id}: ${why}`);
    };
    while (members.length > 0) {
      const asked = members.map(ask);
      const failure = await (which === 'any' ? Promise.any(asked) : Promise.all(asked)).then(
        () => undefined,
        (error: unknown) => messageOf(error instanceof AggregateError ? error.errors[0] : error),
      );
      if (failure === undefined) return;
      this.#report('waiting', failure);
      await this.#pause();
    }
  }

  #pause(): Promise<void> {
    return sleep(DEFAULT_TIMING.tickMs, undefined, { signal: this.#cluster.context.io.signal });
  }
}

/**
 * Whether a new member is ready, or fails only the readiness check `found`. That check can fail for minutes on a
 * replacement host, while other members still consider themselves connected to the destroyed one.
 */
function hasCaughtUp(response: MemberResponse): boolean {
  return isReady(response) || response.status.process?.failedChecks.join() === 'found';
}

export function listNames(members: readonly Member[]): string {
  return members.map(({ role, id }) => `${role} ${id}`).join(', ');
}
