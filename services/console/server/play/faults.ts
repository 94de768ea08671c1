/**
 * Injects, lists and heals the playground's faults. Message faults go through the members' FaultService; pausing and
 * killing go through the members' parent process.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { faults } from '#shared/client/faults.ts';
import type { Fault, NewFault } from '#shared/client/faults.ts';
import type { Place } from '#shared/ops/endpoints.ts';
import { pollMember, gather } from '#shared/ops/gather.ts';
import type { Member } from '#shared/ops/gather.ts';
import type { Reach } from '#shared/ops/reach.ts';
import { nameOf } from '#shared/ops/language.ts';
import { healFaultsAt, lacksFaults, listFaultsAt } from '#shared/ops/faults.ts';
import type { ListedFaults } from '#shared/ops/faults.ts';
import { effectText } from '#shared/wire/codec/fault.ts';
import { keyOf } from '../../api/overview.ts';
import type { Who } from '../../api/overview.ts';
import { DELAY_MS, FAULT_MINUTES } from '../../api/play.ts';
import type { FaultLine, FaultSpec, MemberFaultKind } from '../../api/play.ts';
import type { Processes, ConsoleContext } from '../route.ts';
import { parseFaultId, formatFaultId, toFaultLine } from './words.ts';
import { text } from '../language.ts';

const FAULT_MS = FAULT_MINUTES * 60_000;
const ALL_MEMBERS = [{ role: undefined, id: undefined }];
const STATUS = { all: false, logsMax: 0 };
/**
 * The fraction of the usual timeout that is used for healing at shutdown, so that a failure is still logged within
 * --stop-grace.
 */
const STOP_PART = 1 / 8;

export interface FaultList {
  readonly faults: readonly FaultLine[];
  /** The members that run without the setting `faults`. */
  readonly disabled: readonly Who[];
  /**
   * The members that may be running but did not list their faults. For these, `faults` has only what this console
   * injected.
   */
  readonly unreachable: readonly Who[];
}

/** A member, or a responding standby. Standbys are included because a removed acceptor keeps its faults. */
type Runner = Place & { readonly isStandby: boolean };

export class FaultInjector {
  readonly #context: ConsoleContext;
  readonly #ask: typeof pollMember;
  /** The timers that resume or restart paused and killed members, by fault id. */
  readonly #revivals = new Map<string, { readonly atMs: number; readonly timer: NodeJS.Timeout }>();
  /**
   * The message faults that this console injected and that are not known to be healed, by id. There is at most one per
   * kind and member or link.
   */
  readonly #injected = new Map<
    string,
    { readonly hurt: FaultSpec; readonly place: Place; readonly endsAtMs: number }
  >();

  constructor(context: ConsoleContext, ask = pollMember) {
    this.#context = context;
    this.#ask = ask;
  }

