/**
 * The scaler's control loop. Each round reads the StatefulSet and the acceptors' state, answers the pods that want to
 * stop, and starts the next change. It stores nothing, so a restart only causes a delay.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { idsOf } from '#shared/membership/configuration.ts';
import { ACCEPTORS_MAX } from '#shared/paxos/quorum/quorum.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Acceptors } from './acceptors.ts';
import type { GoneNodes } from './deleted-nodes.ts';
import type { SurplusLearners } from './learners.ts';
import { hasQuorum, mayStop, nextStep, whyNotBegin } from './decisions.ts';
import type { Pod, Pods, Verdict, View } from './decisions.ts';
import type { StoreServices } from './store-services.ts';

export interface ScalerPorts {
  readonly readPods: () => Promise<Pods>;
  /** Resolves with undefined if there is no pod of this name. */
  readonly readPod: (name: string) => Promise<Pod | undefined>;
  readonly acceptors: Pick<Acceptors, 'look' | 'change'>;
  /** Handles acceptors whose node was deleted. If it is not provided, no claim is ever deleted. */
  readonly gone?: GoneNodes | undefined;
  /** Removes learners that were scaled away. If it is not provided, none is ever removed. */
  readonly learners?: SurplusLearners | undefined;
  /** Maintains a Service for each store. If it is not provided, stores get none. */
  readonly services?: StoreServices | undefined;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Log;
}

/**
 * How long an acceptor counts as stopping after it was allowed to, in milliseconds. It may still respond during that
 * time.
 */
const STOPPING_MS = 10_000;
/** The delay before retrying a failed change, in milliseconds. */
const RETRY_MS = 4_000;
/** The prefix with which an IPv6 socket reports an IPv4 address. */
const MAPPED = /^::ffff:(?=\d+\.)/;

interface Question {
  readonly id: number;
  /** The caller's IP address. */
  readonly from: string | undefined;
  readonly answer: (verdict: Verdict) => void;
}

export class Scaler {
  readonly #ports: ScalerPorts;
  readonly #questions = new Set<Question>();
  /** When each acceptor was allowed to stop, by id. */
  readonly #allowedToStopAt = new Map<number, number>();
  #changeAt = -Infinity;
  /** The acceptors that the change in progress adds. */
  #adding: readonly number[] = [];
  #trouble: string | undefined = 'the StatefulSet and the acceptors have not been asked yet';
  /** The last message logged on each topic, so that it is not repeated. */
  readonly #logged = new Map<string, string>();

  constructor(ports: ScalerPorts) {
    this.#ports = ports;
  }

  /** The error of the last round, if it could not read the StatefulSet or reach any member; otherwise undefined. */
  get trouble(): string | undefined {
    return this.#trouble;
  }

  /**
   * Queues a pod's request to stop. The next round answers it, because a round already in progress may have missed the
   * `kubectl scale` that ends this pod. Aborting `left` withdraws the request, so the limit on connections also bounds
   * this queue (R14). `from` is the caller's IP address.
   */
  mayStop(id: number, left?: AbortSignal, from?: string): Promise<Verdict> {
    return new Promise((resolve) => {
      const answer = (verdict: Verdict): void => {
        this.#questions.delete(question);
        resolve(verdict);
      };
      const question = { id, from, answer };
      this.#questions.add(question);
      left?.addEventListener('abort', () => {
        answer({ kind: 'unknown', why: 'the caller has left' });
      });
    });
  }

