/**
 * Handles the client calls other than proposal streams: a single proposal, opening a session, and moving a leadership.
 */
import { Batch, bytesEqual } from '#shared/base/batch.ts';
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { Log } from '#shared/base/log.ts';
import { encodeCommands, encodeEntry } from '#shared/machine/entry.ts';
import { RETENTION_LOG, STORES_LOG, sessionOpening } from '#shared/machine/machines.ts';
import type { Answer, Chosen, Refused } from '#shared/paxos/peers.ts';
import type { Call, Stream } from '#shared/wire/calls.ts';
import { readMovableLog, readOpenSessionRequest, readProposeRequest } from '#shared/wire/codec/client.ts';
import type { ValidatedProposal } from '#shared/wire/codec/client.ts';
import { bytesOf, ID_BYTES, need, NOTHING, writeBallot } from '#shared/wire/codec/fields.ts';
import { checkHeader, readClientHeader } from '#shared/wire/codec/header.ts';
import type { Expected, Header } from '#shared/wire/codec/header.ts';
import { writeProgress } from '#shared/wire/codec/progress.ts';
import { Path } from '#shared/wire/gen/synod/v1/proposer.ts';
import type {
  MoveLeaderRequest,
  MoveLeaderResponse,
  OpenSessionRequest,
  OpenSessionResponse,
  ProposeRequest,
  ProposeResponse,
  ProposeWithProgressRequest,
  ProposeWithProgressResponse,
} from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { decreeIn } from './admission.ts';
import { noDecree } from './explain.ts';
import type { OnProgress, Origin } from './intake.ts';
import type { ProposerNode } from './node.ts';
import type { OwnAnswer } from './own-sessions.ts';

/** What the handlers of client calls and streams need in addition to the node. */
export interface ProposePorts {
  readonly expected: Expected;
  /** This proposer's id. */
  readonly self: number;
  readonly log: Log;
  readonly clock: Clock;
  /** Generates a random client id: 32 hex digits. */
  readonly newId: () => string;
  /** host:port of a proposer. */
  readonly addressOf: (proposer: number) => string | undefined;
  /** Returns the leader that the client of a stream should connect to, if one is known. */
  readonly leaderOf: (log: string) => number | undefined;
  /** Returns the id of the acceptor at a position of the configuration. */
  readonly acceptorAt: (position: number) => number;
  /** Resolves to whether a log exists, or to undefined if too few acceptors reply within `timeoutMs`. */
  readonly knowsLog: (log: string, timeoutMs: number) => Promise<boolean | undefined>;
  /** The timeout in milliseconds for proposals on streams, whose callers give no deadline. */
  readonly timeoutMs: number;
}

/** A refusal that may name the proposer to try instead. */
export class RefusedError extends SynodError {
  /** host:port, for the `synod-leader` trailer. */
  readonly leader: string | undefined;
  constructor(refused: Refused, leader: string | undefined) {
    super(refused.code, refused.message, refused.outcome);
    this.because(refused.reason);
    this.leader = leader;
  }
}

/**
 * A proposal times out this many milliseconds before the caller's deadline, so that the caller gets the proposer's
 * error, which states the outcome.
 */
const MARGIN_MS = 50;

/** Returns the timeout for a call's proposal, which is slightly shorter than the caller's. */
function timeoutOf({ timeoutMs }: Call): number {
  return Math.max(1, timeoutMs - Math.min(MARGIN_MS, timeoutMs / 4));
}

/** Checks the header of a call that only clients may make. A client need not identify itself. */
export function checkClient(header: Header, expected: Expected, call: Pick<Call, 'caller'>): void {
  checkHeader(header, expected, ['client'], call);
}

/**
 * Checks the header of a proposal, which a client or a learner may send. The codec has already checked that a learner
 * proposes only to state machines.
 */
export function checkProposing(header: Header, expected: Expected, call: Pick<Call, 'caller'>): void {
  checkHeader(header, expected, ['client', 'learner'], call);
}

