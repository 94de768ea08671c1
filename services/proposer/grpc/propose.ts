/** The calls of clients that are no streams of proposals: one proposal, a session, a move of leadership. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { bytesEqual } from '../../../shared/base/batch.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { LIMITS } from '../../../shared/base/limits.ts';
import { Turns } from '../../../shared/base/shares.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import { RETENTION_LOG, STORES_LOG, sessionOpening } from '../../../shared/machine/machines.ts';
import type { Answer, Chosen } from '../../../shared/paxos/peers.ts';
import { newId } from '../../../shared/process/clock.ts';
import type { Log } from '../../../shared/base/log.ts';
import { readMovableLog, readOpenSessionRequest, readProposeRequest } from '../../../shared/wire/codec/client.ts';
import type { ProposeDemand } from '../../../shared/wire/codec/client.ts';
import { bytesOf, ID_BYTES, need, writeBallot } from '../../../shared/wire/codec/fields.ts';
import { checkHeader, readClientHeader } from '../../../shared/wire/codec/header.ts';
import type { Expected, Header } from '../../../shared/wire/codec/header.ts';
import { writeProgress } from '../../../shared/wire/codec/progress.ts';
import { Path } from '../../../shared/wire/gen/synod/v1/proposer.ts';
import type {
  MoveLeaderRequest,
  MoveLeaderResponse,
  OpenSessionRequest,
  OpenSessionResponse,
  ProposeRequest,
  ProposeResponse,
  ProposeWithProgressRequest,
  ProposeWithProgressResponse,
} from '../../../shared/wire/gen/synod/v1/proposer_service.ts';
import { decreeIn, noDecree } from '../decree.ts';
import { RefusedError } from '../intake.ts';
import type { Origin } from '../busy-logs.ts';
import type { Intake, OnProgress, ProposalRoom } from '../intake.ts';
import type { OwnAnswer, OwnSessions } from '../own-sessions.ts';
import type { NewLogs } from './new-logs.ts';
import type { Call, Stream } from '../../../shared/wire/calls.ts';

/** What unary calls and streams of clients have in common. */
export interface ClientPorts {
  readonly expected: Expected;
  /** This proposer's number. */
  readonly self: number;
  readonly intake: Intake;
  readonly log: Log;
  readonly roomFor: (log: string) => ProposalRoom;
  /** Default: every caller may make any number of logs. */
  readonly newLogs?: NewLogs;
  /** host:port of a proposer. */
  readonly addressOf: (proposer: number) => string | undefined;
  readonly leaderOf: (log: string) => number | undefined;
  /** The number of the acceptor at a position of the configuration. */
  readonly acceptorAt: (position: number) => number;
  /** Milliseconds for proposals on streams, whose callers give no deadline. */
  readonly timeoutMs: number;
}

export interface ProposePorts extends ClientPorts {
  readonly ownSessions: OwnSessions;
  /** Whether a log exists; undefined if too few acceptors answer within so many milliseconds. */
  readonly knowsLog: (log: string, timeoutMs: number) => Promise<boolean | undefined>;
  /** The other proposers that are alive. */
  readonly livePeers: () => readonly number[];
}

const NOTHING = new Uint8Array(0);

/** Answers with a decree of more bytes than this take turns: in one turn of the event loop, so many of large and of medium ones. */
const LARGE = { bytes: 64 * 1024, answers: 4 };
const MEDIUM = { bytes: 4 * 1024, answers: 256 };

/** A proposal is answered so long before the caller's deadline, because the proposer's own answer reports the outcome. Milliseconds. */
const MARGIN_MS = 50;

/** How long a proposal may take: a little less than the caller waits. */
export function timeoutOf(call: Call): number {
  const { timeoutMs } = call;
  return Math.max(1, timeoutMs - Math.min(MARGIN_MS, timeoutMs / 4));
}

/** For methods that only clients may call. A client need not name itself. */
export function checkClient(header: Header, expected: Expected, call: Pick<Call, 'caller'>): void {
  checkHeader(header, expected, ['client'], call);
}

/** For proposals. The codec has checked that a learner proposes to state machines only. */
export function checkProposing(header: Header, expected: Expected, call: Pick<Call, 'caller'>): void {
  checkHeader(header, expected, ['client', 'learner'], call);
}

/** Learners propose these commands for operators. A proposer cannot tell whether an operator asked, so it records which learner did. */
export function audit(ports: ClientPorts, log: string, call: Pick<Call, 'caller' | 'peer'>): void {
  if (log !== RETENTION_LOG && log !== STORES_LOG) return;
  const fields = { audit: true, log, by: call.caller?.name, peer: call.peer };
  ports.log.info(fields, 'a learner proposes a command of operators');
}

export class Propose {
  readonly #ports: ProposePorts;
  readonly #largeAnswers = new Turns(LARGE.answers);
  readonly #mediumAnswers = new Turns(MEDIUM.answers);

