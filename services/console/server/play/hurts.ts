/** Makes, lists and heals faults: those of messages at the members, and those of processes at their parent. */
import { SynodError, messageOf } from '../../../../shared/base/errors.ts';
import { faults } from '../../../../shared/client/faults.ts';
import type { Fault, FaultDirection, NewFault } from '../../../../shared/client/faults.ts';
import { ClientError } from '../../../../shared/client/index.ts';
import { Endpoints } from '../../../../shared/view/endpoints.ts';
import type { Place } from '../../../../shared/view/endpoints.ts';
import { gather } from '../../../../shared/view/gather.ts';
import type { Member } from '../../../../shared/view/gather.ts';
import { actionText, peersText } from '../../../../shared/wire/codec/fault.ts';
import { keyOf } from '../../api/overview.ts';
import type { Who } from '../../api/overview.ts';
import { DELAY_MS, FAULT_MINUTES } from '../../api/play.ts';
import type { FaultLine, Hurt } from '../../api/play.ts';
import { text } from '../route.ts';
import type { Processes, Setting } from '../route.ts';
import { hurtOf, hurtText, idOf } from './words.ts';

const FAULT_MS = FAULT_MINUTES * 60_000;
/** For a change, which may take longer than a look. */
const ACT_MS = 10_000;
const ALL_MEMBERS = [{ role: undefined, id: undefined }];

export interface Look {
  readonly members: readonly Member[];
  readonly faults: readonly FaultLine[];
  /** The members that run without the setting `faults`. */
  readonly unwilling: readonly string[];
}

export class Hurts {
  readonly #setting: Setting;
  /** Of paused and killed members, by the id of the fault. */
  readonly #revivals = new Map<string, { readonly atMs: number; readonly timer: NodeJS.Timeout }>();
  /** The ids of the faults of messages that this console made and has not healed. There is one for each kind and member or link. */
  readonly #made = new Set<string>();

  constructor(setting: Setting) {
    this.#setting = setting;
  }