/**
 * Writes an audit line for a proposal to the retention log or the log of stores. Learners propose these commands on
 * behalf of operators. A proposer cannot verify that an operator asked, so it records which learner did.
 */
export function audit(ports: ProposePorts, log: string, call: Pick<Call, 'caller' | 'peer'>): void {
  if (log !== RETENTION_LOG && log !== STORES_LOG) return;
  const fields = { audit: true, log, by: call.caller?.name, peer: call.peer };
  ports.log.info(fields, 'a learner proposes a command of operators');
}

export class Propose {
  readonly #node: ProposerNode;
  readonly #ports: ProposePorts;
  /** These cache their last conversion, because consecutive answers mostly have the same ballot and client. */
  readonly #wireBallot = withLast(writeBallot);
  readonly #wireClient = withLast((client: string) => bytesOf(client, ID_BYTES, 'client'));

  constructor(node: ProposerNode, ports: ProposePorts) {
    this.#node = node;
    this.#ports = ports;
  }

  async propose(
    request: ProposeRequest,
    origin: Call,
    timeoutMs = timeoutOf(origin),
    onProgress?: OnProgress,
  ): Promise<ProposeResponse> {
    const demand = readProposeRequest(request);
    const { log, payload, protocol, retry, place } = demand;
    const { intake, ownSessions } = this.#node;
    checkProposing(demand.header, this.#ports.expected, origin);
    audit(this.#ports, log, origin);
    const ask = (entries: Batch): Promise<Answer> =>
      intake.ask({ log, entries, protocol, decree: demand.decree, retry, timeoutMs, onProgress, origin });
    if (demand.decree) {
      // A decree has no session. The client id only shows whose value was chosen.
      const client = demand.client ?? this.#ports.newId();
      const entry = encodeEntry({ kind: 'decree', client, payload });
      const chosen = this.#chosen(await ask(Batch.of([entry])));
      const value = decreeIn(chosen.entry);
      if (chosen.entry === undefined || value === undefined) throw new RefusedError(noDecree(log, retry), undefined);
      const own = bytesEqual(chosen.entry, entry);
      return { ...this.#responseOf(demand, chosen, { client, session: 0, sequence: 0 }), payload: value, own };
    }
    if (place === undefined) {
      const way = protocol === 'fast' ? 'fast' : 'multi';
      const own = await ownSessions.propose(log, payload, timeoutMs, onProgress, way, origin, demand.tag);
      return this.#responseOf(demand, this.#chosen(own.answer), own);
    }
    return this.#responseOf(demand, this.#chosen(await ask(encodeCommands(place, [payload]))), place);
  }

  /**
   * Like `propose`, but streams progress reports until the answer. One proposal causes few reports, so they need no
   * flow control.
   */
  async proposeWithProgress(
    request: ProposeWithProgressRequest,
    stream: Stream<ProposeWithProgressResponse>,
  ): Promise<void> {
    const { acceptorAt, timeoutMs } = this.#ports;
    const ms = Number.isFinite(stream.timeoutMs) ? timeoutOf(stream) : timeoutMs;
    const answer = await this.propose(need(request.propose, 'propose'), stream, ms, (progress) => {
      stream.send({ progress: [writeProgress(progress, acceptorAt)], answer: undefined });
    });
    stream.send({ progress: [], answer });
    stream.end();
  }

  async openSession(request: OpenSessionRequest, call: Call): Promise<OpenSessionResponse> {
    const { header, log, client, protocol } = readOpenSessionRequest(request);
    checkProposing(header, this.#ports.expected, call);
    const session = await this.open(log, client, call, timeoutOf(call), protocol, request.ordered);
    return { client: request.client, session, window: LIMITS.sessionWindow };
  }

  /** Opens the session of a client, or finds the one that is open. Returns its number, and throws if it is refused. */
  async open(
    log: string,
    client: string,
    origin: Origin,
    timeoutMs: number,
    protocol: 'multi' | 'fast',
    isOrdered = false,
  ): Promise<number> {
    const entries = Batch.of([encodeEntry(sessionOpening(client, isOrdered))]);
    // Opening a session is idempotent, because a second attempt finds the first one's session. So it is never marked as
    // a retry.
    return this.#chosen(await this.#node.intake.ask({ log, entries, protocol, retry: false, timeoutMs, origin })).slot;
  }

  async moveLeader(request: MoveLeaderRequest, call: Call): Promise<MoveLeaderResponse> {
    const { expected, self, addressOf, clock } = this.#ports;
    checkClient(readClientHeader(request.header), expected, call);
    const log = readMovableLog(request.log);
    const from = this.#node.machine.leaderOf(log);
    const to = request.to === 0 ? this.#anyBut(from) : request.to;
    if (to !== self && addressOf(to) === undefined)
      throw new SynodError('NOT_FOUND', `there is no proposer ${to}; synodctl status lists the proposers`);
    if (from === undefined) await this.#requireLog(log, timeoutOf(call) / 2);
    const timeoutMs = timeoutOf(call);
    const answer = await new Promise<Answer>((resolve, reject) => {
      const cancel = clock.after(timeoutMs, () => {
        const message = `log "${log}" did not move within ${Math.round(timeoutMs)} ms; its leader may not reach a quorum`;
        reject(new SynodError('DEADLINE_EXCEEDED', message, 'unknown'));
      });
      void this.#node.intake.move(log, to).then(resolve).finally(cancel);
    });
    const { ballot } = this.#chosen(answer);
    return { from, leader: to, ballot: ballot === undefined ? undefined : writeBallot(ballot) };
  }

  /**
   * Throws unless the log exists. A move sends a Prepare, which would create a log with a mistyped name permanently.
   */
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

  /** Throws RefusedError if the proposal was refused. */
  #chosen(answer: Answer): Chosen {
    if (answer.kind === 'chosen') return answer;
    throw new RefusedError(answer, answer.leader === undefined ? undefined : this.#ports.addressOf(answer.leader));
  }

  #responseOf(
    { log, protocol }: ValidatedProposal,
    chosen: Chosen,
    { client, session, sequence }: Omit<OwnAnswer, 'answer'>,
  ): ProposeResponse {
    const { slot, ballot, leader } = chosen;
    return {
      log,
      slot,
      ballot: ballot === undefined ? undefined : this.#wireBallot(ballot),
      leader,
      payload: NOTHING,
      own: true,
      client: this.#wireClient(client),
      session,
      sequence,
      path: protocol === 'fast' ? PATHS[chosen.path ?? 'classic'] : Path.PATH_UNSPECIFIED,
      rounds: chosen.rounds ?? 0,
      leaderAddress: leaderElsewhere(leader, this.#ports),
    };
  }

  #anyBut(leader: number | undefined): number {
    const other = [...this.#node.livePeers(), this.#ports.self].find((proposer) => proposer !== leader);
    if (other === undefined)
      throw new SynodError('FAILED_PRECONDITION', 'no other proposer is alive that could lead the log');
    return other;
  }
}

/**
 * Returns the leader's host:port, to which the caller can redirect. Empty if this proposer leads or the leader is
 * unknown.
 */
export function leaderElsewhere(
  leader: number | undefined,
  { self, addressOf }: Pick<ProposePorts, 'self' | 'addressOf'>,
): string {
  return leader === undefined || leader === self ? '' : (addressOf(leader) ?? '');
}

/** Wraps `convert` with a cache of its last argument and result. */
function withLast<From, To>(convert: (from: From) => To): (from: From) => To {
  let last: { readonly from: From; readonly to: To } | undefined;
  return (from) => {
    if (last === undefined || last.from !== from) last = { from, to: convert(from) };
    return last.to;
  };
}

const PATHS = { fast: Path.PATH_FAST, recovered: Path.PATH_RECOVERED, classic: Path.PATH_CLASSIC } as const;
