/**
 * What a proposer reads from learners: the session table of a log that it begins to lead, and the entry of a slot below the trim
 * floor. Any learner can answer. The proposer asks the one that answered last, and after a moment another one as well.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ServiceError } from '@grpc/grpc-js';
import { SynodError, messageOf, shortened } from '../../../shared/base/errors.ts';
import { Turns } from '../../../shared/base/shares.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import { Sessions } from '../../../shared/machine/sessions.ts';
import type { ProposerEvent } from '../../../shared/paxos/proposer/proposer.ts';
import type { CallTuning } from '../../../shared/rpc/connection.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import { Member } from '../../../shared/host/member.ts';
import type { MemberPorts } from '../../../shared/host/member.ts';
import { hexOf, ID_BYTES } from '../../../shared/wire/codec/fields.ts';
import { readConfiguration } from '../../../shared/wire/codec/configuration.ts';
import type { Configuration as WireConfiguration } from '../../../shared/wire/gen/synod/v1/configuration.ts';
import { writeHeader } from '../../../shared/wire/codec/header.ts';
import type { Link } from '../../../shared/wire/gen/synod/v1/common.ts';
import type { LearnedEntry } from '../../../shared/wire/gen/synod/v1/learner.ts';
import { LearnerServiceService } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import type { SessionsResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { EntryKind } from '../../../shared/wire/gen/synod/v1/values.ts';
import { everyMs } from '../../../shared/base/every.ts';
import { createAdmission } from '../admission.ts';
import { SMALL_TABLE_BYTES, TableReader, tableMemory } from './table-reader.ts';
import type { Table } from './table-reader.ts';

/** How long to wait for one learner before the next is asked as well. Milliseconds. */
const HEDGE_MS = 100;
/** How long a learner may take to apply the slot. The machine asks again while it needs the table. Milliseconds. */
const LOAD_MS = 2_000;
/** A large table takes longer, and each attempt costs the learners the same work: the time doubles up to this. Milliseconds. */
const LOAD_MS_MAX = 16_000;
const SLOW_LOGS_MAX = 1_000;
/** What a learner has instead of the session table of a log that was ended. */
const ENDED = 'ended';
/** No learner can apply anything more of such a log, so it is as good as stopped. */
const LOST =
  'acceptors have dropped values that no learner has any more. Put back the data folder of a learner that had them, or see docs/salvage.md';
/** Session tables that are loaded at once. Logs whose table did not come in time get only half of the places: it may never come. */
const LOADS_MAX = 64;
/** Slots that are read at once, half of them for one caller. Learners do not limit a member, and a request of one byte may ask for a large value (R14). */
const READS_MAX = 8;
/** How often learners are asked for their status, and how long an answer counts. Milliseconds. */
const LOOK_MS = 1_000;
const REACHABLE_MS = 5_000;
/** A learner whose last answer is this recent may be restarting: its last status still counts. Milliseconds. */
const RESTART_MS = 60_000;

export interface LearnerPorts extends MemberPorts {
  readonly post: (event: ProposerEvent) => void;
  /** Who still waits for an answer to `readSlot`. */
  readonly slotReaders: () => Iterable<{ readonly log: string; readonly caller?: string | undefined }>;
  /** A learner names its configuration. Only acceptors are believed, so this only says whom to ask. */
  readonly onHearsay?: (told: Configuration) => void;
}

interface LearnerLink {
  readonly member: Member;
  asking: boolean;
  /** Its last status, also from an earlier address: when it came, and which logs are stopped there, with the reason. */
  said: { readonly at: number; readonly stopped: ReadonlyMap<string, string> } | undefined;
}

interface Load {
  readonly slot: number;
  /** The attempt before it ran out of time. */
  readonly isSlow: boolean;
  readonly abort: AbortController;
  /** One for each learner that was asked. */
  readonly readers: TableReader[];
}

/** Ends the wait of a read for its turn. Nobody is told. */
const UNWANTED = new Error('nobody waits for this read');

interface Read {
  /** Nobody waits for it after this time. */
  until: number;
  /** It begins at the first turn that one of these has. */
  readonly callers: Set<string>;
  hasBegun: boolean;
}

