/**
 * A readiness check for a member that has just started: the other members can reach it, and it can reach every member
 * that they can.
 *
 * A restarted member may have a new address, as every new pod in Kubernetes does, and DNS answers are often cached for
 * 30 s. During that time the others still dial the old address. If the member reported ready too early, a rolling
 * restart would stop the next one, and two members would be unreachable at once. So the member polls the `Status` of
 * its peers, and of the members that dial it, until their links show nothing missing.
 *
 * Proposers and learners get clients only while they are ready, so they consider only the reports of members that are
 * ready themselves. Two that start together therefore never wait for each other, and one that is needed becomes ready
 * soon after it reaches the acceptors. No clients are routed to acceptors, so an acceptor can afford to consider every
 * report (`isPatient`).
 */
import { messageOf } from '#shared/base/errors.ts';
import type { SynodError } from '#shared/base/errors.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import { ROLES } from '#shared/wire/codec/header.ts';
import type { Role as RoleName } from '#shared/wire/codec/header.ts';
import type { Header, Link, Process, Role } from '#shared/wire/gen/synod/v1/common.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';

/** The fields of a member's `Status` response that discovery uses. */
export interface MemberStatus {
  readonly header?: Header | undefined;
  readonly process:
    (Partial<Pick<Process, 'configuration' | 'failedChecks'>> & { readonly notReady: readonly string[] }) | undefined;
  /** The number of logs that the member knows. */
  readonly logs?: number;
  /** Only from an acceptor: whether it takes part in consensus. */
  readonly speaks?: boolean;
  readonly links: readonly Pick<Link, 'role' | 'id' | 'connected' | 'heardMsAgo'>[];
  /** Only from a learner: its links to the proposers. */
  readonly proposers?: MemberStatus['links'];
}

/** Another member whose status can be requested. */
export interface StatusSource {
  readonly role: RoleName;
  readonly id: number;
  /** Calls the member's `Status` method. */
  readonly status: (timeoutMs: number) => Promise<MemberStatus>;
}

export interface ArrivalOptions {
  readonly role: RoleName;
  readonly id: number;
  /** Returns the members to poll, or undefined while DNS has not answered yet. */
  readonly others: () => readonly StatusSource[] | undefined;
  /** Whether this member is connected to the given one. Returns undefined if it does not know that member. */
  readonly reaches: (role: Role, id: number) => boolean | undefined;
  /** If true, reports of members that are not ready count too, and at least one member must respond. Default false. */
  readonly isPatient?: boolean;
  /**
   * Whether this member reaches enough acceptors. If it does not, its own network may be the reason that no other
   * member responds.
   */
  readonly reachesAcceptors: () => boolean;
  readonly clock: Clock;
  readonly timing?: Timing;
  readonly log: Log;
}

/** The longest backoff between two connection attempts, including jitter, in milliseconds. */
const BACKOFF_MS_MAX = 1_200;

export class Arrival {
  readonly #options: ArrivalOptions;
  readonly #timing: Timing;
  readonly #startedAt: number;
  #missing: string | undefined = 'the others were not asked yet whether they reach this start';
  /** The last time at which this member reached too few acceptors. */
  #partitionedAt = -Infinity;
  #isAlone = false;
  #cancel = (): void => undefined;
  #isStopped = false;

  constructor(options: ArrivalOptions) {
    this.#options = options;
    this.#timing = options.timing ?? DEFAULT_TIMING;
    this.#startedAt = options.clock.now();
  }

  /** Starts polling the other members. Polling ends for good once nothing is missing. */
  start(): void {
    void this.#poll();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  /** The readiness check: returns a description of what is missing, or true once polling has found nothing missing. */
  check(): true | string {
    return this.#missing ?? true;
  }

  /** Polls the other members once, and schedules the next poll if something is still missing. Never rejects. */
  async #poll(): Promise<void> {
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
      void this.#poll();
    });
  }

  async #findMissing(): Promise<string | undefined> {
    const { others, isPatient = false } = this.#options;
    const sources = others();
    if (sources === undefined) return 'it is not known yet who the others are, because DNS has not answered';
    const mayBePartitioned = this.#mayBePartitioned();
    const answers = await Promise.all(sources.map((other) => this.#ask(other)));
    this.#isAlone = sources.length > 0 && answers.every((answer) => answer === undefined);
    if (this.#isAlone) return isPatient || mayBePartitioned ? 'none of the others answers' : undefined;
    return answers.flat().find((missing) => missing !== undefined);
  }

  /**
   * True while this member reaches too few acceptors. It stays true briefly afterwards, because the connections to the
   * other members may still be backing off.
   */
  #mayBePartitioned(): boolean {
    const now = this.#options.clock.now();
    if (!this.#options.reachesAcceptors()) this.#partitionedAt = now;
    return now - this.#partitionedAt <= Math.min(this.#partitionedAt - this.#startedAt, BACKOFF_MS_MAX);
  }

  /** Returns what is missing according to the status of `other`, or undefined if `other` cannot be reached. */
  async #ask(other: StatusSource): Promise<string[] | undefined> {
    try {
      const reported = await other.status(this.#timing.callMs / 2);
      // Another process may have taken over the member's old address. Treat that as no response.
      const { header } = reported;
      if (header !== undefined && (ROLES[header.role] !== other.role || header.id !== other.id)) return undefined;
      return this.#compare(other, reported);
    } catch (error) {
      const { code } = error as Partial<SynodError>;
      this.#options.log.debug(
        { [other.role]: other.id, error: messageOf(error) },
        'another member does not say whom it reaches',
      );
      return code === 'UNAVAILABLE' || code === 'DEADLINE_EXCEEDED' ? undefined : [];
    }
  }

  #compare({ role, id }: StatusSource, reported: MemberStatus): string[] {
    const { clock, reaches, isPatient = false, ...self } = this.#options;
    if (!isPatient && reported.process?.notReady.length !== 0) return [];
    const who = `${role} ${id}`;
    const uptimeMs = clock.now() - this.#startedAt;
    const { links, proposers = [] } = reported;
    // Ignore the proposer links of a learner that reaches no proposer at all, as when a cluster starts. That learner
    // loses nothing if a rolling restart stops the next proposer.
    return [...links, ...(proposers.some(({ connected }) => connected) ? proposers : [])].flatMap((link) => {
      if (ROLES[link.role] === self.role && link.id === self.id) {
        // Acceptors need their links to one another only while they start, so do not wait for such a link.
        if (role === 'acceptor') return [];
        // A message older than this process's uptime came from the previous process with this id.
        const isConnected = link.connected && (link.heardMsAgo ?? 0) <= uptimeMs;
        return isConnected ? [] : [`${who} does not reach this start yet, maybe because its old address is cached`];
      }
      // Compare links only with members of the same role, because other roles need different connections.
      if (role !== self.role || !link.connected || reaches(link.role, link.id) !== false) return [];
      return [`${who} reaches ${ROLES[link.role] ?? 'member'} ${link.id}, and this start does not yet`];
    });
  }
}
