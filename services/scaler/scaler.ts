/** Looks at the StatefulSet and at the acceptors, again and again. A new start costs it only time. */
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import { idsOf } from '../../shared/membership/configuration.ts';
import { ACCEPTORS_MAX } from '../../shared/paxos/quorum/quorum.ts';
import type { Clock } from '../../shared/base/clock.ts';
import type { Log } from '../../shared/base/log.ts';
import type { Acceptors } from './acceptors.ts';
import type { GoneNodes } from './gone.ts';
import type { SurplusLearners } from './learners.ts';
import { hasQuorum, mayStop, nextStep, whyNotBegin } from './order.ts';
import type { Pod, Pods, Verdict, View } from './order.ts';
import type { StoreServices } from './store-services.ts';

export interface ScalerPorts {
  readonly readPods: () => Promise<Pods>;
  /** Undefined: there is no pod of this name. */
  readonly readPod: (name: string) => Promise<Pod | undefined>;
  readonly acceptors: Pick<Acceptors, 'look' | 'change'>;
  /** Undefined: no claim is ever deleted. */
  readonly gone?: GoneNodes | undefined;
  /** Undefined: no learner is ever removed. */
  readonly learners?: SurplusLearners | undefined;
  /** Undefined: stores get no Services. */
  readonly services?: StoreServices | undefined;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: Log;
}

/** How long an acceptor that was let go may still answer. Milliseconds. */
const STOPPING_MS = 10_000;
/** How long to wait after a change has failed. Milliseconds. */
const RETRY_MS = 4_000;
/** How a server on IPv6 shows an address of IPv4. */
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
  /** When acceptors were let go, by id. */
  readonly #letGo = new Map<number, number>();
  #changeAt = -Infinity;
  /** The acceptors that the step in flight adds. */
  #adding: readonly number[] = [];
  #trouble: string | undefined = 'the StatefulSet and the acceptors have not been asked yet';
  /** What the log says of each matter. */
  readonly #logged = new Map<string, string>();

  constructor(ports: ScalerPorts) {
    this.#ports = ports;
  }

  /** Why it cannot read the StatefulSet, or ask any member; undefined if it can. */
  get trouble(): string | undefined {
    return this.#trouble;
  }

  /**
   * The next round answers: an earlier one may not have seen the `kubectl scale` that ends this pod. `left` withdraws the question, so that
   * the limit on connections also limits the questions (R14). `from` is the caller's IP address.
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

  /** Never rejects. Call it again only after it has ended. */
  async round(): Promise<void> {
    const questions = [...this.#questions];
    // The step may be chosen and end after the view was taken.
    const adding = this.#adding;
    const wasChanging = this.#changeAt === Infinity;
    const { gone } = this.#ports;
    try {
      const pods = await this.#readPods();
      const believed = await this.#believed(questions, pods);
      const view = pods.replicas === 0 ? undefined : await this.#ports.acceptors.look(pods, questions.length > 0);
      this.#trouble = undefined;
      this.#logged.delete('look');
      for (const question of questions.filter((each) => this.#questions.has(each))) {
        const { id, answer } = question;
        if (view === undefined) answer({ kind: 'go' });
        else if (believed.has(question) || isBeyondAndNamed(id, view)) answer(this.#judge(id, pods, view, adding));
        else answer(this.#doubt(id));
      }
      if (view === undefined) {
        gone?.forget();
        return;
      }
      // Pods get their answers also while a change takes long.
      if (!wasChanging) void this.#change(pods, view);
      if (view.members !== undefined) void this.#ports.learners?.round(view.members);
      // An acceptor that is cut off may have an old list, which would send clients to a group that their store has left.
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
   * Anybody can ask, and an acceptor that was let go holds up other pods and changes. So a question counts only if the pod is being
   * deleted, asks itself, or cannot be read. Only the first seven pods may be read.
   */
  async #believed(questions: readonly Question[], { name }: Pods): Promise<Set<Question>> {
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

  /** The hook of a pod that is not believed gives up after a while. */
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
    const matter = `stop ${id}`;
    if (verdict.kind === 'go') {
      this.#letGo.set(id, clock.now());
      this.#logged.delete(matter);
      this.#logged.delete(`doubt ${id}`);
      log.info({ acceptor: id }, 'an acceptor may stop');
    } else if (this.#isNew(matter, verdict.why))
      log.info({ acceptor: id, why: verdict.why }, 'an acceptor has to wait before it stops');
    return verdict;
  }

  #stopping(): number[] {
    for (const [id, at] of this.#letGo) if (this.#ports.clock.now() - at > STOPPING_MS) this.#letGo.delete(id);
    return [...this.#letGo.keys()];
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

  #isNew(matter: string, text: string): boolean {
    const isNew = this.#logged.get(matter) !== text;
    this.#logged.set(matter, text);
    return isNew;
  }
}

/** An operator can add an acceptor whose pod the scaler may not read. */
function isBeyondAndNamed(id: number, { present, previous, proposed }: View): boolean {
  return (
    id > ACCEPTORS_MAX && [present, previous, proposed].some((each) => each !== undefined && idsOf(each).includes(id))
  );
}