export class LearnerLinks {
  readonly #ports: LearnerPorts;
  readonly #links: LearnerLink[] = [];
  readonly #loads = new Map<string, Load>();
  /** The slots of tables that are wanted when others have come, by log. */
  readonly #laterLoads = new Map<string, number>();
  /** The time for the next load of each log whose table did not come in time. Milliseconds. */
  readonly #loadMs = new Map<string, number>();
  /** When the tables of logs were refused, for want of space or because too many callers wait, the earliest first. */
  readonly #refusedAt = new Map<string, number>();
  /** Reads that wait or are under way, by slot and log. */
  readonly #reads = new Map<string, Read>();
  readonly #readTurns = new Turns(READS_MAX);
  /** During a sweep of those turns: the callers that still wait, by log. */
  readonly #readers = new Map<string, Set<string>>();
  readonly #tableMemory = tableMemory();
  /** An imported table takes up to twelve times its bytes. So one large table is imported at a time, and one small one beside it. */
  readonly #importTurns = new Turns(2);
  /** The index of the learner that is asked first. Each proposer begins with another one. */
  #first: number;
  #stopLooking = (): void => undefined;
  /** Logs that are stopped at every learner that answered lately, with the reason. */
  #stopped: ReadonlyMap<string, string> = new Map<string, string>();

  constructor(addresses: ReadonlyMap<number, string>, ports: LearnerPorts) {
    this.#ports = ports;
    for (const [id, address] of addresses) this.#links.push(this.#link(id, address));
    this.#first = ports.header.id;
  }

  /** Adds a learner, or moves it to another address. If `address` is undefined, the learner is removed. */
  place(id: number, address: string | undefined): void {
    const at = this.#links.findIndex(({ member }) => member.id === id);
    const [before] = at < 0 ? [] : this.#links.splice(at, 1);
    before?.member.close();
    if (address === undefined) return;
    const link = { ...this.#link(id, address), said: before?.said };
    this.#links.push(link);
    this.#links.sort((a, b) => a.member.id - b.member.id);
    this.#look(link);
  }

  /** Whether a learner answered lately. */
  answers(id: number): boolean {
    return this.#links.some((link) => link.member.id === id && isReachable(link));
  }

  /** Posts the table of a log once a learner applied all slots below `slot`. One load of a log runs at a time. */
  loadSessions(log: string, slot: number): void {
    const { post } = this.#ports;
    // A new log has no slots below 0: its session table is empty.
    if (slot === 0) {
      post({ kind: 'sessions', log, next: 0, admission: createAdmission(new Sessions()) });
      return;
    }
    // No learner has the table. The machine asks again, and gets it once a learner continues the log.
    if (this.#stopped.has(log) || this.#wasRefused(log)) return;
    const running = this.#loads.get(log);
    if (running?.slot === slot) return;
    // A new leader of very many logs needs a table for each, and asks for them again and again.
    if (running === undefined && !this.#hasPlace(log)) {
      this.#laterLoads.set(log, slot);
      return;
    }
    this.#laterLoads.delete(log);
    running?.abort.abort();
    const load: Load = { slot, isSlow: this.#loadMs.has(log), abort: new AbortController(), readers: [] };
    this.#loads.set(log, load);
    const timeoutMs = this.#loadMs.get(log) ?? LOAD_MS;
    // Logs that were given up would stay for ever.
    const [oldest = ''] = this.#loadMs.keys();
    if (this.#loadMs.size > SLOW_LOGS_MAX) this.#loadMs.delete(oldest);
    let wasRefused = false;
    this.#fromAny(load.abort, (link, signal) =>
      this.#fetchTable(link, log, load, { timeoutMs, signal }).catch((error: unknown) => {
        wasRefused ||= error instanceof SynodError && error.code === 'RESOURCE_EXHAUSTED';
        throw error;
      }),
    )
      .then(
        async (table) => {
          this.#loadMs.delete(log);
          if (table === ENDED) post({ kind: 'log-ended', log });
          else await this.#importInTurn(log, load, table);
        },
        (error: unknown) => {
          if (error instanceof SynodError && error.code === 'DEADLINE_EXCEEDED')
            this.#loadMs.set(log, Math.min(LOAD_MS_MAX, 2 * timeoutMs));
          if (wasRefused) this.#refusedAt.set(log, this.#ports.clock.now());
          this.#ports.log.warn({ log, slot, error: messageOf(error) }, 'no learner sent the session table of a log');
        },
      )
      .catch((error: unknown) => {
        this.#ports.log.error({ log, error: messageOf(error) }, 'the session table of a learner cannot be read');
        // The next attempt begins with another learner.
        this.#first++;
      })
      .finally(() => {
        for (const reader of load.readers) reader.close();
        if (this.#loads.get(log) !== load) return;
        this.#loads.delete(log);
        this.#loadNext();
      });
  }

  /** A refusal comes at once, and the machine asks several times a second. So it holds for as long as a load may take. */
  #wasRefused(log: string): boolean {
    for (const [each, at] of this.#refusedAt) {
      if (this.#ports.clock.now() - at < LOAD_MS) break;
      this.#refusedAt.delete(each);
    }
    return this.#refusedAt.has(log);
  }

  #hasPlace(log: string): boolean {
    if (this.#loads.size >= LOADS_MAX) return false;
    return !this.#loadMs.has(log) || [...this.#loads.values()].filter(({ isSlow }) => isSlow).length < LOADS_MAX / 2;
  }

  #loadNext(): void {
    for (const [log, slot] of this.#laterLoads) {
      if (this.#loads.size >= LOADS_MAX) return;
      if (!this.#hasPlace(log)) continue;
      this.#laterLoads.delete(log);
      this.loadSessions(log, slot);
    }
  }

  #importInTurn(log: string, load: Load, table: Table): Promise<void> {
    const size = table.bytes.length > SMALL_TABLE_BYTES ? 'large' : 'small';
    return this.#importTurns.run(size, () => this.#import(log, load, table));
  }

  /** A table near the limits takes seconds to read, so other work goes on in between. */
  async #import(log: string, load: Load, { next, bytes }: Table): Promise<void> {
    const steps = Sessions.importInSteps(bytes);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) {
      await nextTurn();
      if (this.#loads.get(log) !== load) return;
    }
    if (step.value.next !== next)
      throw new SynodError('DATA_LOSS', `it is at slot ${step.value.next}, and not at ${next} as said`);
    this.#ports.post({ kind: 'sessions', log, next, admission: createAdmission(step.value) });
  }

  /** Posts the entry of a slot; undefined if no learner has it. One read serves all who ask meanwhile. Posts nothing if their time ends before its turn. */
  readSlot(log: string, slot: number, timeoutMs: number, caller = ''): void {
    const { clock, post } = this.#ports;
    const key = `${slot} ${log}`;
    const read = this.#reads.get(key) ?? { until: 0, callers: new Set(), hasBegun: false };
    this.#reads.set(key, read);
    read.until = Math.max(read.until, clock.now() + timeoutMs);
    if (read.hasBegun || read.callers.has(caller)) return;
    read.callers.add(caller);
    const whyAbandoned = (): Error | undefined => {
      if (!read.hasBegun && this.#readers.get(log)?.has(caller) === true) return undefined;
      read.callers.delete(caller);
      if (!read.hasBegun && read.callers.size === 0) this.#reads.delete(key);
      return UNWANTED;
    };
    const fetch = async (): Promise<void> => {
      if (read.hasBegun) return;
      read.hasBegun = true;
      const isWanted = clock.now() <= read.until;
      const entry = isWanted ? await this.#fetchSlot(log, slot) : undefined;
      this.#reads.delete(key);
      if (isWanted) post({ kind: 'slot', log, slot, entry });
    };
    void this.#readTurns.run(caller, fetch, whyAbandoned).catch((error: unknown) => {
      if (error !== UNWANTED) throw error;
    });
  }

