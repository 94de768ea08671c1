/**
 * Recovers an acceptor whose local disk was lost with its Kubernetes node, by deleting its PersistentVolumeClaim and
 * pod so that both are recreated. In any doubt, it deletes nothing.
 */
import { messageOf } from '#shared/base/errors.ts';
import type { ConfigurationMember } from '#shared/membership/configuration.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Api } from '#shared/process/kubernetes.ts';
import { deleteStranded, readStranded } from './kubernetes.ts';
import type { Stranded } from './kubernetes.ts';
import { isPodOf, unreachableIn, whyKeepClaims } from './decisions.ts';
import type { Pods, Step, View } from './decisions.ts';

export interface GonePorts {
  readonly api: Api;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Log;
}

interface Watched extends Stranded {
  readonly member: ConfigurationMember;
  /** The time since which every round has found this pod stranded with this claim. */
  readonly since: number;
}

export class GoneNodes {
  readonly #afterMs: number;
  readonly #ports: GonePorts;
  #watched: readonly Watched[] = [];
  /**
   * The member whose claim was deleted, until it is replaced. If the scaler restarts and forgets this, the acceptors
   * replace the member after their own `replace.after`.
   */
  #emptied: ConfigurationMember | undefined;
  /** The last logged reason for not acting, so that it is not repeated. */
  #logged: string | undefined;

  constructor(afterMs: number, ports: GonePorts) {
    this.#afterMs = afterMs;
    this.#ports = ports;
  }

  /**
   * Checks for stranded pods, and deletes the claim of one that has been stranded long enough. Never rejects. `isBusy`
   * is true if the scaler is making a change, or has just allowed a pod to stop.
   */
  async round(pods: Pods, view: View, isBusy: boolean): Promise<void> {
    const { api, clock, log } = this.#ports;
    try {
      const unreachable = unreachableIn(view);
      await this.#watch(pods, unreachable);
      const due = this.#watched.find(({ since }) => clock.now() - since >= this.#afterMs);
      if (unreachable.length === 0) this.#logged = undefined;
      if (due === undefined) return;
      const { member, pod, claim, volume, node } = due;
      const fields = { acceptor: member.acceptor, pod: pod.name, claim: claim.name, volume, node };
      const stranded = this.#watched.map((each) => each.member);
      const why = isBusy ? 'a change or a stop is under way' : whyKeepClaims(pods, view, stranded);
      if (why !== undefined) {
        if (this.#isNew(why)) log.warn({ ...fields, why }, 'the node of an acceptor is gone, but its claim is kept');
        return;
      }
      // Log and record the deletion first, because the call may take effect even if it fails.
      log.warn(fields, 'the node of an acceptor is gone: the scaler deletes its claim and its pod');
      this.#logged = undefined;
      this.#emptied = member;
      await deleteStranded(api, due);
    } catch (error) {
      this.forget();
      const why = messageOf(error);
      if (this.#isNew(why)) log.warn({ error: why }, 'the scaler cannot replace an acceptor whose node is gone');
    }
  }

  /**
   * Restarts all waits. Call it when a round could not observe the cluster, because the node may have been back in the
   * meantime.
   */
  forget(): void {
    this.#watched = [];
  }

  /**
   * Returns the step that replaces the member whose claim was deleted, as soon as its new pod responds. Left alone, the
   * acceptors would keep waiting for a volume that cannot return.
   */
  nextStep({ present, standings }: View): Step | undefined {
    if (this.#emptied === undefined) return undefined;
    const { acceptor, disk } = this.#emptied;
    const answer = standings.find((standing) => standing.acceptor === acceptor);
    if (answer?.disk === disk || !present.members.some((member) => member.disk === disk)) this.#emptied = undefined;
    else if (answer !== undefined) return { add: [], remove: [], replace: [acceptor] };
    return undefined;
  }

  async #watch(pods: Pods, unreachable: readonly ConfigurationMember[]): Promise<void> {
    const { api, clock, log } = this.#ports;
    const watched: Watched[] = [];
    for (const member of unreachable.filter((each) => isPodOf(pods, each))) {
      const { acceptor } = member;
      const found = await readStranded(api, `${pods.name}-${acceptor}`);
      if (found === undefined) continue;
      const known = this.#watched.find(({ pod, claim }) => pod.uid === found.pod.uid && claim.uid === found.claim.uid);
      if (known === undefined)
        log.warn(
          { acceptor, node: found.node, waitMs: this.#afterMs },
          'the node of an acceptor is gone: the scaler waits',
        );
      watched.push({ ...found, member, since: known?.since ?? clock.now() });
    }
    this.#watched = watched;
  }

  #isNew(why: string): boolean {
    const isNew = this.#logged !== why;
    this.#logged = why;
    return isNew;
  }
}
