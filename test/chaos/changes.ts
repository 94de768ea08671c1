/**
 * Reconfiguration faults (R17). An operator adds and removes acceptors and changes the quorum system while other faults
 * go on. Disks are also lost, and the acceptors must replace them without an operator (`replace.after`).
 *
 * Losses stay within what the quorums tolerate: one disk is lost at a time, and every requested quorum system survives
 * the loss of any one acceptor.
 */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Acceptors } from '#shared/ops/configuration/acceptors.ts';
import type { RequestedChange } from '#shared/ops/configuration/acceptors.ts';
import { progressOf } from '#shared/ops/configuration/progress.ts';
import type { View } from '#shared/ops/configuration/progress.ts';
import { SynodError } from '#shared/base/errors.ts';
import { journalsOn } from '#shared/journal/parts.ts';
import { hasBothQuorums, idsOf, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { readDirectoryDisk } from '#shared/process/disk.ts';
import { Prng } from '../support/prng.ts';
import { nameOf, PATIENCE_MS, pause, within } from './crew.ts';
import type { Member } from './crew.ts';
import type { Fault, FaultKind, FaultContext } from './fault.ts';

/** The names of both kinds of faults. */
export const CHANGE = 'change';
export const LOST_DISK = 'lost disk';

/** Spares are started until at least this many acceptors run. */
const RUNNING_MIN = 5;
const ANSWER_MS = 3_000;
/** Milliseconds for which the operator retries a change before abandoning it, at whatever step it is. */
const OPERATOR_MS = 15_000;
/** Milliseconds to wait for the previous reconfiguration to finish before a disk is destroyed. */
const SETTLE_MS = 5_000;
const AGAIN_MS = 250;
/** Error codes that count as violations. Any other refusal of a change can be caused by the injected faults. */
const UNEXPECTED: readonly string[] = [
  'INTERNAL',
  'DATA_LOSS',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
  'UNIMPLEMENTED',
];

export class Changes {
  readonly #context: FaultContext;
  /** The newest configuration that any acceptor has reported. */
  #present: Configuration | undefined;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  /** The number of the newest configuration. */
  get number(): number {
    return this.#present?.number ?? 1;
  }

  /** All processes except the acceptors that are not in the current configuration. */
  get members(): Member[] {
    const ids = this.#present === undefined ? undefined : idsOf(this.#present);
    return this.#context.crew.members.filter(({ role, id }) => role !== 'acceptor' || (ids?.includes(id) ?? true));
  }

  /** Starts spare acceptors, and returns the fault kind in which an operator changes the configuration. */
  async operator(): Promise<FaultKind> {
    const { crew, signal } = this.#context;
    const first = crew.of('acceptor').length;
    const last = Math.min(ACCEPTORS_MAX, Math.max(RUNNING_MIN, first + 1));
    for (let id = first + 1; id <= last; id++) await crew.addAcceptor(id);
    await within(PATIENCE_MS, signal, () => this.#look());
    return {
      name: CHANGE,
      weight: 1,
      draw: (random) => this.#change(this.#drawChange(new Prng(random.below(2 ** 30)))),
    };
  }

  /**
   * Returns the lost-disk fault. It runs in the same sequence as the process faults, so that none of those hits the
   * acceptor before it has initialized its new disk.
   */
  lostDisks(): FaultKind {
    const draw = (random: Prng): Fault => this.#lostDisk(random.pick(this.members.filter(isAcceptor)));
    return { name: LOST_DISK, weight: 4, draw };
  }

  /**
   * Checks, after all faults are undone, that every member finishes the last reconfiguration by itself and deletes its
   * closed journals.
   */
  async finish(): Promise<void> {
    const { signal, violation } = this.#context;
    let left: string[] = [];
    const isOver = async (): Promise<true | undefined> => {
      left = unsettled(await this.#look());
      if (left.length === 0) left = await this.#closedJournals();
      return left.length === 0 ? true : undefined;
    };
    if ((await within(PATIENCE_MS, signal, isOver)) === undefined && !signal.aborted)
      violation(`${PATIENCE_MS / 1_000} s after all faults were undone, a change is not over: ${left.join('; ')}`);
  }

  async #closedJournals(): Promise<string[]> {
    const found: string[] = [];
    for (const member of this.members.filter(isAcceptor))
      for (const number of await journalsOn(readDirectoryDisk(member.data as string)))
        if (number < this.number) found.push(`${nameOf(member)} still has its journal of configuration ${number}`);
    return found;
  }

  #acceptors(signal = this.#context.signal): Acceptors {
    const { cluster } = this.#context.crew;
    const { tls } = cluster;
    return new Acceptors({ addresses: cluster.addresses('acceptor'), tls, timeoutMs: ANSWER_MS, signal });
  }

  /** Asks the acceptors for the current configuration and its progress. Returns undefined if none answers. */
  async #look(): Promise<View | undefined> {
    try {
      const view = await this.#acceptors().look();
      this.#know(view.present);
      return view;
    } catch (error) {
      if (error instanceof SynodError) return undefined;
      throw error;
    }
  }

  #know(configuration: Configuration): void {
    if (configuration.number >= this.number) this.#present = configuration;
  }

  // ── the operator ─────────────────────────────────────────────────────────────────────────────────────────────────────

  #drawChange(random: Prng): RequestedChange {
    const members = this.members.filter(isAcceptor);
    const spares = this.#context.crew.of('acceptor').filter((each) => !members.includes(each));
    const coming = spares.length === 0 ? [] : [random.pick(spares)];
    const going = [random.pick(members)];
    const candidates = [
      [coming, []],
      [[], going],
      [coming, going],
      [[], []],
    ].flatMap(([add = [], remove = []]) => {
      const ids = [...members.filter((each) => !remove.includes(each)), ...add].map(({ id }) => id);
      const isSame = add.length + remove.length === 0;
      const systems = systemsFor(ids.sort((a, b) => a - b)).filter((each) => !isSame || each !== this.#present?.quorum);
      if (systems.length === 0) return [];
      const added = add.map(({ id, grpc }) => ({ acceptor: id, address: grpc }));
      return [{ add: added, remove: remove.map(({ id }) => id), quorum: random.pick(systems) }];
    });
    return random.pick(candidates);
  }

  #change(requested: RequestedChange): Fault {
    const { crew, signal } = this.#context;
    const [added, removed] = [requested.add?.map(({ acceptor }) => acceptor) ?? [], requested.remove ?? []];
    const named = crew.of('acceptor').filter(({ id }) => [...added, ...removed].includes(id));
    const steps = [...added.map((id) => `adds acceptor ${id}`), ...removed.map((id) => `removes acceptor ${id}`)];
    return {
      kind: CHANGE,
      text: `an operator ${[...steps, `sets ${String(requested.quorum)}`].join(', ')}`,
      members: named.length > 0 ? named : this.members.filter(isAcceptor),
      begin: async () => {
        // Avoid `AbortSignal.timeout`: inside `AbortSignal.any`, it may be garbage collected and never fire.
        const late = new AbortController();
        void pause(OPERATOR_MS, signal).then(() => late.abort());
        const over = late.signal;
        let tried = await this.#try(requested, over);
        while (!tried.isOver && !over.aborted) {
          await pause(AGAIN_MS, over);
          const next = await this.#try(requested, over);
          // Keep the previous error if the deadline aborted this attempt, whose error would say only that.
          if (next.isOver || !(over.aborted as boolean)) tried = next;
        }
        return tried.isOver ? tried.note : `broken off: ${tried.note}`;
      },
      end: () => this.#look().then(() => undefined),
    };
  }

  async #try(
    requested: RequestedChange,
    signal: AbortSignal,
  ): Promise<{ readonly isOver: boolean; readonly note: string }> {
    const acceptors = this.#acceptors(signal);
    try {
      const plan = await acceptors.plan(requested);
      // An abandoned earlier change may have been chosen since this one was drawn. Skip this one if the result could
      // not survive a lost acceptor.
      if ('successor' in plan && !survivesAny(quorumOf(plan.successor)))
        return { isOver: true, note: 'not made: another change came first' };
      const chosen = 'successor' in plan ? await acceptors.change(plan) : plan;
      this.#know(chosen);
      return { isOver: true, note: `configuration ${chosen.number}` };
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      if (UNEXPECTED.includes(error.code)) this.#context.violation(`a change got ${error.code}: ${error.message}`);
      const isOver = [...UNEXPECTED, 'INVALID_ARGUMENT', 'ALREADY_EXISTS', 'NOT_FOUND'].includes(error.code);
      return { isOver, note: `${error.code}: ${error.message.slice(0, 200)}` };
    }
  }

  // ── lost disks ───────────────────────────────────────────────────────────────────────────────────────────────────────

  #lostDisk(member: Member): Fault {
    const { crew, signal, violation } = this.#context;
    const directory = member.data as string;
    const settled = async (): Promise<View | undefined> => {
      const view = await this.#look();
      return unsettled(view).length === 0 ? view : undefined;
    };
    return {
      kind: LOST_DISK,
      text: `${nameOf(member)} loses its disk, and comes back with an empty one`,
      members: [member],
      begin: async () => {
        const view = await within(SETTLE_MS, signal, settled);
        if (view === undefined) return 'left alone: not all members are known to be complete';
        const position = idsOf(view.present).indexOf(member.id);
        if (position < 0) return 'left alone: it is no member';
        if (!survives(quorumOf(view.present), position)) return 'left alone: the quorums need it';
        await crew.end([member], 'SIGKILL');
        // Empty the directory instead of removing it, because it may be a mount point.
        for (const name of readdirSync(directory)) rmSync(join(directory, name), { recursive: true });
        await crew.back([member]);
        const hasDisk = async (): Promise<true | undefined> => (await this.#answers(member)) || undefined;
        if ((await within(PATIENCE_MS, signal, hasDisk)) === undefined && !signal.aborted)
          violation(`${nameOf(member)} does not answer with its empty disk: ${crew.logTail(member)}`);
        return `in configuration ${view.present.number}`;
      },
      end: () => Promise.resolve(undefined),
    };
  }

  /** Whether the acceptor answers on /readyz and has finished reading its data directory. */
  #answers(member: Member): Promise<boolean> {
    return this.#context.crew.page(member, '/readyz', ANSWER_MS).then(
      ({ body }) => !body.includes('is being read'),
      () => false,
    );
  }
}

