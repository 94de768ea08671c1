/** Takes learners off the list of members once their StatefulSet has been scaled down. Until then, acceptors would wait for them as holders. */
import { messageOf } from '../../shared/base/errors.ts';
import type { Log } from '../../shared/base/log.ts';
import type { ClusterMembers, MemberName } from '../../shared/membership/member-list.ts';

export interface SurplusPorts {
  /** The number of pods that the learners' StatefulSet asks for. */
  readonly readReplicas: () => Promise<number>;
  /** Rejects while the learners that stay do not hold all trimmed values. */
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

  /** Never rejects. It does nothing while an earlier round is still running. */
  async round({ members }: ClusterMembers): Promise<void> {
    if (this.#isBusy) return;
    const { readReplicas, remove, log } = this.#ports;
    this.#isBusy = true;
    try {
      const replicas = await readReplicas();
      // A learner that an operator has added is no pod of the StatefulSet.
      const surplus = members.filter(({ role, id, isPinned }) => role === 'learner' && id > replicas && !isPinned);
      // Scaling to zero stops a cluster, and removes nobody.
      if (replicas === 0 || surplus.length === 0) return;
      await remove(surplus);
      this.#lastFailure = '';
      log.info({ learners: surplus.map(({ id }) => id) }, 'learners are removed; their claims may be deleted');
    } catch (error) {
      if (messageOf(error) !== this.#lastFailure)
        log.warn({ error: messageOf(error) }, 'surplus learners cannot be removed now; it is tried again');
      this.#lastFailure = messageOf(error);
    } finally {
      this.#isBusy = false;
    }
  }
}
