/** The calls of clients that are no streams of proposals: one proposal, a session, a move of leadership. */
import { Batch, bytesEqual } from '../../shared/base/batch.ts';
import type { Clock } from '../../shared/base/clock.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { LIMITS } from '../../shared/base/limits.ts';
import type { Log } from '../../shared/base/log.ts';
import { encodeCommands, encodeEntry } from '../../shared/machine/entry.ts';
import { RETENTION_LOG, STORES_LOG, sessionOpening } from '../../shared/machine/machines.ts';
import type { Answer, Chosen, Refused } from '../../shared/paxos/peers.ts';
import type { Call, Stream } from '../../shared/wire/calls.ts';
import { readMovableLog, readOpenSessionRequest, readProposeRequest } from '../../shared/wire/codec/client.ts';
import type { ValidatedProposal } from '../../shared/wire/codec/client.ts';
import { bytesOf, ID_BYTES, need, NOTHING, writeBallot } from '../../shared/wire/codec/fields.ts';
import { checkHeader, readClientHeader } from '../../shared/wire/codec/header.ts';
import type { Expected, Header } from '../../shared/wire/codec/header.ts';
import { writeProgress } from '../../shared/wire/codec/progress.ts';
import { Path } from '../../shared/wire/gen/synod/v1/proposer.ts';
import type {
  MoveLeaderRequest,
  MoveLeaderResponse,
  OpenSessionRequest,
  OpenSessionResponse,
  ProposeRequest,
  ProposeResponse,
  ProposeWithProgressRequest,
  ProposeWithProgressResponse,
} from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import { decreeIn } from './admission.ts';
import { noDecree } from './explain.ts';
import type { OnProgress, Origin } from './intake.ts';
import type { ProposerNode } from './node.ts';
import type { OwnAnswer } from './own-sessions.ts';

/** What the calls and streams of clients need beside the node. */
export interface ProposePorts {
  readonly expected: Expected;
  /** This proposer's number. */
  readonly self: number;
  readonly log: Log;
  readonly clock: Clock;
  /** Generates a random client id: 32 hex digits. */
  readonly newId: () => string;
  /** host:port of a proposer. */
  readonly addressOf: (proposer: number) => string | undefined;
  /** The leader to which the client of a stream is sent. */
  readonly leaderOf: (log: string) => number | undefined;
  /** The number of the acceptor at a position of the configuration. */
  readonly acceptorAt: (position: number) => number;
  /** Whether a log exists; undefined if too few acceptors answer within so many milliseconds. */
  readonly knowsLog: (log: string, timeoutMs: number) => Promise<boolean | undefined>;
  /** Milliseconds for proposals on streams, whose callers give no deadline. */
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
 * A proposal is answered so long before the caller's deadline, because the proposer's own answer reports the outcome.
 * Milliseconds.
 */
const MARGIN_MS = 50;

/** How long a proposal may take: a little less than the caller waits. */
function timeoutOf({ timeoutMs }: Call): number {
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

/**
 * Learners propose these commands for operators. A proposer cannot tell whether an operator asked, so it records which
 * learner did.
 */
export function audit(ports: ProposePorts, log: string, call: Pick<Call, 'caller' | 'peer'>): void {
  if (log !== RETENTION_LOG && log !== STORES_LOG) return;
  const fields = { audit: true, log, by: call.caller?.name, peer: call.peer };
  ports.log.info(fields, 'a learner proposes a command of operators');
}

export class Propose {
  readonly #node: ProposerNode;
  readonly #ports: ProposePorts;
  /** Answers that leave together mostly have one ballot and one client. */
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

  /** The same, with progress until the answer. One proposal causes few progress messages, so they need no limit. */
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
    // A second attempt finds the session that the first one opened, so it need not be marked as a retry.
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
 * host:port of the leader, so that the caller can go there. Empty if this proposer leads, or if the leader is not
 * known.
 */
export function leaderElsewhere(
  leader: number | undefined,
  { self, addressOf }: Pick<ProposePorts, 'self' | 'addressOf'>,
): string {
  return leader === undefined || leader === self ? '' : (addressOf(leader) ?? '');
}

/** The same function, which keeps its last result. */
function withLast<From, To>(convert: (from: From) => To): (from: From) => To {
  let last: { readonly from: From; readonly to: To } | undefined;
  return (from) => {
    if (last === undefined || last.from !== from) last = { from, to: convert(from) };
    return last.to;
  };
}

const PATHS = { fast: Path.PATH_FAST, recovered: Path.PATH_RECOVERED, classic: Path.PATH_CLASSIC } as const;