  /** No limit counts the reads of calls that have ended, and a caller can add them faster than they get their turns (R14). */
  #dropUnwantedReads(): void {
    for (const { log, caller = '' } of this.#ports.slotReaders())
      this.#readers.set(log, (this.#readers.get(log) ?? new Set<string>()).add(caller));
    this.#readTurns.sweep();
    this.#readers.clear();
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
      const answer = await member.connection.unary(LearnerServiceService.read, request, { timeoutMs: LOAD_MS, signal });
      // It was dropped. Whatever it was, the log is a sequence now.
      if (answer.first > slot) return encodeEntry({ kind: 'no-op' });
      const found = answer.entries.find((entry) => entry.slot === slot);
      if (found === undefined) throw new SynodError('NOT_FOUND', `slot ${slot} is not learned yet`);
      return entryOf(found);
    }).catch((error: unknown) => {
      this.#ports.log.warn({ log, slot, error: messageOf(error) }, 'no learner sent the entry of a slot');
      return undefined;
    });
  }

  /** Asks all learners for their status, now and every second until `close`. */
  start(): void {
    const look = (): void => {
      for (const link of this.#links) this.#look(link);
    };
    look();
    this.#stopLooking = everyMs(this.#ports.clock, LOOK_MS, () => {
      look();
      this.#dropUnwantedReads();
    });
  }

  /**
   * Why a log takes no new values: it is stopped at every learner that answered within a minute. No client could read the values, and
   * acceptors could never trim them. Undefined while one learner continues the log.
   */
  stoppedBecause(log: string): string | undefined {
    return this.#stopped.get(log);
  }

  /** Learners that answered lately. */
  get reachable(): number {
    return this.#links.filter(isReachable).length;
  }

  links(): Link[] {
    return this.#links.map((link) => link.member.link(isReachable(link)));
  }

  close(): void {
    this.#stopLooking();
    this.#laterLoads.clear();
    for (const { abort } of this.#loads.values()) abort.abort();
    this.#loads.clear();
    this.#reads.clear();
    for (const { member } of this.#links) member.close();
  }

  #link(id: number, address: string): LearnerLink {
    return { member: new Member('learner', id, address, this.#ports), asking: false, said: undefined };
  }

  /** All acceptors in the settings may be gone, and a proposer has no disk that remembers others. */
  #onConfiguration(told: WireConfiguration): void {
    try {
      this.#ports.onHearsay?.(readConfiguration(told));
    } catch (error) {
      this.#ports.log.debug({ error: messageOf(error) }, 'a learner names a configuration that cannot be read');
    }
  }

  #look(link: LearnerLink): void {
    if (link.asking) return;
    link.asking = true;
    const { member } = link;
    const request = { header: writeHeader(this.#ports.header) };
    const askedAt = this.#ports.clock.now();
    member.connection
      .unary(LearnerServiceService.status, request, { timeoutMs: LOOK_MS })
      .then(
        ({ header, stopped, lost, process }) => {
          // The address of a learner that is gone may be given to another one.
          if (header !== undefined && header.id !== member.id) {
            const wrong = member.wrongAddress({ role: 'learner', id: header.id });
            member.fails(wrong);
            member.lookAgain(wrong);
            return;
          }
          member.heard();
          member.answered(askedAt);
          member.works();
          if (process?.configuration !== undefined) this.#onConfiguration(process.configuration);
          link.said = {
            at: this.#ports.clock.now(),
            stopped: new Map([
              ...lost.map((log) => [log, LOST] as const),
              ...stopped.map(({ log, reason }) => [log, shortened(reason)] as const),
            ]),
          };
        },
        (error: unknown) => {
          if (error instanceof SynodError) member.fails(error);
          member.lookAgain(error);
        },
      )
      .finally(() => {
        link.asking = false;
        this.#stopped = this.#stoppedEverywhere();
      });
  }

  #stoppedEverywhere(): ReadonlyMap<string, string> {
    const after = this.#ports.clock.now() - RESTART_MS;
    const [first, ...others] = this.#links.flatMap(({ said }) => (said !== undefined && said.at > after ? [said] : []));
    return new Map([...(first?.stopped ?? [])].filter(([log]) => others.every(({ stopped }) => stopped.has(log))));
  }

  /** Asks one learner after the other, the next if the one before failed or takes long. The first answer counts. */
  #fromAny<T>(abort: AbortController, ask: (link: LearnerLink, signal: AbortSignal) => Promise<T>): Promise<T> {
    const order = this.#links.map((_, i) => this.#links[(this.#first + i) % this.#links.length]);
    const count = order.length;
    if (count === 0) return Promise.reject(new SynodError('UNAVAILABLE', 'no learner is known yet (--learners)'));
    return new Promise((resolve, reject) => {
      let failed = 0;
      let cancelHedge = (): void => undefined;
      const next = (): void => {
        cancelHedge();
        const link = abort.signal.aborted ? undefined : order.shift();
        if (link === undefined) return;
        cancelHedge = this.#ports.clock.after(HEDGE_MS, next);
        ask(link, abort.signal).then(
          (value) => {
            cancelHedge();
            this.#first = Math.max(0, this.#links.indexOf(link));
            link.member.heard();
            resolve(value);
            abort.abort();
          },
          (error: unknown) => {
            failed++;
            if (failed === count) reject(error instanceof Error ? error : new Error(messageOf(error)));
            else next();
          },
        );
      };
      next();
    });
  }

  async #fetchTable(
    link: LearnerLink,
    log: string,
    { slot, readers }: Load,
    { timeoutMs, signal }: Required<Omit<CallTuning, 'headers'>>,
  ): Promise<Table | typeof ENDED> {
    const request = { header: writeHeader(this.#ports.header), log, atLeast: slot };
    const { connection } = link.member;
    const stream = connection.serverStream(LearnerServiceService.sessions, request, { timeoutMs });
    // The status of a cancelled stream may come when nothing reads it any more.
    stream.on('error', () => undefined);
    const cancel = (): void => {
      stream.cancel();
    };
    if (signal.aborted) cancel();
    signal.addEventListener('abort', cancel, { once: true });
    const reader = new TableReader(this.#tableMemory, link.member.id);
    readers.push(reader);
    try {
      for await (const message of stream as AsyncIterable<SessionsResponse>) reader.add(message);
      return reader.table();
    } catch (error) {
      reader.close();
      cancel();
      const why = error instanceof SynodError ? error : connection.errorOf(error as ServiceError);
      if (why.code === 'NOT_FOUND') return ENDED;
      throw why;
    } finally {
      signal.removeEventListener('abort', cancel);
    }
  }
}

function isReachable({ member }: LearnerLink): boolean {
  return (member.heardMsAgo ?? Infinity) < REACHABLE_MS;
}

/** The encoded entry of a slot, as it was chosen. */
function entryOf(entry: LearnedEntry): Uint8Array {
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
