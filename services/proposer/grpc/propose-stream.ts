/**
 * Streams of proposals: many in a message, pipelined, all of one session. The answers of a turn leave together, as ranges.
 * Reading goes on whatever becomes of the writing (R14): what does not fit is refused, and a reader who takes nothing is cut off.
 */
import { randomBytes } from 'node:crypto';
import { copyOf } from '../../../shared/base/bytes.ts';
import { SynodError, shortened } from '../../../shared/base/errors.ts';
import { LIMITS } from '../../../shared/base/limits.ts';
import { CLIENT_KEY_BYTES, clientIdOf } from '../../../shared/machine/client-id.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import { sameBallot } from '../../../shared/paxos/ballot.ts';
import type { Ballot } from '../../../shared/paxos/ballot.ts';
import type { Answer, Chosen, Refused } from '../../../shared/paxos/peers.ts';
import { StreamWriter } from '../../../shared/wire/stream-writer.ts';
import { readProposals, readProposeStreamHello } from '../../../shared/wire/codec/client.ts';
import type { ProposalsDemand, StreamHello } from '../../../shared/wire/codec/client.ts';
import { writeBallot } from '../../../shared/wire/codec/fields.ts';
import { OUTCOMES } from '../../../shared/wire/codec/peers.ts';
import { writeProgress } from '../../../shared/wire/codec/progress.ts';
import type {
  Progress as WireProgress,
  Proposals,
  ProposalsChosen,
  ProposalsRefused,
} from '../../../shared/wire/gen/synod/v1/proposer.ts';
import type {
  ProposeStreamRequest,
  ProposeStreamResponse,
} from '../../../shared/wire/gen/synod/v1/proposer_service.ts';
import { codeNumber } from '../../../shared/wire/status.ts';
import type { Caller } from '../intake.ts';
import { audit, checkProposing, leaderElsewhere } from './propose.ts';
import type { ClientPorts } from './propose.ts';
import type { Call, Listener, Stream } from '../../../shared/wire/calls.ts';

export interface StreamPorts extends ClientPorts {
  /** Opens a session, as the unary call does. */
  readonly open: (log: string, client: string, origin: Call, timeoutMs: number) => Promise<Chosen>;
  readonly queueBytesMax: number;
}

export type ProposeWire = Stream<ProposeStreamResponse>;

/** Limits on a stream's proposals that wait for an answer, and on their bytes (R14). A correct client stays within the session window. */
const UNANSWERED_MAX = 4 * LIMITS.sessionWindow;
const UNANSWERED_BYTES_MAX = 16 * 1024 * 1024;
/** Lists of proposals in one message, which is handled in one step. Thousands would keep a leader from its heartbeats. */
const LISTS_MAX = 256;
/** If more bytes wait for a client, it gets answers, but no progress (R14). */
const PROGRESS_BYTES_MAX = 1024 * 1024;
/** The same limit for the progress messages of one turn. */
const PROGRESS_MAX = 10_000;
const PROGRESS_BYTES = 64;

export class ProposeStreams {
  readonly #ports: StreamPorts;
  /** Streams with answers that are not written yet. */
  readonly #dirty = new Set<OpenStream>();

  constructor(ports: StreamPorts) {
    this.#ports = ports;
  }

