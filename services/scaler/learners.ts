/**
 * Removes learners from the list of members once their StatefulSet has been scaled down or removed. Until then,
 * acceptors would keep waiting for them to store values before trimming.
 */
import { messageOf } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { groupOf } from '#shared/membership/groups.ts';
import type { ClusterMembers, MemberName } from '#shared/membership/member-list.ts';
import type { LearnerSet } from './kubernetes.ts';

export interface SurplusPorts {
  /** The StatefulSets of all groups. */
  readonly readSets: () => Promise<readonly Pick<LearnerSet, 'ids'>[]>;
  /** Removes learners from the list. Rejects while the remaining ones do not store all trimmed values. */
  readonly remove: (learners: readonly MemberName[]) => Promise<void>;
  readonly log: Log;
}

export class SurplusLearners {
  readonly #ports: SurplusPorts;
  #isBusy = false;
  #lastFailure = '';

  constructor(ports: SurplusPorts) {
    this.#ports = ports;
  }

  /**
   * Removes the listed learners that have no pod. Never rejects, and does nothing while an earlier round is still
   * running.
   */
  async round({ members }: ClusterMembers): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const failure = (await this.#removeSurplus(members).catch((error: unknown) => [messageOf(error)])).join('; ');
    if (failure !== '' && failure !== this.#lastFailure)
      this.#ports.log.warn({ error: failure }, 'surplus learners cannot be removed now; it is tried again');
    this.#lastFailure = failure;
    this.#isBusy = false;
  }

  /**
   * Resolves with the errors of refused removals. Each group is removed separately, because a group that still has
   * stores cannot lose its last learners, and must not block the others.
   */
  async #removeSurplus(members: ClusterMembers['members']): Promise<string[]> {
    const { readSets, remove, log } = this.#ports;
    const sets = await readSets();
    // Scaling to zero is how a cluster or group is paused, so it removes nobody.
    if (sets.some(({ ids }) => ids.length === 0)) return [];
    const wanted = new Set(sets.flatMap(({ ids }) => ids));
    // Keep pinned learners: an operator added them, and they are not pods of a StatefulSet.
    const surplus = members.filter(({ role, id, isPinned }) => role === 'learner' && !wanted.has(id) && !isPinned);
    const refusals: string[] = [];
    for (const learners of Map.groupBy(surplus, groupOf).values())
      try {
        await remove(learners);
        log.info({ learners: learners.map(({ id }) => id) }, 'learners are removed; their claims may be deleted');
      } catch (error) {
        refusals.push(messageOf(error));
      }
    return refusals;
  }
}
