/**
 * The proposer's calls to learners: for the session table of a log that it begins to lead, and for the entry of a slot
 * that acceptors have trimmed. Any learner can answer. The proposer asks the learner that answered last, and hedges
 * with another one after a short delay.
 */
import { SynodError, messageOf, shortened } from '#shared/base/errors.ts';
import type { Budget } from '#shared/base/budget.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import type { Timing } from '#shared/base/timing.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { groupOf, owns } from '#shared/membership/groups.ts';
import type { StatusSource } from '#shared/host/discovery/arrival.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { hexOf, ID_BYTES } from '#shared/wire/codec/fields.ts';
import { readConfiguration } from '#shared/wire/codec/configuration.ts';
import type { Configuration as WireConfiguration } from '#shared/wire/gen/synod/v1/configuration.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Link } from '#shared/wire/gen/synod/v1/common.ts';
import type { LearnedEntry } from '#shared/wire/gen/synod/v1/learner.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { EntryKind } from '#shared/wire/gen/synod/v1/values.ts';
import { everyBeat } from '#shared/base/ticker.ts';
import { readMs, SessionTables } from '../session-tables.ts';
import type { Table, TableRequest } from '../session-tables.ts';

/**
 * The reason to report for a log with lost values. No learner can apply any more of it, so it is treated as stopped.
 */
const LOST =
  'acceptors have dropped values that no learner has any more. Put back the data directory of a learner that had them, or see docs/run/backup.md';

export interface LearnerPorts extends MemberPorts {
  readonly post: (event: ProposerEvent) => void;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
  /** The memory budget for session tables and entries received from learners. */
  readonly memory: Budget;
  /**
   * Called with the configuration that a learner reports. Only acceptors are trusted on that, so it is just a hint of
   * whom to ask.
   */
  readonly onHearsay?: (reported: Configuration) => void;
}

interface ReportedStatus {
  readonly at: number;
  /** The logs that are stopped at the learner, each with the reason. */
  readonly stopped: ReadonlyMap<string, string>;
  readonly owns: (log: string) => boolean;
}

interface LearnerLink {
  readonly member: Member;
  asking: boolean;
  /** The learner's last reported status. It is kept when the learner's address changes. */
  status: ReportedStatus | undefined;
}

export class LearnerLinks {
  readonly #ports: LearnerPorts;
  readonly #links: LearnerLink[] = [];
  readonly #tables: SessionTables;
  /** The pending `readSlot` calls, as `SLOT LOG` keys. */
  readonly #reads = new Set<string>();
  /** The index of the learner that is asked first. It starts at this proposer's id, to spread the load. */
  #first: number;
  #stopPolling = (): void => undefined;
  /** The logs that are stopped at every learner that replied recently, each with the reason. */
  #stopped: ReadonlyMap<string, string> = new Map<string, string>();