  /** Runs one round. Never rejects. Do not call it again until it has resolved. */
  async round(): Promise<void> {
    const questions = [...this.#questions];
    // Capture the change in progress before reading the view. It may finish during the read, and the view would not
    // show it yet.
    const adding = this.#adding;
    const wasChanging = this.#changeAt === Infinity;
    const { gone } = this.#ports;
    try {
      const pods = await this.#readPods();
      const credible = await this.#findCredible(questions, pods);
      const view = pods.replicas === 0 ? undefined : await this.#ports.acceptors.look(pods, questions.length > 0);
      this.#trouble = undefined;
      this.#logged.delete('look');
      for (const question of questions.filter((each) => this.#questions.has(each))) {
        const { id, answer } = question;
        if (view === undefined) answer({ kind: 'go' });
        else if (credible.has(question) || isMemberWithUnreadablePod(id, view))
          answer(this.#judge(id, pods, view, adding));
        else answer(this.#doubt(id));
      }
      if (view === undefined) {
        gone?.forget();
        return;
      }
      // Do not await the change, so that later rounds keep answering pods while it runs.
      if (!wasChanging) void this.#change(pods, view);
      if (view.members !== undefined) void this.#ports.learners?.round(view.members);
      // Update Services only from a view with a quorum. A partitioned acceptor may have an old list, which would send
      // clients to a group that their store has left.
      if (view.members !== undefined && hasQuorum(view)) void this.#ports.services?.round(view.members);
      await gone?.round(pods, view, wasChanging || this.#stopping().length > 0);
    } catch (error) {
      gone?.forget();
      const why = messageOf(error);
      this.#trouble = why;
      if (this.#isNew('look', why)) this.#ports.log.warn({ error: why }, 'the scaler cannot see the cluster');
      for (const { answer } of questions) answer({ kind: 'unknown', why });
    }
  }

  async #readPods(): Promise<Pods> {
    const pods = await this.#ports.readPods();
    const { replicas } = pods;
    if (this.#isNew('replicas', String(replicas))) this.#ports.log.info({ replicas }, 'the StatefulSet is read');
    return pods;
  }

  /**
   * Returns the requests that are credible. Allowing a stop blocks other pods and changes for a while, so a request
   * counts only if its pod is being deleted, it comes from that pod's IP address, or the pod cannot be read. The scaler
   * may read only the first seven pods.
   */
  async #findCredible(questions: readonly Question[], { name }: Pods): Promise<Set<Question>> {
    const ids = new Set(questions.map(({ id }) => id).filter((id) => id <= ACCEPTORS_MAX));
    const read = async (id: number): Promise<Question[]> => {
      const own = questions.filter((question) => question.id === id);
      try {
        const pod = await this.#ports.readPod(`${name}-${id}`);
        this.#logged.delete(`pod ${id}`);
        return own.filter(({ from = '' }) => pod?.isDeleted === true || pod?.ips.includes(from.replace(MAPPED, '')));
      } catch (error) {
        const fields = { acceptor: id, error: messageOf(error) };
        if (this.#isNew(`pod ${id}`, fields.error))
          this.#ports.log.warn(
            fields,
            'the pod of an acceptor cannot be read, so whoever says that it stops is believed',
          );
        return own;
      }
    };
    return new Set((await Promise.all([...ids].map(read))).flat());
  }

  /** Answers a request that is not credible. `unknown` makes the pod's hook give up after a while. */
  #doubt(id: number): Verdict {
    if (id > ACCEPTORS_MAX) return { kind: 'go' };
    const why = 'its pod is not being deleted, and the question has not come from its address';
    if (this.#isNew(`doubt ${id}`, why))
      this.#ports.log.warn({ acceptor: id, why }, 'it is not believed that an acceptor stops');
    return { kind: 'unknown', why };
  }

  #judge(id: number, pods: Pods, view: View, adding: readonly number[]): Verdict {
    const { clock, log } = this.#ports;
    const verdict = mayStop(id, pods, view, { stopping: this.#stopping(), adding });
    const topic = `stop ${id}`;
    if (verdict.kind === 'go') {
      this.#allowedToStopAt.set(id, clock.now());
      this.#logged.delete(topic);
      this.#logged.delete(`doubt ${id}`);
      log.info({ acceptor: id }, 'an acceptor may stop');
    } else if (this.#isNew(topic, verdict.why))
      log.info({ acceptor: id, why: verdict.why }, 'an acceptor has to wait before it stops');
    return verdict;
  }

  #stopping(): number[] {
    for (const [id, at] of this.#allowedToStopAt)
      if (this.#ports.clock.now() - at > STOPPING_MS) this.#allowedToStopAt.delete(id);
    return [...this.#allowedToStopAt.keys()];
  }

  async #change(pods: Pods, view: View): Promise<void> {
    const { acceptors, gone, clock, log } = this.#ports;
    const step = nextStep(pods, view) ?? gone?.nextStep(view);
    if (step === undefined) this.#logged.delete('change');
    if (step === undefined || clock.now() < this.#changeAt) return;
    this.#changeAt = Infinity;
    this.#adding = [...step.add, ...(step.replace ?? [])];
    try {
      const why = whyNotBegin(view, step, this.#stopping());
      if (why !== undefined) throw new SynodError('FAILED_PRECONDITION', why);
      const { number, change } = await acceptors.change(pods, view, step);
      this.#logged.delete('change');
      log.info({ number, change }, 'the acceptors are changed');
      this.#changeAt = -Infinity;
    } catch (error) {
      if (this.#isNew('change', messageOf(error)))
        log.warn({ ...step, error: messageOf(error) }, 'the acceptors cannot be changed now; it is tried again');
      this.#changeAt = clock.now() + RETRY_MS;
    }
    this.#adding = [];
  }

  #isNew(topic: string, text: string): boolean {
    const isNew = this.#logged.get(topic) !== text;
    this.#logged.set(topic, text);
    return isNew;
  }
}

/**
 * Whether the acceptor is in a configuration but its id is above those of the pods that the scaler may read. An
 * operator can add such an acceptor, and its request is then trusted.
 */
function isMemberWithUnreadablePod(id: number, { present, previous, proposed }: View): boolean {
  return (
    id > ACCEPTORS_MAX && [present, previous, proposed].some((each) => each !== undefined && idsOf(each).includes(id))
  );
}