  /** Lists the faults of all members. `timeoutMs` applies to each member, and defaults to the polling timeout. */
  async look(timeoutMs?: number): Promise<FaultList> {
    const [reach, signalled] = await Promise.all([this.#context.reach(), this.#signalled()]);
    const lists = new Map<string, ListedFaults>();
    const members = await this.#members(reach, signalled, async (place) => {
      lists.set(
        place.address,
        await listFaultsAt(place.address, { ...reach, timeoutMs: timeoutMs ?? reach.timeoutMs }),
      );
    });
    const lines = new Map(signalled.map((line) => [line.id, line]));
    const unwilling: Place[] = [];
    const unreachable: Place[] = [];
    for (const place of members) {
      const listed = lists.get(place.address) ?? (hasFault(signalled, 'pause', place) ? 'unreachable' : []);
      if (place.isStandby && typeof listed === 'string') continue;
      if (listed === 'disabled') unwilling.push(place);
      else if (listed === 'unreachable') unreachable.push(place);
      else for (const fault of listed) if (!lines.has(fault.id)) lines.set(fault.id, lineOf(fault, place));
    }
    for (const [id, { hurt, place, endsAtMs }] of this.#injected)
      if (endsAtMs < Date.now()) this.#injected.delete(id);
      else if (unreachable.some(({ address }) => address === place.address))
        lines.set(id, toFaultLine(hurt, secondsUntil(endsAtMs)));
    return { faults: [...lines.values()], disabled: unwilling, unreachable };
  }

  async inject(hurt: FaultSpec): Promise<void> {
    const [reach, signalled] = await Promise.all([this.#context.reach(), this.#signalled()]);
    const members = await this.#members(reach, signalled);
    const placeOf = (who: Who): Place => {
      const place = members.find((each) => !each.isStandby && keyOf(each) === keyOf(who));
      if (place !== undefined) return place;
      throw new SynodError('FAILED_PRECONDITION', `${nameOf(who).en} is not a member`);
    };
    const place = placeOf(hurt.member);
    if ('to' in hurt) placeOf(hurt.to);
    const { callTimeoutMs: timeoutMs } = this.#context;
    // Ask the member for its own id. If it missed the poll, the id is only what other members report for its address.
    const { id: own, response, deniesCaller } = await this.#asked(place, { ...reach, timeoutMs }, signalled);
    if (typeof response === 'string' && deniesCaller === true) throw new SynodError('FAILED_PRECONDITION', response);
    if (typeof response === 'string' || own !== place.id)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `${nameOf(place).en} does not answer, so no fault can be injected there`,
      );
    // Check that the member allows faults, even for pause and kill, which would work without its consent.
    await faults.list(place.address, timeoutMs, reach.tls).catch((error: unknown) => {
      if (!lacksFaults(error)) throw error;
      throw new SynodError('FAILED_PRECONDITION', `${nameOf(place).en} does not support faults: choose another member`);
    });
    if (hurt.kind === 'pause' || hurt.kind === 'kill') return this.#signal(hurt.member, hurt.kind);
    const id = formatFaultId(hurt);
    this.#injected.set(id, { hurt, place, endsAtMs: Date.now() + FAULT_MS });
    // Inject at only one end of a link. That is enough to cut it, and makes the request all or nothing.
    await faults.add(place.address, { id, forMs: FAULT_MS, ...faultOf(hurt) }, timeoutMs, reach.tls);
  }

  /**
   * Heals these faults, by default all, whoever injected them. Returns whether any was in force. Rejects with outcome
   * unknown if a member that may have one does not respond.
   */
  async heal(ids?: readonly string[]): Promise<boolean> {
    const signalled = (await this.#signalled()).filter(({ id }) => ids?.includes(id) ?? true);
    // Resume processes first, because a paused member cannot heal its message faults.
    for (const { id, hurt } of signalled) if (hurt !== null) await this.#revive(id, hurt.member);
    const ofMessages = ids?.filter((id) => !['pause', 'kill'].includes(parseFaultId(id)?.kind ?? ''));
    return (await this.#healMessages(ofMessages)) || signalled.length > 0;
  }

  /**
   * Heals the faults that this console injected, and returns whether any was in force. With `isStopping`, killed
   * members are not restarted, because the cluster may be stopping too.
   */
  async undo(isStopping = false): Promise<boolean> {
    if (!isStopping) return this.heal([...this.#injected.keys(), ...this.#revivals.keys()]);
    for (const { timer } of this.#revivals.values()) clearTimeout(timer);
    if (this.#injected.size === 0) return false;
    for (const { id, hurt } of await this.#signalled()) if (hurt?.kind === 'pause') await this.#revive(id, hurt.member);
    return this.#healMessages([...this.#injected.keys()], Math.ceil(this.#context.callTimeoutMs * STOP_PART));
  }

  async #healMessages(ids: readonly string[] | undefined, timeoutMs = this.#context.callTimeoutMs): Promise<boolean> {
    if (ids?.length === 0) return false;
    const [reach, signalled] = await Promise.all([this.#context.reach(), this.#signalled()]);
    const made = [...this.#injected].filter(([id]) => ids?.includes(id) ?? true);
    // Ask all members unless this console injected every listed fault, since a fault from elsewhere could be at any
    // member.
    const others = made.length === ids?.length ? [] : await this.#members(reach, signalled);
    const places = [...others, ...made.map(([, { place }]) => place)];
    const failed: string[] = [];
    const heal = async (place: Place): Promise<number> => {
      if (hasFault(signalled, 'pause', place)) throw new Error('it is paused');
      return healFaultsAt(place.address, ids, { ...reach, timeoutMs });
    };
    let healed = 0;
    await Promise.all(
      [...new Map(places.map((place) => [place.address, place])).values()].map((place) =>
        heal(place).then(
          (count) => {
            healed += count;
            for (const [id, each] of made) if (each.place.address === place.address) this.#injected.delete(id);
          },
          (error: unknown) => void failed.push(`${nameOf(place).en} (${messageOf(error)})`),
        ),
      ),
    );
    if (failed.length === 0) return healed > 0;
    const message = `faults may still be in force at ${failed.sort().join(', ')}: heal again later`;
    throw new SynodError('UNAVAILABLE', message, 'unknown');
  }

  async #signal(member: Who, kind: 'pause' | 'kill'): Promise<void> {
    await this.#processes().signal(member.role, member.id, kind);
    const id = formatFaultId({ kind, member });
    clearTimeout(this.#revivals.get(id)?.timer);
    const timer = setTimeout(() => {
      this.heal([id]).catch((error: unknown) =>
        this.#context.log.warn({ id, why: messageOf(error) }, 'a fault is not healed'),
      );
    }, FAULT_MS).unref();
    this.#revivals.set(id, { atMs: Date.now() + FAULT_MS, timer });
  }

  async #revive(id: string, member: Who): Promise<void> {
    await this.#processes().revive(member.role, member.id);
    clearTimeout(this.#revivals.get(id)?.timer);
    this.#revivals.delete(id);
  }

  #processes(): Processes {
    const { processes } = this.#context;
    if (processes !== undefined) return processes;
    throw new SynodError(
      'FAILED_PRECONDITION',
      'this console did not start the members, so it cannot pause or kill them: cut one off, or use the console of npm start',
    );
  }

  async #signalled(): Promise<FaultLine[]> {
    return ((await this.#context.processes?.listFaulted()) ?? []).map(({ role, id: number, what }) => {
      const hurt = { kind: what, member: { role, id: number } };
      const atMs = this.#revivals.get(formatFaultId(hurt))?.atMs;
      return toFaultLine(hurt, atMs === undefined ? null : secondsUntil(atMs));
    });
  }

  /**
   * Returns all members, reachable or not, under their own ids, and the responding standbys. `meanwhile` runs in
   * parallel for each one that is polled.
   */
  async #members(
    reach: Reach,
    signalled: readonly FaultLine[],
    meanwhile?: (place: Place) => Promise<void>,
  ): Promise<Runner[]> {
    const all = await gather(reach, STATUS, async (place, _, within) => {
      const beside = canAnswer(place, signalled) ? meanwhile?.(place) : undefined;
      const [member] = await Promise.all([this.#asked(place, within, signalled), beside]);
      return member;
    });
    return all.flatMap(({ place, id, response, standby }) =>
      standby === undefined || typeof response !== 'string' ? [{ ...place, id, isStandby: standby !== undefined }] : [],
    );
  }

  #asked(place: Place, reach: Reach, signalled: readonly FaultLine[]): Promise<Member> {
    return canAnswer(place, signalled)
      ? this.#ask(place, STATUS, reach)
      : Promise.resolve({ place, id: place.id, response: 'it does not run' });
  }
}

/**
 * Whether a member is worth polling. A paused one accepts connections but never responds, which would delay every poll.
 */
function canAnswer(place: Place, signalled: readonly FaultLine[]): boolean {
  return place.listening && !hasFault(signalled, 'pause', place);
}

export function hasFault(lines: readonly FaultLine[], kind: MemberFaultKind, member: Who): boolean {
  return lines.some(({ id }) => id === formatFaultId({ kind, member }));
}

function secondsUntil(atMs: number): number {
  return Math.max(0, Math.ceil((atMs - Date.now()) / 1_000));
}

function faultOf(hurt: FaultSpec): NewFault {
  if ('to' in hurt)
    return { action: { kind: 'cut' }, peers: [hurt.to], direction: hurt.kind === 'cut' ? 'both' : 'out' };
  return hurt.kind === 'delay'
    ? { action: { kind: 'delay', ms: DELAY_MS, jitterMs: 0 }, peers: ALL_MEMBERS, direction: 'out' }
    : { action: { kind: 'cut' }, peers: ALL_MEMBERS, direction: 'both' };
}

function lineOf({ id, action, peers, direction, forMs }: Fault, at: Who): FaultLine {
  const hurt = parseFaultId(id);
  const secondsLeft = forMs === 0 ? null : Math.ceil(forMs / 1_000);
  if (hurt !== null) return toFaultLine(hurt, secondsLeft);
  const member = nameOf(at);
  const quote = `${id}: ${effectText({ action, direction, peers: peers.slice(0, 16) })}`;
  return { id, hurt, text: text('a fault at {member}', { member }), quote, cuts: [], secondsLeft };
}