function isAcceptor({ role }: Member): boolean {
  return role === 'acceptor';
}

/** Returns the reasons why the latest reconfiguration is unfinished; empty if it is finished. */
function unsettled(view: View | undefined): string[] {
  if (view === undefined) return ['no acceptor answers'];
  const number = view.present.number;
  return [
    ...(view.proposed === undefined ? [] : [`configuration ${view.proposed.number} has votes, and is not chosen`]),
    ...progressOf(view).members.flatMap(({ acceptor, state, trouble }) =>
      state === 'complete' ? [] : [`acceptor ${acceptor} is ${state} in configuration ${number} ${trouble}`.trim()],
    ),
  ];
}

function survives(quorum: QuorumSystem, position: number): boolean {
  return hasBothQuorums(quorum, ((1 << quorum.size) - 1) & ~(1 << position));
}

function survivesAny(quorum: QuorumSystem): boolean {
  return Array.from({ length: quorum.size }, (_, position) => survives(quorum, position)).every(Boolean);
}

/** Returns quorum settings for these acceptors, in canonical form, that survive the loss of any one of them. */
export function systemsFor(ids: readonly number[]): string[] {
  const size = ids.length;
  if (size < ACCEPTORS_MIN || size > ACCEPTORS_MAX) return [];
  const half = Math.floor((size + 1) / 2) + 1;
  const others = [
    `sizes:${size - 1},2`,
    `sizes:2,${size - 1}`,
    `weighted:${ids.map((id, at) => `${id}=${at === 0 ? 2 : 1}`).join(',')}:${half},${half}`,
    ...(size % 2 === 0 ? [`grid:2x${size / 2}`] : []),
  ];
  return ['majority', ...(size === ACCEPTORS_MIN ? [] : others)]
    .map((setting) => quorumSystem(setting, ids))
    .filter(survivesAny)
    .map(({ setting }) => setting);
}
