/**
 * Whether a member that has started is where the others are: they reach it, and it reaches whom they reach.
 *
 * A member that starts again may have another address, as every new pod in Kubernetes has, and names are cached on the way, often for
 * 30 s. Until then others dial the old address. If the member were ready before, a rolling restart would go on to the next one, and
 * two would be out of reach. So it asks those that do the same work, and those that dial it, whom they reach, until nothing is missing.
 *
 * Clients are sent to proposers and learners that are ready, so there only the word of others that are ready counts: two that start at
 * once never wait for each other, and one that is needed is ready soon after it reaches acceptors. Nobody is sent to acceptors, so they are patient.
 */
import { messageOf } from '../../base/errors.ts';
import type { SynodError } from '../../base/errors.ts';
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { ROLES } from '../../wire/codec/header.ts';
import type { Role as RoleName } from '../../wire/codec/header.ts';
import type { Header, Link, Process, Role } from '../../wire/gen/synod/v1/common.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import type { Timing } from '../../base/timing.ts';

/** What a member says of itself, as far as it matters here. */
export interface Said {
  readonly header?: Header | undefined;
  readonly process:
    (Partial<Pick<Process, 'configuration' | 'failedChecks'>> & { readonly notReady: readonly string[] }) | undefined;
  /** How many logs it knows. */
  readonly logs?: number;
  /** Of an acceptor: whether it takes part. */
  readonly speaks?: boolean;
  readonly links: readonly Pick<Link, 'role' | 'id' | 'connected' | 'heardMsAgo'>[];
  /** Of a learner. */
  readonly proposers?: Said['links'];
}

/** A member that is asked. */
export interface Asked {
  readonly role: RoleName;
  readonly id: number;
  /** Its `Status`. */
  readonly status: (timeoutMs: number) => Promise<Said>;
}

export interface ArrivalOptions {
  readonly role: RoleName;
  readonly id: number;
  /** Those to ask, as they are known now; undefined while nobody can be known yet. */
  readonly others: () => readonly Asked[] | undefined;
  /** Whether this member reaches another one; undefined where it does not know of it. */
  readonly reaches: (role: Role, id: number) => boolean | undefined;
  /** Everybody's word counts, ready or not, and one of the others must answer. Default false. */
  readonly isPatient?: boolean;
  /** Until the member reaches acceptors, its own network may be why nobody answers. */
  readonly reachesAcceptors: () => boolean;
  readonly clock: Clock;
  readonly timing?: Timing;
  readonly log: Log;
}

/** The longest pause of a connection between two attempts, with its jitter. Milliseconds. */
const BACKOFF_MS_MAX = 1_200;

export class Arrival {
  readonly #options: ArrivalOptions;
  readonly #timing: Timing;
  readonly #startedAt: number;
  #missing: string | undefined = 'the others were not asked yet whether they reach this start';
  /** When it last reached too few acceptors. */
  #partitionedAt = -Infinity;
  #isAlone = false;
  #cancel = (): void => undefined;
  #isStopped = false;

  constructor(options: ArrivalOptions) {
    this.#options = options;
    this.#timing = options.timing ?? DEFAULT_TIMING;
    this.#startedAt = options.clock.now();
  }

  /** Begins to ask. Once nothing was missing, nobody is asked any more. */
  start(): void {
    void this.#look();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  /** For readiness: true once it has arrived, and from then on; else what is missing. */
  check(): true | string {
    return this.#missing ?? true;
  }

  /** Never rejects. */
  async #look(): Promise<void> {
    const { clock, log } = this.#options;
    const before = this.#missing;
    this.#missing = await this.#findMissing();
    if (this.#isStopped) return;
    if (this.#missing === undefined) {
      if (this.#isAlone) log.info({}, 'none of the others answers, so this start waits for none of them');
      else log.info({}, 'the others reach this start, and it reaches whom they reach');
      return;
    }
    if (this.#missing !== before)
      log.info({ missing: this.#missing }, 'not ready yet: the others have not all found it');
    this.#cancel = clock.after(this.#timing.roundMs, () => {
      void this.#look();
    });
  }

  async #findMissing(): Promise<string | undefined> {
    const { others, isPatient = false } = this.#options;
    const asked = others();
    if (asked === undefined) return 'it is not known yet who the others are, because DNS has not answered';
    const mayBePartitioned = this.#mayBePartitioned();
    const answers = await Promise.all(asked.map((other) => this.#ask(other)));
    this.#isAlone = asked.length > 0 && answers.every((answer) => answer === undefined);
    if (this.#isAlone) return isPatient || mayBePartitioned ? 'none of the others answers' : undefined;
    return answers.flat().find((missing) => missing !== undefined);
  }

  /** True while it reaches too few acceptors, and briefly afterwards, because its connections to the others may still be backing off. */
  #mayBePartitioned(): boolean {
    const now = this.#options.clock.now();
    if (!this.#options.reachesAcceptors()) this.#partitionedAt = now;
    return now - this.#partitionedAt <= Math.min(this.#partitionedAt - this.#startedAt, BACKOFF_MS_MAX);
  }

  /** What is missing by the word of another member; undefined when it cannot be reached. */
  async #ask(other: Asked): Promise<string[] | undefined> {
    try {
      const said = await other.status(this.#timing.callMs / 2);
      // Somebody else may have the address that the member had.
      const { header } = said;
      if (header !== undefined && (ROLES[header.role] !== other.role || header.id !== other.id)) return undefined;
      return this.#compare(other, said);
    } catch (error) {
      const { code } = error as Partial<SynodError>;
      this.#options.log.debug(
        { [other.role]: other.id, error: messageOf(error) },
        'another member does not say whom it reaches',
      );
      return code === 'UNAVAILABLE' || code === 'DEADLINE_EXCEEDED' ? undefined : [];
    }
  }

  #compare({ role, id }: Asked, said: Said): string[] {
    const { clock, reaches, isPatient = false, ...self } = this.#options;
    if (!isPatient && said.process?.notReady.length !== 0) return [];
    const who = `${role} ${id}`;
    const uptimeMs = clock.now() - this.#startedAt;
    const { links, proposers = [] } = said;
    // A learner that reaches no proposer, as when a cluster starts, loses nothing if the next one stops.
    return [...links, ...(proposers.some(({ connected }) => connected) ? proposers : [])].flatMap((link) => {
      if (ROLES[link.role] === self.role && link.id === self.id) {
        // Acceptors need one another only while they start.
        if (role === 'acceptor') return [];
        // What it heard before this start was said by the one before.
        const isHeard = link.connected && (link.heardMsAgo ?? 0) <= uptimeMs;
        return isHeard ? [] : [`${who} does not reach this start yet, maybe because its old address is cached`];
      }
      // Those that do other work reach others for other reasons.
      if (role !== self.role || !link.connected || reaches(link.role, link.id) !== false) return [];
      return [`${who} reaches ${ROLES[link.role] ?? 'member'} ${link.id}, and this start does not yet`];
    });
  }
}