  constructor(ports: ProposePorts) {
    this.#ports = ports;
  }

  propose(request: ProposeRequest, call: Call): Promise<ProposeResponse> {
    return this.#propose(request, call, timeoutOf(call));
  }

  /** The same, with progress until the answer. One proposal causes few progress messages, so they need no limit. */
  async proposeWithProgress(
    request: ProposeWithProgressRequest,
    stream: Stream<ProposeWithProgressResponse>,
  ): Promise<void> {
    const { acceptorAt, timeoutMs } = this.#ports;
    const ms = Number.isFinite(stream.timeoutMs) ? timeoutOf(stream) : timeoutMs;
    const answer = await this.#propose(need(request.propose, 'propose'), stream, ms, (progress) => {
      stream.send({ progress: [writeProgress(progress, acceptorAt)], answer: undefined });
    });
    stream.send({ progress: [], answer });
    stream.end();
  }

  async #propose(
    request: ProposeRequest,
    call: Call,
    allowedMs: number,
    onProgress?: OnProgress,
  ): Promise<ProposeResponse> {
    const demand = readProposeRequest(request);
    const { expected, roomFor, newLogs } = this.#ports;
    checkProposing(demand.header, expected, call);
    const { source } = call;
    const bytes = demand.payload.length;
    const room = roomFor(demand.log);
    room.take(source, 1, bytes, demand.retry);
    try {
      const timeoutMs =
        newLogs?.isInDoubt(demand.log) === true
          ? await newLogs.admit(demand.log, call, allowedMs, demand.retry)
          : allowedMs;
      audit(this.#ports, demand.log, call);
      if (demand.decree) return await this.#inTurn(source, await this.#decree(demand, call, timeoutMs, onProgress));
      if (demand.place === undefined) return await this.#unnamed(demand, call, timeoutMs, onProgress);
      return await this.#named(demand, demand.place, call, timeoutMs, onProgress);
    } finally {
      room.giveBack(source, 1, bytes);
    }
  }

  async openSession(request: OpenSessionRequest, call: Call): Promise<OpenSessionResponse> {
    const { header, log, client, protocol } = readOpenSessionRequest(request);
    checkProposing(header, this.#ports.expected, call);
    const chosen = await this.open(log, client, call, timeoutOf(call), protocol);
    return { client: request.client, session: chosen.slot, window: LIMITS.sessionWindow };
  }

  /** Opens the session of a client, or finds the one that is open: the slot is its number. It counts like any proposal of its caller. Throws if it is refused. */
  async open(
    log: string,
    client: string,
    origin: Origin,
    allowedMs: number,
    protocol: 'multi' | 'fast' = 'multi',
  ): Promise<Chosen> {
    const entry = encodeEntry(sessionOpening(log, client));
    const { source } = origin;
    const { roomFor, newLogs } = this.#ports;
    const room = roomFor(log);
    // A second attempt finds the session that the first one opened, so it need not be marked as a retry.
    room.take(source, 1, entry.length, false);
    try {
      const timeoutMs =
        newLogs?.isInDoubt(log) === true ? await newLogs.admit(log, origin, allowedMs, false) : allowedMs;
      return this.#chosen(await this.#ports.intake.ask({ log, entry, protocol, retry: false, timeoutMs, origin }));
    } finally {
      room.giveBack(source, 1, entry.length);
    }
  }

  async moveLeader(request: MoveLeaderRequest, call: Call): Promise<MoveLeaderResponse> {
    const { expected, intake, leaderOf } = this.#ports;
    checkClient(readClientHeader(request.header), expected, call);
    const log = readMovableLog(request.log);
    const from = leaderOf(log);
    const to = request.to === 0 ? this.#anyBut(from) : request.to;
    if (to !== this.#ports.self && this.#ports.addressOf(to) === undefined)
      throw new SynodError('NOT_FOUND', `there is no proposer ${to}; synodctl status lists the proposers`);
    if (from === undefined) await this.#requireLog(log, timeoutOf(call) / 2);
    const timeoutMs = timeoutOf(call);
    const { token, answer } = intake.move(log, to);
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        intake.forget(token);
        const message = `log "${log}" did not move within ${Math.round(timeoutMs)} ms; its leader may not reach a quorum`;
        reject(new SynodError('DEADLINE_EXCEEDED', message, 'unknown'));
      }, timeoutMs);
    });
    try {
      const { ballot } = this.#chosen(await Promise.race([answer, late]));
      return { from, leader: to, ballot: ballot === undefined ? undefined : writeBallot(ballot) };
    } finally {
      clearTimeout(timer);
    }
  }

  /** A move sends a Prepare, which creates the log permanently. So a mistyped name must be refused before. */
  async #requireLog(log: string, timeoutMs: number): Promise<void> {
    const known = await this.#ports.knowsLog(log, timeoutMs);
    if (known === true) return;
    if (known === false)
      throw new SynodError(
        'NOT_FOUND',
        `there is no log "${log}"; the first proposal creates it, unless it was ended`,
      ).because('no-such-log');
    const message = `too few acceptors answer to say whether there is a log "${log}"; see synodctl status`;
    throw new SynodError('UNAVAILABLE', message);
  }

  async #decree(
    demand: ProposeDemand,
    origin: Origin,
    timeoutMs: number,
    onProgress?: OnProgress,
  ): Promise<ProposeResponse> {
    const { log, payload, retry, protocol } = demand;
    // A decree has no session. The client id only shows whose value was chosen.
    const client = demand.client ?? newId();
    const entry = encodeEntry({ kind: 'decree', client, payload });
    const asked = { log, entry, protocol, decree: true, retry, timeoutMs, origin } as const;
    const chosen = this.#chosen(await this.#ports.intake.ask(asked, onProgress));
    const value = decreeIn(chosen.entry);
    if (chosen.entry === undefined || value === undefined) {
      const { code, message, outcome } = noDecree(log, retry);
      throw new SynodError(code, message, outcome);
    }
    const own = bytesEqual(chosen.entry, entry);
    return { ...this.#responseOf(demand, chosen, { client, session: 0, sequence: 0 }), payload: value, own };
  }

  /** All who wait for a decree hear of it at once, and each answer has a copy of its value, however short the request was. */
  async #inTurn(caller: string, response: ProposeResponse): Promise<ProposeResponse> {
    const { length } = response.payload;
    const turns = length > LARGE.bytes ? this.#largeAnswers : this.#mediumAnswers;
    if (length > MEDIUM.bytes) await turns.run(caller, () => nextTurn());
    return response;
  }

  async #named(
    demand: ProposeDemand,
    place: NonNullable<ProposeDemand['place']>,
    origin: Origin,
    timeoutMs: number,
    onProgress?: OnProgress,
  ): Promise<ProposeResponse> {
    const { log, payload, retry, protocol } = demand;
    const { client, session, sequence, acknowledged } = place;
    const entry = encodeEntry({ kind: 'command', client, session, sequence, acknowledged, payload });
    const asked = { log, entry, protocol, retry, timeoutMs, origin } as const;
    const chosen = this.#chosen(await this.#ports.intake.ask(asked, onProgress));
    return this.#responseOf(demand, chosen, place);
  }

  async #unnamed(
    demand: ProposeDemand,
    origin: Origin,
    timeoutMs: number,
    onProgress?: OnProgress,
  ): Promise<ProposeResponse> {
    const { log, payload, protocol } = demand;
    const { ownSessions } = this.#ports;
    const own = await ownSessions.propose(
      log,
      payload,
      timeoutMs,
      onProgress,
      protocol === 'fast' ? 'fast' : 'multi',
      origin,
    );
    return this.#responseOf(demand, this.#chosen(own.answer), own);
  }

  /** Throws RefusedError if the proposal was refused. */
  #chosen(answer: Answer): Chosen {
    if (answer.kind === 'chosen') return answer;
    throw new RefusedError(answer, answer.leader === undefined ? undefined : this.#ports.addressOf(answer.leader));
  }

  #responseOf(
    { log, protocol }: ProposeDemand,
    chosen: Chosen,
    { client, session, sequence }: Omit<OwnAnswer, 'answer'>,
  ): ProposeResponse {
    const { slot, ballot, leader } = chosen;
    return {
      log,
      slot,
      ballot: ballot === undefined ? undefined : writeBallot(ballot),
      leader,
      payload: NOTHING,
      own: true,
      client: bytesOf(client, ID_BYTES, 'client'),
      session,
      sequence,
      path: protocol === 'fast' ? PATHS[chosen.path ?? 'classic'] : Path.PATH_UNSPECIFIED,
      rounds: chosen.rounds ?? 0,
      leaderAddress: leaderElsewhere(leader, this.#ports),
    };
  }

  #anyBut(leader: number | undefined): number {
    const { self, livePeers } = this.#ports;
    const other = [...livePeers(), self].find((proposer) => proposer !== leader);
    if (other === undefined)
      throw new SynodError('FAILED_PRECONDITION', 'no other proposer is alive that could lead the log');
    return other;
  }
}

/** host:port of the leader, so that the caller can go there. Empty if this proposer leads, or if the leader is not known. */
export function leaderElsewhere(
  leader: number | undefined,
  { self, addressOf }: Pick<ProposePorts, 'self' | 'addressOf'>,
): string {
  return leader === undefined || leader === self ? '' : (addressOf(leader) ?? '');
}

const PATHS = { fast: Path.PATH_FAST, recovered: Path.PATH_RECOVERED, classic: Path.PATH_CLASSIC } as const;