  constructor(addresses: ReadonlyMap<number, string>, ports: LearnerPorts) {
    this.#ports = ports;
    for (const [id, address] of addresses) this.#links.push(this.#link(id, address));
    this.#first = ports.header.id;
    this.#tables = new SessionTables({
      ...ports,
      largeTables: ports.memory.share('large session tables', ports.memory.max / 2),
      loads: ports.memory,
      fetch: (request) => this.#fromAny(request.abort, (link) => this.#fetchTable(link, request)),
    });
  }

  /** Adds a learner, or moves it to another address. If `address` is undefined, the learner is removed. */
  place(id: number, address: string | undefined): void {
    const at = this.#links.findIndex(({ member }) => member.id === id);
    const [before] = at < 0 ? [] : this.#links.splice(at, 1);
    before?.member.close();
    if (address === undefined) return;
    const link = { ...this.#link(id, address), status: before?.status };
    this.#links.push(link);
    this.#links.sort((a, b) => a.member.id - b.member.id);
    this.#pollStatus(link);
  }

  /** Whether this learner has replied recently. */
  answers(id: number): boolean {
    return this.#links.some((link) => link.member.id === id && this.#isReachable(link));
  }

  loadSessions(log: string, slot: number): void {
    // Skip a log that is stopped everywhere, since no learner can send its table. The core keeps asking, and succeeds
    // once a learner resumes the log.
    if (slot === 0 || !this.#stopped.has(log)) this.#tables.load(log, slot);
  }

  /**
   * Fetches the entry of a slot and posts it to the core, as undefined if no learner has it. Concurrent calls for one
   * slot share a read.
   */
  readSlot(log: string, slot: number): void {
    const key = `${slot} ${log}`;
    if (this.#reads.has(key)) return;
    this.#reads.add(key);
    this.#ports.memory.take(log, LIMITS.valueBytesMax, (permit) => {
      void this.#fetchSlot(log, slot).then((entry) => {
        this.#reads.delete(key);
        this.#ports.post({ kind: 'slot', log, slot, entry });
        permit.release();
      });
    });
  }

  #fetchSlot(log: string, slot: number): Promise<Uint8Array | undefined> {
    const { header } = this.#ports;
    const request = {
      header: writeHeader(header),
      log,
      from: slot,
      to: slot + 1,
      limit: 1,
      // The slot is chosen already. A learner that has not learned it yet does so before it answers.
      linearizable: true,
      all: true,
    };
    return this.#fromAny(new AbortController(), async ({ member }, signal) => {
      const answer = await member.connection.unary(LearnerServiceService.read, request, {
        timeoutMs: readMs(this.#ports.timing),
        signal,
      });
      // Retention has dropped the slot, so the log is a sequence and not a decree. A no-op makes the core refuse the
      // decree.
      if (answer.first > slot) return encodeEntry({ kind: 'no-op' });
      const found = answer.entries.find((entry) => entry.slot === slot);
      if (found === undefined) throw new SynodError('NOT_FOUND', `slot ${slot} is not learned yet`);
      return encodeLearnedEntry(found);
    }).catch((error: unknown) => {
      this.#ports.log.warn({ log, slot, error: messageOf(error) }, 'no learner sent the entry of a slot');
      return undefined;
    });
  }

  /** Asks all learners for their status, now and every second until `close`. */
  start(): void {
    const poll = (): void => {
      for (const link of this.#links) this.#pollStatus(link);
    };
    poll();
    this.#stopPolling = everyBeat(this.#ports.clock, this.#ports.timing.tickMs, poll);
  }

  /**
   * Returns the reason if the log is stopped at every learner that replied within the last minute, and otherwise
   * undefined. Such a log takes no new values: no client could read them, and acceptors could never trim them.
   */
  stoppedBecause(log: string): string | undefined {
    return this.#stopped.get(log);
  }

  /** The number of learners that have replied recently. */
  get reachable(): number {
    return this.#links.filter((link) => this.#isReachable(link)).length;
  }

  /**
   * Returns the learners for the readiness check that other members reach this process. Learners send their commands
   * here.
   */
  others(): StatusSource[] {
    return this.#links.map(({ member }) => member.statusSource());
  }

  links(): Link[] {
    return this.#links.map((link) => link.member.link(this.#isReachable(link)));
  }

  close(): void {
    this.#stopPolling();
    this.#tables.close();
    for (const { member } of this.#links) member.close();
  }

  #isReachable({ member }: LearnerLink): boolean {
    return (member.heardMsAgo ?? Infinity) < this.#ports.timing.callMs;
  }

  #link(id: number, address: string): LearnerLink {
    return { member: new Member('learner', id, address, this.#ports), asking: false, status: undefined };
  }

  /**
   * Passes on the configuration that a learner reports. A proposer stores nothing, so this is how it finds the
   * acceptors if all those in its settings have been replaced.
   */
  #onConfiguration(reported: WireConfiguration): void {
    try {
      this.#ports.onHearsay?.(readConfiguration(reported));
    } catch (error) {
      this.#ports.log.debug({ error: messageOf(error) }, 'a learner names a configuration that cannot be read');
    }
  }

  #pollStatus(link: LearnerLink): void {
    if (link.asking) return;
    link.asking = true;
    const { member } = link;
    const request = { header: writeHeader(this.#ports.header) };
    const askedAt = this.#ports.clock.now();
    member.connection
      .unary(LearnerServiceService.status, request, { timeoutMs: this.#ports.timing.callMs })
      .then(
        ({ header, stopped, lost, process, members, group }) => {
          // Check the id, because the address of a removed learner may have been given to another one.
          if (header !== undefined && header.id !== member.id) {
            const wrong = member.wrongAddress({ role: 'learner', id: header.id });
            member.recordFailure(wrong);
            member.reconnectAfterFailure(wrong);
            return;
          }
          member.recordMessage();
          member.recordRoundTrip(askedAt);
          member.recordSuccess();
          if (process?.configuration !== undefined) this.#onConfiguration(process.configuration);
          link.status = {
            at: this.#ports.clock.now(),
            owns: (log) => owns(members, groupOf({ group }), log),
            stopped: new Map([
              ...lost.map((log) => [log, LOST] as const),
              ...stopped.map(({ log, reason }) => [log, shortened(reason)] as const),
            ]),
          };
        },
        (error: unknown) => {
          if (error instanceof SynodError) member.recordFailure(error);
          member.reconnectAfterFailure(error);
        },
      )
      .finally(() => {
        link.asking = false;
        this.#stopped = this.#stoppedEverywhere();
      });
  }

  #stoppedEverywhere(): ReadonlyMap<string, string> {
    // An unreachable learner may only be restarting, so its last status counts for a while.
    const after = this.#ports.clock.now() - this.#ports.timing.idleMs;
    const all = this.#links.flatMap(({ status }) => (status !== undefined && status.at > after ? [status] : []));
    const named = all.flatMap((status) => [...status.stopped].filter(([log]) => status.owns(log))).reverse();
    return new Map(named.filter(([log]) => all.every((status) => status.stopped.has(log) || !status.owns(log))));
  }

  /** Hedges a request: asks one learner, and the next one if that fails or is slow. Resolves with the first answer. */
  #fromAny<T>(abort: AbortController, ask: (link: LearnerLink, signal: AbortSignal) => Promise<T>): Promise<T> {
    const order = this.#links.map((_, i) => this.#links[(this.#first + i) % this.#links.length]);
    const count = order.length;
    if (abort.signal.aborted) return Promise.reject(new SynodError('CANCELLED', 'the answer is no longer wanted'));
    if (count === 0) return Promise.reject(new SynodError('UNAVAILABLE', 'no learner is known yet (--learners)'));
    return new Promise((resolve, reject) => {
      let failed = 0;
      let cancelHedge = (): void => undefined;
      const next = (): void => {
        cancelHedge();
        const link = abort.signal.aborted ? undefined : order.shift();
        if (link === undefined) return;
        cancelHedge = this.#ports.clock.after(this.#ports.timing.heartbeatMs, next);
        ask(link, abort.signal).then(
          (value) => {
            cancelHedge();
            this.#first = Math.max(0, this.#links.indexOf(link));
            link.member.recordMessage();
            resolve(value);
            abort.abort();
          },
          (error: unknown) => {
            failed++;
            // After an abort no further learner is asked.
            if (failed === count || abort.signal.aborted)
              reject(error instanceof Error ? error : new Error(messageOf(error)));
            else next();
          },
        );
      };
      next();
    });
  }

  async #fetchTable(
    link: LearnerLink,
    { log, slot, timeoutMs, abort: { signal }, newReader }: TableRequest,
  ): Promise<Table | 'ended'> {
    const request = { header: writeHeader(this.#ports.header), log, atLeast: slot };
    const stream = link.member.connection.serverStream(LearnerServiceService.sessions, request, { timeoutMs, signal });
    const reader = newReader(link.member.id);
    try {
      for await (const message of stream) reader.add(message);
      return reader.table();
    } catch (error) {
      reader.close();
      if (error instanceof SynodError && error.code === 'NOT_FOUND') return 'ended';
      throw error;
    }
  }
}

/** The encoded entry of a slot, as it was chosen. */
function encodeLearnedEntry(entry: LearnedEntry): Uint8Array {
  const { kind, session, sequence, payload } = entry;
  const client = (): string => hexOf(entry.client, ID_BYTES, 'entry.client');
  switch (kind) {
    case EntryKind.ENTRY_KIND_DECREE:
      return encodeEntry({ kind: 'decree', client: client(), payload });
    case EntryKind.ENTRY_KIND_OPEN_SESSION:
      return encodeEntry({ kind: 'open-session', client: client() });
    case EntryKind.ENTRY_KIND_COMMAND:
      return encodeEntry({ kind: 'command', client: client(), session, sequence, acknowledged: 0, payload });
    case EntryKind.ENTRY_KIND_NO_OP:
      return encodeEntry({ kind: 'no-op' });
    default:
      throw new SynodError('DATA_LOSS', `a learner sent an entry of kind ${kind}, which is not known here`);
  }
}