  open(stream: ProposeWire): Listener<ProposeStreamRequest> {
    const open = new OpenStream(this.#ports, stream, () => {
      this.#dirty.add(open);
    });
    return open;
  }

  /** Writes the answers of this turn. */
  flush(): void {
    if (this.#dirty.size === 0) return;
    for (const stream of this.#dirty) stream.flush();
    this.#dirty.clear();
  }
}

interface Answered {
  readonly sequence: number;
  readonly answer: Answer;
}

type State =
  | { readonly kind: 'new' }
  /** Proposals that arrive before the session is open wait for it. */
  | { readonly kind: 'opening'; readonly hello: StreamHello; readonly held: ProposalsDemand[] }
  | { readonly kind: 'open'; readonly log: string; readonly client: string; readonly session: number }
  | { readonly kind: 'closed' };

class OpenStream {
  readonly #ports: StreamPorts;
  readonly #stream: ProposeWire;
  readonly #writer: StreamWriter<ProposeStreamResponse, ProposeStreamResponse>;
  readonly #onDirty: () => void;
  #state: State = { kind: 'new' };
  #answers: Answered[] = [];
  #progress: WireProgress[] = [];
  /** The client has been informed that some progress is missing. */
  #saysUntold = false;
  /** Proposals that were taken and have no answer yet, those included that wait for the session. */
  #unanswered = 0;
  #unansweredBytes = 0;
  /** From the hello on. Room is given back after the stream is closed, too. */
  #log = '';
  #ended = false;

  constructor(ports: StreamPorts, stream: ProposeWire, onDirty: () => void) {
    this.#ports = ports;
    this.#stream = stream;
    this.#onDirty = onDirty;
    this.#writer = new StreamWriter<ProposeStreamResponse, ProposeStreamResponse>(stream, {
      frame: joinResponses,
      bytesOf: responseBytes,
      queueBytesMax: ports.queueBytesMax,
      onOverflow: (queued) => {
        const message = `${queued} bytes of answers wait for this client and more do not fit (stream.queue.bytes); read faster`;
        this.#fail(new SynodError('RESOURCE_EXHAUSTED', message, 'unknown'));
      },
    });
    stream.onCancelled(() => {
      this.#close();
      this.#writer.close();
    });
  }

  onEnd(): void {
    this.#ended = true;
    this.#maybeEnd();
  }

  onMessage(message: ProposeStreamRequest): void {
    if (this.#state.kind === 'closed') return;
    if (message.proposals.length > LISTS_MAX)
      throw new SynodError(
        'INVALID_ARGUMENT',
        `a message has ${message.proposals.length} lists of proposals, and the limit is ${String(LISTS_MAX)}; put consecutive values into one list, or send more messages`,
        'unknown',
      );
    if (this.#state.kind === 'new') this.#greet(message);
    else if (message.hello !== undefined)
      throw new SynodError('INVALID_ARGUMENT', 'a stream of proposals has one hello, in its first message', 'unknown');
    for (const proposals of message.proposals) this.#take(proposals);
  }

  #greet(message: ProposeStreamRequest): void {
    if (message.hello === undefined)
      throw new SynodError('INVALID_ARGUMENT', 'the first message of a stream of proposals needs a hello');
    const hello = readProposeStreamHello(message.hello);
    checkProposing(hello.header, this.#ports.expected, this.#stream);
    this.#log = hello.log;
    // A copy, as of all that waits for the session: a view would keep its whole message, which no limit counts.
    const key = hello.client === undefined ? randomBytes(CLIENT_KEY_BYTES) : copyOf(message.hello.client);
    const client = hello.client ?? clientIdOf(key);
    const { log, session } = hello;
    const { newLogs, timeoutMs } = this.#ports;
    if (session !== undefined && newLogs?.isInDoubt(log) !== true) {
      this.#welcome(log, client, key, session);
      return;
    }
    this.#state = { kind: 'opening', hello, held: [] };
    const opening = async (): Promise<number> => {
      if (session === undefined) return (await this.#ports.open(log, client, this.#stream, timeoutMs)).slot;
      // Proposals in a session that was made up would make the log, too.
      await newLogs?.admit(log, this.#stream, timeoutMs, true);
      return session;
    };
    opening().then(
      (number) => {
        this.#onOpened(log, client, key, number);
      },
      (error: unknown) => {
        this.#fail(error);
      },
    );
  }

  #onOpened(log: string, client: string, key: Uint8Array, session: number): void {
    if (this.#state.kind !== 'opening') return;
    const { held } = this.#state;
    this.#welcome(log, client, key, session);
    for (const demand of held) this.#propose(demand);
    if (held.length >= LISTS_MAX) this.#stream.resume();
    this.#maybeEnd();
  }

  /** `key`: what the caller must send to continue the session. */
  #welcome(log: string, client: string, key: Uint8Array, session: number): void {
    this.#state = { kind: 'open', log, client, session };
    const leader = this.#ports.leaderOf(log);
    const welcome = {
      client: key,
      session,
      window: LIMITS.sessionWindow,
      leader,
      leaderAddress: leaderElsewhere(leader, this.#ports),
    };
    this.#writer.write({ welcome, chosen: [], refused: [], progress: [] });
  }

  #take(proposals: Proposals): void {
    const state = this.#state;
    if (state.kind === 'closed' || state.kind === 'new') return;
    const { payloads, firstSequence, retry } = proposals;
    if (payloads.length === 0) throw new SynodError('INVALID_ARGUMENT', 'a message of proposals has none', 'unknown');
    const count = payloads.length;
    const bytes = bytesIn(proposals);
    let demand: ProposalsDemand;
    try {
      // Before it is held: the refusals of all that waited for the session would be made in one step.
      demand = readProposals(proposals);
      this.#requireRoom(count, bytes, retry);
    } catch (error) {
      // None of these was proposed. A refusal needs sequence numbers; without them the stream ends.
      if (!(error instanceof SynodError) || firstSequence < 1) throw error;
      this.#refuse(firstSequence, count, error, retry);
      return;
    }
    this.#unanswered += count;
    this.#unansweredBytes += bytes;
    if (state.kind !== 'opening') return this.#propose(demand);
    // All that are held are proposed in one step, too.
    if (state.held.push({ ...demand, payloads: demand.payloads.map(copyOf) }) === LISTS_MAX) this.#stream.pause();
  }

  /** Takes room for so many proposals. Throws RESOURCE_EXHAUSTED if this stream or its caller has too many. */
  #requireRoom(count: number, bytes: number, retry: boolean): void {
    const isFull =
      this.#unanswered + count > UNANSWERED_MAX ||
      (this.#unanswered > 0 && this.#unansweredBytes + bytes > UNANSWERED_BYTES_MAX);
    if (isFull)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${this.#unanswered} proposals of this stream wait for their answers, and its limits are ${UNANSWERED_MAX} proposals and 16 MiB; wait for answers`,
      );
    this.#ports.roomFor(this.#log).take(this.#stream.source, count, bytes, retry);
  }

  #giveBack(count: number, bytes: number): void {
    this.#unanswered -= count;
    this.#unansweredBytes -= bytes;
    this.#ports.roomFor(this.#log).giveBack(this.#stream.source, count, bytes);
  }

  /** Proposes what was taken. */
  #propose(demand: ProposalsDemand): void {
    const state = this.#state;
    const bytes = bytesIn(demand);
    // An earlier message may have ended the stream.
    if (state.kind !== 'open') return this.#giveBack(demand.payloads.length, bytes);
    const { intake, timeoutMs } = this.#ports;
    const { log, client, session } = state;
    const { payloads, firstSequence, acknowledged, retry, progress } = demand;
    let left = payloads.length;
    let firstToken = 0;
    const origin = this.#stream;
    // One caller for the whole message, because tokens count up like sequence numbers.
    const caller: Caller = {
      onAnswer: (token, answer) => {
        this.#giveBack(1, --left === 0 ? bytes : 0);
        this.#onAnswer(firstSequence + token - firstToken, answer);
      },
      onProgress: (token, told) => {
        this.#onProgress(writeProgress(told, this.#ports.acceptorAt, firstSequence + token - firstToken));
      },
    };
    let sequence = firstSequence;
    for (const payload of payloads) {
      audit(this.#ports, log, origin);
      const entry = encodeEntry({ kind: 'command', client, session, sequence, acknowledged, payload });
      const token = intake.submit({ log, entry, protocol: 'multi', retry, timeoutMs, progress, origin }, caller);
      if (sequence === firstSequence) firstToken = token;
      sequence++;
    }
  }

  #onAnswer(sequence: number, answer: Answer): void {
    if (this.#state.kind === 'closed') return;
    this.#answers.push({ sequence, answer });
    this.#onDirty();
  }

  #onProgress(told: WireProgress): void {
    if (this.#state.kind === 'closed') return;
    if (this.#progress.length >= PROGRESS_MAX || this.#writer.queuedBytes > PROGRESS_BYTES_MAX) {
      if (this.#saysUntold) return;
      this.#saysUntold = true;
      told = writeProgress({ kind: 'untold' }, this.#ports.acceptorAt);
    }
    this.#progress.push(told);
    this.#onDirty();
  }

  #refuse(firstSequence: number, count: number, error: SynodError, retry: boolean): void {
    const refused: ProposalsRefused = {
      firstSequence,
      count,
      code: codeNumber(error.code),
      message: shortened(error.message),
      // R15: an earlier attempt may have taken effect.
      outcome: OUTCOMES.indexOf(retry ? 'unknown' : error.outcome) as ProposalsRefused['outcome'],
      leader: '',
    };
    this.#writer.write({ welcome: undefined, chosen: [], refused: [refused], progress: [] });
  }

  /** Writes the answers and the progress of this turn. */
  flush(): void {
    const answers = this.#answers;
    const progress = this.#progress;
    this.#answers = [];
    this.#progress = [];
    if (this.#state.kind === 'closed') return;
    this.#writer.write({ welcome: undefined, ...rangesOf(answers, this.#ports.addressOf), progress });
    this.#maybeEnd();
  }

  #maybeEnd(): void {
    if (!this.#ended || this.#unanswered > 0 || this.#answers.length > 0 || this.#state.kind === 'opening') return;
    this.#writer.end();
    this.#close();
  }

  #fail(error: unknown): void {
    if (this.#state.kind !== 'closed') this.#cutOff(error);
  }

  /** Also ends a stream that is closed, but whose last answers still wait. */
  #cutOff(error: unknown): void {
    this.#close();
    this.#writer.close();
    this.#stream.fail(error);
  }

  /** Proposals in flight continue, except those that still wait behind large values. This stream no longer reports them, but the client can retry them under the same ids. */
  #close(): void {
    const held = this.#state.kind === 'opening' ? this.#state.held : [];
    this.#state = { kind: 'closed' };
    for (const proposals of held) this.#giveBack(proposals.payloads.length, bytesIn(proposals));
    this.#answers = [];
    this.#progress = [];
  }
}

function bytesIn({ payloads }: Pick<ProposalsDemand, 'payloads'>): number {
  return payloads.reduce((sum, payload) => sum + payload.length, 0);
}

/** Joins neighbouring answers of the same kind to ranges. */
function rangesOf(
  answers: readonly Answered[],
  addressOf: (proposer: number) => string | undefined,
): { chosen: ProposalsChosen[]; refused: ProposalsRefused[] } {
  const chosen: ProposalsChosen[] = [];
  const refused: ProposalsRefused[] = [];
  let run: { ballot: Ballot | undefined; message: ProposalsChosen } | undefined;
  let refusal: { answer: Refused; message: ProposalsRefused } | undefined;
  for (const { sequence, answer } of answers) {
    if (answer.kind === 'chosen') {
      const { slot, ballot, leader } = answer;
      const message = run?.message;
      if (
        run !== undefined &&
        message !== undefined &&
        message.firstSequence + message.count === sequence &&
        message.firstSlot + message.count === slot &&
        message.leader === leader &&
        isSame(run.ballot, ballot)
      ) {
        message.count++;
        continue;
      }
      const wire = ballot === undefined ? undefined : writeBallot(ballot);
      run = { ballot, message: { firstSequence: sequence, count: 1, firstSlot: slot, ballot: wire, leader } };
      chosen.push(run.message);
    } else if (refusal !== undefined && continues(refusal, sequence, answer)) refusal.message.count++;
    else {
      refusal = { answer, message: refusedOf(sequence, answer, addressOf) };
      refused.push(refusal.message);
    }
  }
  return { chosen, refused };
}

function isSame(a: Ballot | undefined, b: Ballot | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return sameBallot(a, b);
}

function continues(last: { answer: Refused; message: ProposalsRefused }, sequence: number, answer: Refused): boolean {
  const { code, message, outcome, leader } = last.answer;
  return (
    last.message.firstSequence + last.message.count === sequence &&
    code === answer.code &&
    message === answer.message &&
    outcome === answer.outcome &&
    leader === answer.leader
  );
}

function refusedOf(
  firstSequence: number,
  answer: Refused,
  addressOf: (proposer: number) => string | undefined,
): ProposalsRefused {
  const { code, message, outcome, leader } = answer;
  return {
    firstSequence,
    count: 1,
    code: codeNumber(code),
    message,
    outcome: OUTCOMES.indexOf(outcome) as ProposalsRefused['outcome'],
    leader: (leader === undefined ? undefined : addressOf(leader)) ?? '',
  };
}

function joinResponses(messages: readonly ProposeStreamResponse[]): ProposeStreamResponse {
  const [first] = messages;
  if (first !== undefined && messages.length === 1) return first;
  return {
    welcome: first?.welcome,
    chosen: messages.flatMap((m) => m.chosen),
    refused: messages.flatMap((m) => m.refused),
    progress: messages.flatMap((m) => m.progress),
  };
}

function responseBytes({ chosen, refused, progress }: ProposeStreamResponse): number {
  return (
    64 +
    PROGRESS_BYTES * progress.length +
    48 * chosen.length +
    refused.reduce((sum, r) => sum + 48 + r.message.length, 0)
  );
}