  async look(): Promise<Look> {
    const [{ members, answering, tls }, signalled] = await Promise.all([this.#members(), this.#signalled()]);
    const lines = new Map(signalled.map((line) => [line.id, line]));
    const unwilling: string[] = [];
    const lists = await Promise.all(
      answering.map(async (place) => {
        try {
          return (await faults.list(place.address, undefined, tls)).faults.map((fault) => lineOf(fault, place));
        } catch (error) {
          if (isUnwilling(error)) unwilling.push(keyOf(place));
          else if (!isGone(error)) throw error;
          return [];
        }
      }),
    );
    for (const line of lists.flat()) if (!lines.has(line.id)) lines.set(line.id, line);
    return { members, faults: [...lines.values()], unwilling: unwilling.sort() };
  }

  async make(hurt: Hurt): Promise<void> {
    const { answering, tls } = await this.#members();
    const placeOf = (who: Who): Place => {
      const place = answering.find((each) => keyOf(each) === keyOf(who));
      if (place !== undefined) return place;
      throw new SynodError('FAILED_PRECONDITION', `${keyOf(who)} is no member that answers, so it cannot be hurt`);
    };
    const { address } = placeOf(hurt.member);
    // Also where a signal would work: a member that allows no faults is not to be played with.
    await faults.list(address, ACT_MS, tls);
    if (hurt.kind === 'pause' || hurt.kind === 'kill') return this.#signal(hurt.member, hurt.kind);
    const id = idOf(hurt);
    this.#made.add(id);
    // One end is enough to cut a link, and makes the request all or nothing.
    await faults.add(address, { id, forMs: FAULT_MS, ...faultOf(hurt) }, ACT_MS, tls);
  }

  /** Heals these faults; by default all, whoever made them. Rejects, with outcome unknown, if a member that answers did not do it. */
  async heal(ids?: readonly string[]): Promise<void> {
    const signalled = (await this.#signalled()).filter(({ id }) => ids?.includes(id) ?? true);
    // First, because a paused member cannot heal its other faults.
    for (const { id, hurt } of signalled) if (hurt !== null) await this.#revive(id, hurt.member);
    await this.#healMessages(ids);
  }

  /** Heals what this console has done. `isStopping`: its processes stop with it, so none is started again. */
  async undo(isStopping = false): Promise<void> {
    if (!isStopping) return this.heal([...this.#made, ...this.#revivals.keys()]);
    for (const { timer } of this.#revivals.values()) clearTimeout(timer);
    await this.#healMessages([...this.#made]);
  }

  async #healMessages(ids: readonly string[] | undefined): Promise<void> {
    if (ids?.length === 0) return;
    const { answering, tls } = await this.#members();
    const healed = await Promise.allSettled(answering.map(({ address }) => faults.heal(address, ids, ACT_MS, tls)));
    const failed = healed.find((each) => each.status === 'rejected' && !isUnwilling(each.reason));
    if (failed?.status === 'rejected')
      throw new SynodError('UNAVAILABLE', `not every member has healed: ${messageOf(failed.reason)}`, 'unknown');
    for (const id of ids ?? [...this.#made]) this.#made.delete(id);
  }

  async #signal(member: Who, kind: 'pause' | 'kill'): Promise<void> {
    await this.#processes().signal(member.role, member.id, kind);
    const id = idOf({ kind, member });
    clearTimeout(this.#revivals.get(id)?.timer);
    const timer = setTimeout(() => {
      this.heal([id]).catch((error: unknown) =>
        this.#setting.log.warn({ id, why: messageOf(error) }, 'a fault is not healed'),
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
    const { processes } = this.#setting;
    if (processes !== undefined) return processes;
    throw new SynodError(
      'FAILED_PRECONDITION',
      'this console did not start the members, so it cannot pause or kill them: isolate one, or use the console of npm start',
    );
  }

  async #signalled(): Promise<FaultLine[]> {
    return ((await this.#setting.processes?.hurt()) ?? []).map(({ role, id: number, what }) => {
      const hurt = { kind: what, member: { role, id: number } };
      const atMs = this.#revivals.get(idOf(hurt))?.atMs;
      const secondsLeft = atMs === undefined ? null : Math.max(0, Math.ceil((atMs - Date.now()) / 1_000));
      return { id: idOf(hurt), hurt, text: hurtText(hurt), secondsLeft };
    });
  }

  async #members() {
    const [reach, hurt = []] = await Promise.all([this.#setting.reach(), this.#setting.processes?.hurt()]);
    const { places, source, notFound, portBase } = reach.endpoints;
    // A paused member takes a connection and never answers, which would hold up every look.
    const asked = places.map((place) =>
      hurt.some((each) => keyOf(each) === keyOf(place)) ? { ...place, listening: false } : place,
    );
    const endpoints = new Endpoints(asked, source, notFound, portBase);
    const all = await gather({ ...reach, endpoints }, { all: false, logsMax: 0 });
    const members = all.filter(({ spare }) => spare === undefined);
    const answering = members.flatMap(({ place, id, said }) => (typeof said === 'string' ? [] : [{ ...place, id }]));
    return { members, answering, tls: reach.tls };
  }
}

function faultOf(hurt: Hurt): NewFault {
  if ('to' in hurt)
    return { action: { kind: 'cut' }, peers: [hurt.to], direction: hurt.kind === 'cut' ? 'both' : 'out' };
  return hurt.kind === 'delay'
    ? { action: { kind: 'delay', ms: DELAY_MS, jitterMs: 0 }, peers: ALL_MEMBERS, direction: 'out' }
    : { action: { kind: 'cut' }, peers: ALL_MEMBERS, direction: 'both' };
}

const WAYS: Readonly<Record<FaultDirection, string>> = { in: 'from', out: 'to', both: 'from and to' };

function lineOf({ id, action, peers, direction, forMs }: Fault, at: Who): FaultLine {
  const hurt = hurtOf(id);
  const other = `${id}, at ${keyOf(at)}: ${actionText(action)} ${WAYS[direction]} ${peersText(peers.slice(0, 16))}`;
  const secondsLeft = forMs === 0 ? null : Math.ceil(forMs / 1_000);
  return { id, hurt, text: hurt === null ? text(other) : hurtText(hurt), secondsLeft };
}

function isUnwilling(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'FAILED_PRECONDITION';
}

/** It answered a moment ago, and was stopped since. */
function isGone(error: unknown): boolean {
  return error instanceof ClientError && (error.unreachable || error.silent || error.code === 'UNAVAILABLE');
}
