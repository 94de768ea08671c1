/**
 * Serves a stream of pipelined proposals, all of one session and many per message. The values of a message are proposed
 * together, and the answers of one turn are sent together as ranges. R14: a message holds its memory permit until all
 * its proposals are answered, and the stream is paused while the client does not read its answers.
 */
import { copyOf } from '#shared/base/bytes.ts';
import { SynodError, shortened } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { reasonToSend } from '#shared/base/reasons.ts';
import { CLIENT_KEY_BYTES, clientIdOf } from '#shared/machine/client-id.ts';
import { encodeCommands, encodeRequests } from '#shared/machine/entry.ts';
import { sameBallot } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { learnerBit } from '#shared/paxos/messages.ts';
import { eachRange } from '#shared/paxos/peers.ts';
import type { Answer, Progress, Refused } from '#shared/paxos/peers.ts';
import type { Listener, Stream } from '#shared/wire/calls.ts';
import { readProposals, readProposeStreamHello } from '#shared/wire/codec/client.ts';
import type { ValidatedProposals } from '#shared/wire/codec/client.ts';
import { bytesOf, writeBallot } from '#shared/wire/codec/fields.ts';
import { OUTCOMES } from '#shared/wire/codec/peers.ts';
import { writeProgress } from '#shared/wire/codec/progress.ts';
import type {
  Progress as WireProgress,
  Proposals,
  ProposalsChosen,
  ProposalsRefused,
} from '#shared/wire/gen/synod/v1/proposer.ts';
import type { ProposeStreamRequest, ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { codeNumber } from '#shared/wire/status.ts';
import type { ProposerNode } from './node.ts';
import { audit, checkProposing, leaderElsewhere, Propose } from './propose.ts';
import type { ProposePorts } from './propose.ts';

/** Maximum number of unanswered proposals on one stream. A correct client stays within the session window. */
const UNANSWERED_MAX = 4 * LIMITS.sessionWindow;
/**
 * Maximum number of proposal lists in one message. A message is handled without yielding, so thousands of lists would
 * delay a leader's heartbeats.
 */
const LISTS_MAX = 256;
/** While more than this many bytes are unsent to a client, it gets answers but no progress reports. */
const PROGRESS_BYTES_MAX = 1024 * 1024;

interface Answered {
  readonly sequence: number;
  readonly count: number;
  readonly answer: Answer;
}

interface Session {
  readonly log: string;
  readonly client: string;
  readonly session: number;
}

type State =
  | { readonly kind: 'new' }
  /**
   * Proposals that arrive while the session is being opened are deferred. Their callbacks get undefined if the stream
   * closes first.
   */
  | { readonly kind: 'opening'; readonly deferred: ((session: Session | undefined) => void)[] }
  | ({ readonly kind: 'open' } & Session)
  | { readonly kind: 'closed' };

export class ProposeStream implements Listener<ProposeStreamRequest> {
  readonly #node: ProposerNode;
  readonly #ports: ProposePorts;
  readonly #stream: Stream<ProposeStreamResponse>;
  #state: State = { kind: 'new' };
  /** The name of the log, from the stream's hello message. */
  #log = '';
  /**
   * The caller's `learnerBit` if it is a learner. A learner gets its results from the acceptors' votes, and needs this
   * stream's answers only if those are lost, so its answers are batched.
   */
  #awaitedBy: number | undefined;
  #isFlushDue = false;
  /** The answers and progress reports that have not been sent yet. */
  #answers: Answered[] = [];
  #progress: WireProgress[] = [];
  /** Whether the client has been notified that progress reports were dropped. */
  #hasReportedDrop = false;
  #unanswered = 0;
  #hasEnded = false;

  constructor(node: ProposerNode, ports: ProposePorts, stream: Stream<ProposeStreamResponse>) {
    this.#node = node;
    this.#ports = ports;
    this.#stream = stream;
    stream.onDrain = () => {
      stream.resume();
    };
    // Proposals in flight continue after a cancellation. This stream drops their answers, but the client can retry them
    // under the same ids.
    stream.onCancelled(() => {
      this.#enter({ kind: 'closed' });
    });
  }

  onMessage(message: ProposeStreamRequest): Promise<void> | undefined {
    if (this.#state.kind === 'closed') return undefined;
    if (message.proposals.length > LISTS_MAX)
      throw new SynodError(
        'INVALID_ARGUMENT',
        `a message has ${message.proposals.length} lists of proposals, and the limit is ${LISTS_MAX}; put consecutive values into one list, or send more messages`,
        'unknown',
      );
    if (this.#state.kind === 'new') this.#greet(message);
    else if (message.hello !== undefined)
      throw new SynodError('INVALID_ARGUMENT', 'a stream of proposals has one hello, in its first message', 'unknown');
    const demands = message.proposals.flatMap((proposals) => this.#take(proposals) ?? []);
    if (demands.length === 0) return undefined;
    return new Promise((resolve) => {
      const propose = (session: Session | undefined): void => {
        if (session === undefined) resolve();
        else this.#propose(session, demands, resolve);
      };
      if (this.#state.kind === 'opening') this.#state.deferred.push(propose);
      else propose(this.#state.kind === 'open' ? this.#state : undefined);
    });
  }

  onEnd(): void {
    this.#hasEnded = true;
    this.#endIfAnswered();
  }

  #greet(message: ProposeStreamRequest): void {
    if (message.hello === undefined)
      throw new SynodError('INVALID_ARGUMENT', 'the first message of a stream of proposals needs a hello');
    const { expected, newId, timeoutMs } = this.#ports;
    const hello = readProposeStreamHello(message.hello);
    checkProposing(hello.header, expected, this.#stream);
    // Copy the client's key, because a view would keep the whole message in memory.
    const key =
      hello.client === undefined
        ? bytesOf(newId() + newId(), CLIENT_KEY_BYTES, 'client')
        : copyOf(message.hello.client);
    const { log, client = clientIdOf(key), session } = hello;
    this.#log = log;
    if (hello.header.role === 'learner') this.#awaitedBy = learnerBit(hello.header.id);
    if (session !== undefined) return this.#welcome({ log, client, session }, key);
    this.#state = { kind: 'opening', deferred: [] };
    new Propose(this.#node, this.#ports)
      .open(log, client, this.#stream, timeoutMs, 'multi', message.hello.ordered)
      .then(
        (opened) => {
          if (this.#state.kind === 'opening') this.#welcome({ log, client, session: opened }, key);
        },
        (error: unknown) => {
          this.#stream.fail(error);
        },
      );
  }

  /**
   * Sends the welcome message and opens the stream. `key` is what the caller must send to resume this session on
   * another stream.
   */
  #welcome(open: Session, key: Uint8Array): void {
    const leader = this.#ports.leaderOf(open.log);
    const leaderAddress = leaderElsewhere(leader, this.#ports);
    this.#send({
      welcome: { client: key, session: open.session, window: LIMITS.sessionWindow, leader, leaderAddress },
    });
    this.#enter({ kind: 'open', ...open });
    this.#endIfAnswered();
  }

  #enter(state: State): void {
    const deferred = this.#state.kind === 'opening' ? this.#state.deferred : [];
    this.#state = state;
    for (const propose of deferred) propose(state.kind === 'open' ? state : undefined);
  }

  /**
   * Validates a list of proposals and counts it as unanswered. If it is refused, sends the refusal and returns
   * undefined.
   */
  #take(proposals: Proposals): ValidatedProposals | undefined {
    const { payloads, firstSequence, retry } = proposals;
    const count = payloads.length;
    if (count === 0) throw new SynodError('INVALID_ARGUMENT', 'a message of proposals has none', 'unknown');
    try {
      const demand = readProposals(proposals, this.#log);
      if (this.#unanswered + count > UNANSWERED_MAX)
        throw new SynodError(
          'RESOURCE_EXHAUSTED',
          `${this.#unanswered} proposals of this stream wait for their answers, and its limit is ${UNANSWERED_MAX}; wait for answers`,
        );
      this.#unanswered += count;
      return demand;
    } catch (error) {
      // A refusal identifies proposals by sequence number. If the number itself is invalid, fail the whole stream.
      if (!(error instanceof SynodError) || firstSequence < 1) throw error;
      // R15: an earlier attempt may have taken effect.
      const outcome = retry ? 'unknown' : error.outcome;
      const answer = {
        kind: 'refused',
        code: error.code,
        message: shortened(error.message),
        outcome,
        reason: error.reason,
        leader: undefined,
      } as const;
      this.#send({ refused: [refusedOf(firstSequence, count, answer, this.#ports.addressOf)] });
      return undefined;
    }
  }

  #propose({ log, client, session }: Session, demands: readonly ValidatedProposals[], onAnswered: () => void): void {
    const { timeoutMs } = this.#ports;
    const [origin, awaitedBy] = [this.#stream, this.#awaitedBy];
    const { intake, requestAges } = this.#node;
    let left = 0;
    for (const { payloads, firstSequence, acknowledged, retry, progress, tags } of demands)
      for (let from = 0; from < payloads.length;) {
        const sequence = firstSequence + from;
        const count = progress ? 1 : intake.countForProposal(log, payloads, from);
        const [place, part] = [{ client, session, sequence, acknowledged }, payloads.slice(from, from + count)];
        const entries =
          tags !== undefined
            ? encodeRequests(place, part, tags.slice(from, from + count), requestAges.expiredBelow(log))
            : encodeCommands(place, part);
        from += count;
        const onProgress = progress ? this.#onProgress.bind(this, sequence) : undefined;
        audit(this.#ports, log, origin);
        left++;
        intake.submit(
          { log, entries, protocol: 'multi', retry, timeoutMs, onProgress, awaitedBy, origin },
          (answer) => {
            if (tags !== undefined) requestAges.note(log, answer);
            this.#onAnswer(sequence, count, answer);
            if (--left === 0) onAnswered();
          },
        );
      }
  }

  #onAnswer(sequence: number, count: number, whole: Answer): void {
    if (this.#awaitedBy === undefined || whole.kind === 'refused' || whole.rest !== undefined) this.#flushAfterTurn();
    else if (this.#answers.length === 0) this.#node.later(this.#flush);
    this.#unanswered -= count;
    eachRange(whole, count, (answer, at, length) => {
      this.#answers.push({ sequence: sequence + at, count: length, answer });
    });
  }

  #onProgress(sequence: number, progress: Progress): void {
    const { acceptorAt } = this.#ports;
    const isBehind = this.#stream.unsentBytes > PROGRESS_BYTES_MAX;
    if (isBehind && this.#hasReportedDrop) return;
    this.#hasReportedDrop ||= isBehind;
    this.#flushAfterTurn();
    this.#progress.push(
      isBehind ? writeProgress({ kind: 'untold' }, acceptorAt) : writeProgress(progress, acceptorAt, sequence),
    );
  }

  #flushAfterTurn(): void {
    if (!this.#isFlushDue) this.#node.afterTurn(this.#flush);
    this.#isFlushDue = true;
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    if (this.#state.kind !== 'closed' && this.#answers.length + this.#progress.length > 0)
      this.#send({ ...rangesOf(this.#answers, this.#ports.addressOf), progress: this.#progress });
    this.#answers = [];
    this.#progress = [];
    this.#endIfAnswered();
  };

  #send(parts: Partial<ProposeStreamResponse>): void {
    if (!this.#stream.send({ welcome: undefined, chosen: [], refused: [], progress: [], ...parts }))
      this.#stream.pause();
  }

  #endIfAnswered(): void {
    const { kind } = this.#state;
    if (!this.#hasEnded || this.#unanswered > 0 || this.#answers.length > 0 || kind === 'opening' || kind === 'closed')
      return;
    this.#state = { kind: 'closed' };
    this.#stream.end();
  }
}

/** Merges consecutive answers with the same outcome into ranges. */
function rangesOf(
  answers: readonly Answered[],
  addressOf: (proposer: number) => string | undefined,
): { chosen: ProposalsChosen[]; refused: ProposalsRefused[] } {
  const chosen: ProposalsChosen[] = [];
  const refused: ProposalsRefused[] = [];
  let run: { ballot: Ballot | undefined; message: ProposalsChosen } | undefined;
  let refusal: { answer: Refused; message: ProposalsRefused } | undefined;
  for (const { sequence, count, answer } of answers) {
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
        message.count += count;
        continue;
      }
      const wire = ballot === undefined ? undefined : writeBallot(ballot);
      run = { ballot, message: { firstSequence: sequence, count, firstSlot: slot, ballot: wire, leader } };
      chosen.push(run.message);
    } else if (refusal !== undefined && continues(refusal, sequence, answer)) refusal.message.count += count;
    else {
      refusal = { answer, message: refusedOf(sequence, count, answer, addressOf) };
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
  count: number,
  answer: Refused,
  addressOf: (proposer: number) => string | undefined,
): ProposalsRefused {
  const { code, message, outcome, leader } = answer;
  return {
    firstSequence,
    count,
    code: codeNumber(code),
    message,
    outcome: OUTCOMES.indexOf(outcome) as ProposalsRefused['outcome'],
    leader: (leader === undefined ? undefined : addressOf(leader)) ?? '',
    reason: reasonToSend(answer),
  };
}
