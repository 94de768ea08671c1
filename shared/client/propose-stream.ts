/**
 * Proposes many values to one log over a single stream. Values written together are sent as batches, and the number of
 * proposals in flight is limited. If the stream breaks, it is opened again at another proposer, and values without an
 * answer are sent again with their sequence numbers (R12). The session is ordered, so values take effect in the order
 * of writing. If the session expires, values that did not take effect in it are sent in a new one.
 */
import type { ClientDuplexStream } from '@grpc/grpc-js';
import { SESSION_OVER } from '#shared/base/errors.ts';
import type { Outcome } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { parseReason } from '#shared/base/reasons.ts';
import { isTransient } from '#shared/base/retry.ts';
import { clientIdOf } from '#shared/machine/client-id.ts';
import { realClock } from '#shared/process/clock.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { readBallot } from '#shared/wire/codec/fields.ts';
import { Outcome as WireOutcome } from '#shared/wire/gen/synod/v1/common.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import type {
  ProposalsChosen,
  ProposalsRefused,
  ProposeStreamHello,
  ProposeStreamWelcome,
} from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeStreamRequest, ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { codeOf } from '#shared/wire/status.ts';
import { encodePayload } from './arguments.ts';
import { readKnownProgress } from './entries.ts';
import { ClientError, asClientError, closedError, isForeign, isOtherCluster, onEnd } from './errors.ts';
import { Failures, doubled } from './failures.ts';
import { ASK_AFTER_MS, WATCH_MS } from './leader-search.ts';
import type { LeaderSearch } from './leader-search.ts';
import { callBackoff } from './retry.ts';
import { CONNECT_MS, notReached } from './routes.ts';
import type { Routes } from './routes.ts';
import { newClientKey, clampWindow } from './session.ts';
import type { ProposalId, Proposed, ProposeStreamOptions, StreamAnswer } from './types.ts';
import { Unanswered } from './unanswered.ts';
import { Waiters } from './waiting.ts';

type Wire = ClientDuplexStream<ProposeStreamRequest, ProposeStreamResponse>;

type State =
  | { readonly kind: 'waiting'; readonly cancel: () => void }
  | { readonly kind: 'opening' | 'up'; readonly connection: Connection; readonly stream: Wire }
  | { readonly kind: 'closed'; readonly error: ClientError };

/** The options of a stream, with what it shares with the client that creates it. */
export interface StreamSetup extends ProposeStreamOptions {
  readonly routes: Routes;
  readonly leaderSearch: LeaderSearch;
  readonly header: Header;
  readonly log: string;
  readonly attemptMs: number;
  /** The name of `timeoutMs` in errors. */
  readonly timeoutName: string;
  readonly failFast: boolean;
  readonly onClosed: () => void;
}

/**
 * A stream of many proposals to one log, made by `proposeStream`. Proposals are sent in batches, and continue at
 * another proposer if one fails. Each takes effect once, in the order of writing, even across a change of leader.
 */
export class ProposeStream {
  readonly #setup: StreamSetup;
  readonly #inFlightMax: number;
  readonly #backoff = callBackoff();
  /** The proposals that have no answer yet. */
  readonly #proposals = new Unanswered();
  /** The callers that wait for room in the window (`#writers`), and for all answers (`#idle`). */
  readonly #writers = new Waiters();
  readonly #idle = new Waiters();
  /**
   * Each session gets a new client id, because a leader that is behind may still know the expired session under the old
   * id.
   */
  #client = newClient();
  #session: number | undefined;
  /**
   * The proposals that were refused without effect because their session has expired. They are sent in a new session
   * once nothing else is in flight in the old one.
   */
  readonly #expired = new Set<number>();
  /**
   * True from the renewal of an expired session until something is chosen in the new one. A proposal refused for its
   * session during that time fails, because a third session would refuse it too.
   */
  #isRenewedSession = false;
  #window: number = LIMITS.sessionWindow;
  #flushing = false;
  #full = false;
  /**
   * During the backoff after a temporary refusal, the lowest refused sequence number. Nothing is sent meanwhile,
   * because in an ordered session later values cannot overtake it.
   */
  #resendFrom: number | undefined;
  readonly #failures: Failures;
  /** True if this stream was just reopened to reach the leader. It keeps the stream from moving twice in a row. */
  #hasMoved = false;
  /** The leader of the log when the last proposal of this stream was chosen. */
  #leader: number | undefined;
  #isLedElsewhere = false;
  /**
   * The message of the last failure, for timeout errors. It is cleared when the stream connects or a value is chosen.
   */
  #lastFailure = '';
  /** True once the stream has connected. The cluster then evidently exists, so `failFast` stops applying. */
  #wasUp = false;
  /**
   * The number of consecutive gRPC streams that were abandoned for silence. Each gets twice the time of the one before,
   * in case the cluster is only slow.
   */
  #silences = 0;
  #receivedAt = realClock.now();
  #progressAt = realClock.now();
  #state: State;
  readonly #watch: NodeJS.Timeout;

  /** @internal */
  constructor(setup: StreamSetup) {
    this.#setup = setup;
    this.#failures = new Failures(() => setup.routes.size);
    this.#inFlightMax = Math.max(1, Math.min(setup.inFlightMax ?? LIMITS.sessionWindow, LIMITS.sessionWindow));
    this.#state = this.#connect();
    this.#watch = setInterval(() => {
      this.#checkSilence();
    }, WATCH_MS);
  }

  /**
   * Returns the id of the proposal with this sequence number. Call it while that proposal is being answered, as in
   * `onAnswer`, because later proposals may belong to another session.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings', {
   *   onAnswer: (answer) => console.log(stream.idOf(answer.firstSequence)),
   * });
   * await stream.write(['17.5']);
   * await stream.finish();
   * ```
   */
  idOf(sequence: number): ProposalId {
    return { client: this.#client.id, session: this.#session ?? 0, sequence };
  }

  /** Whether the stream has ended and accepts no more values. */
  get isClosed(): boolean {
    return this.#state.kind === 'closed';
  }

  /** Number of proposals without an answer. */
  get unanswered(): number {
    return this.#proposals.length;
  }

  /**
   * Resolves when a proposer has accepted the stream and its session is open.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings');
   * await stream.opened();
   * stream.close();
   * ```
   */
  async opened(): Promise<void> {
    while (this.#session === undefined) {
      this.#isInWindow();
      await this.#writers.wait();
    }
  }

  /**
   * Writes values (strings as UTF-8) and resolves when the stream has taken all of them. Wait for it before writing
   * more (backpressure). The stream keeps up to `inFlightMax` values without an answer, whatever their size: lower that
   * for large values. Rejects with a ClientError if the stream has ended, or if a written value was refused; `onAnswer`
   * says which one. The outcome is unknown if some of these values were written by then.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings');
   * for (let hour = 0; hour < 24; hour++) await stream.write([`${hour}:00 dry`, `${hour}:30 dry`]);
   * await stream.finish();
   * ```
   */
  async write(values: readonly (string | Uint8Array)[]): Promise<void> {
    if (!Array.isArray(values)) throw new TypeError('write takes an array of values');
    let written = 0;
    try {
      for (const value of values.map(encodePayload)) {
        while (!this.#canAccept()) await this.#writers.wait();
        this.#enqueue(value);
        written++;
      }
    } catch (error) {
      if (written === 0 || !(error instanceof ClientError)) throw error;
      const message = `${error.message}; ${written} of the ${values.length} values were written before that, and may be chosen`;
      throw error.with({ message, outcome: 'unknown' });
    }
  }

  /**
   * Writes a value if there is room for it now. Throws under the same conditions as `write` rejects.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings');
   * if (!stream.tryWrite('17.5')) console.log('no room: this reading is left out');
   * await stream.finish();
   * ```
   */
  tryWrite(value: string | Uint8Array): boolean {
    const bytes = encodePayload(value);
    if (!this.#canAccept()) return false;
    this.#enqueue(bytes);
    return true;
  }

  /**
   * Writes one value and resolves when it is chosen. Also waits for room. Rejects after `timeoutMs`; the value may
   * still be chosen then, unless it was never sent, and the error says so.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings');
   * const { slot } = await stream.propose('17.5');
   * console.log('chosen for slot', slot);
   * await stream.finish();
   * ```
   */
  async propose(value: string | Uint8Array, timeoutMs = Infinity): Promise<Proposed> {
    const bytes = encodePayload(value);
    const end = realClock.now() + timeoutMs;
    while (!this.#isInWindow())
      await this.#writers.wait({
        timeout: { ms: end - realClock.now(), error: () => this.#timeoutError(timeoutMs, 'none') },
      });
    return new Promise((resolve, reject) => {
      const sequence = this.#enqueue(bytes);
      const giveUp = (): void => {
        this.#giveUp(sequence, timeoutMs);
      };
      const cancel = timeoutMs === Infinity ? undefined : realClock.after(Math.max(0, end - realClock.now()), giveUp);
      this.#proposals.wait(sequence, { resolve, reject, cancel });
    });
  }

  #timeoutError(timeoutMs: number, outcome: Outcome, what = 'not chosen'): ClientError {
    const last = this.#lastFailure === '' ? '' : `; last: ${this.#lastFailure}`;
    return new ClientError(
      'DEADLINE_EXCEEDED',
      `${what} within ${timeoutMs} ms (${this.#setup.timeoutName})${last}`,
      outcome,
    );
  }

  #giveUp(sequence: number, timeoutMs: number): void {
    if (sequence <= this.#proposals.sent) {
      this.#proposals.leave(sequence)?.reject(this.#timeoutError(timeoutMs, 'unknown'));
      return;
    }
    // The value was never sent, so withdraw it. Do not use `#settle`: this is no answer from a proposer, and must not
    // reset the stream's timeouts.
    const error = this.#timeoutError(timeoutMs, 'none');
    this.#proposals.remove(sequence)?.reject(error);
    this.#setup.onAnswer?.({ kind: 'refused', firstSequence: sequence, count: 1, error });
    this.#wake();
  }

  /**
   * Resolves when all written values are chosen, and ends the stream. Rejects if any were refused, with an outcome that
   * covers the refused values.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings');
   * await stream.write(['17.5', '17.9']);
   * await stream.finish();
   * console.log(stream.unanswered); // 0
   * ```
   */
  async finish(): Promise<void> {
    if (this.#proposals.length > 0) await this.#idle.wait();
    this.close();
    this.#proposals.throwIfRefused();
  }

  /**
   * Ends the stream now. Proposals without an answer are refused with CANCELLED; the outcome is unknown if they were
   * sent.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings');
   * stream.close();
   * console.log(stream.isClosed); // true
   * ```
   */
  close(): void {
    this.#end(new ClientError('CANCELLED', 'the stream was closed by its owner', 'none'));
  }

  /** Closes the stream at the end of an `await using`. Call `finish` before, to wait for the answers. */
  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  #isInWindow(): boolean {
    if (this.#state.kind === 'closed') throw this.#state.error;
    return this.#proposals.next - this.#proposals.floor <= Math.min(this.#window, this.#inFlightMax);
  }

  #canAccept(): boolean {
    this.#proposals.throwIfRefused();
    return this.#isInWindow();
  }

  #enqueue(value: Uint8Array): number {
    if (this.#proposals.length === 0) this.#receivedAt = this.#progressAt = realClock.now();
    const sequence = this.#proposals.add(value);
    this.#schedule();
    return sequence;
  }

  /** Values written in the same tick are sent together. */
  #schedule(): void {
    if (this.#flushing || this.#full || this.#state.kind !== 'up') return;
    this.#flushing = true;
    queueMicrotask(() => {
      this.#flushing = false;
      this.#flush();
    });
  }

  #flush(): void {
    const progress = this.#setup.onProgress !== undefined;
    while (this.#state.kind === 'up' && !this.#full && this.#resendFrom === undefined) {
      // An expired session accepts nothing new. Proposals that were sent earlier may still be answered there.
      const proposals = this.#proposals.take(this.#expired.size > 0 ? 0 : this.#proposals.floor + this.#window + 1);
      if (proposals === undefined) return;
      this.#full = !this.#state.stream.write({
        hello: undefined,
        proposals: [{ ...proposals, progress }],
      });
    }
  }

  /**
   * Opens a gRPC stream to the proposer that the routes pick. Throws a ClientError if there is none, or the client is
   * closed.
   */
  #connect(): State {
    const { routes, log } = this.#setup;
    if (routes.closed.aborted) throw closedError('none');
    const connection = routes.pick(log);
    const stream = connection.bidi(ProposerServiceService.proposeStream);
    const current = (): boolean =>
      (this.#state.kind === 'opening' || this.#state.kind === 'up') && this.#state.stream === stream;
    stream.on('data', (message: ProposeStreamResponse) => {
      if (!current()) return;
      try {
        this.#onMessage(connection, stream, message);
      } catch (error) {
        // Reconnecting is impossible if `setProposers` has emptied the list in the meantime.
        this.#end(asClientError(error, connection.address));
      }
    });
    stream.on('drain', () => {
      if (!current()) return;
      this.#full = false;
      this.#schedule();
    });
    onEnd(stream, connection, (error) => {
      if (current()) this.#onBroken(error);
    });
    this.#full = false;
    this.#receivedAt = realClock.now();
    stream.write({ hello: this.#hello(), proposals: [] });
    return { kind: 'opening', connection, stream };
  }

  #hello(): ProposeStreamHello {
    const { header, log } = this.#setup;
    const protocol = Protocol.PROTOCOL_MULTI;
    return { header, log, protocol, client: this.#client.key, session: this.#session, ordered: true };
  }

  #onMessage(connection: Connection, stream: Wire, message: ProposeStreamResponse): void {
    this.#receivedAt = realClock.now();
    if (message.welcome !== undefined) this.#onWelcome(connection, stream, message.welcome);
    for (const each of message.progress) {
      const known = readKnownProgress(each);
      if (known !== undefined) this.#setup.onProgress?.(each.sequence, known);
    }
    for (const chosen of message.chosen) this.#onChosen(chosen);
    for (const refused of message.refused) this.#onRefused(refused);
    if (this.#state.kind === 'closed') return;
    // The leader has changed, but stay here if all other proposers have failed recently, as is common after a failover.
    // A new stream would come back here, and only send everything again.
    this.#isLedElsewhere &&= !this.#setup.routes.isLastUsable(connection);
    if (this.#isLedElsewhere && this.#state.kind === 'up') this.#reopen(stream);
    this.#renewSession();
    this.#wake();
    this.#schedule();
  }

  #onWelcome(connection: Connection, stream: Wire, welcome: ProposeStreamWelcome): void {
    this.#session = welcome.session;
    this.#window = clampWindow(welcome);
    this.#backoff.reset();
    this.#failures.reset();
    this.#lastFailure = '';
    this.#wasUp = true;
    this.#setup.routes.answered(connection);
    this.#setup.routes.leads(this.#setup.log, connection, welcome);
    // A proposer that is not the leader must forward everything, so move to the leader. Move only once: if the leader
    // is elsewhere again, it has just changed or cannot be reached.
    const isMoving = !this.#hasMoved && this.#setup.routes.pick(this.#setup.log) !== connection;
    this.#hasMoved = isMoving;
    if (isMoving) return this.#reopen(stream);
    this.#state = { kind: 'up', connection, stream };
    // R12: resend every unanswered proposal that was sent on an earlier stream, marked as a retry.
    this.#resendFrom = undefined;
    this.#proposals.resendFrom(0, this.#expired);
  }

  /** Opens a new session once nothing is in flight in the expired one. The sequence numbers continue. */
  #renewSession(): void {
    if (this.#expired.size === 0 || this.#state.kind !== 'up' || this.#proposals.inFlight(this.#expired).length > 0)
      return;
    this.#expired.clear();
    this.#client = newClient();
    this.#session = undefined;
    this.#isRenewedSession = true;
    this.#proposals.unsend();
    this.#reopen(this.#state.stream);
  }

  /** Replaces the gRPC stream, and forgets the leader, which the next welcome message names again. */
  #reopen(stream: Wire): void {
    stream.cancel();
    this.#leader = undefined;
    this.#isLedElsewhere = false;
    this.#state = this.#connect();
  }

  #onChosen({ firstSequence, count, firstSlot, ballot: wire, leader }: ProposalsChosen): void {
    const ballot = wire === undefined ? undefined : readBallot(wire, 'ballot');
    this.#isRenewedSession = false;
    this.#backoff.reset();
    this.#lastFailure = '';
    this.#isLedElsewhere ||= this.#leader !== undefined && leader !== undefined && leader !== this.#leader;
    this.#leader = leader;
    this.#proposals.eachRun(firstSequence, count, (from, length) => {
      const slot = firstSlot + from - firstSequence;
      this.#settle({ kind: 'chosen', firstSequence: from, count: length, firstSlot: slot, ballot, leader });
    });
  }

  #onRefused(refused: ProposalsRefused): void {
    const { firstSequence, count, code, message, leader } = refused;
    const outcome = refused.outcome === WireOutcome.OUTCOME_UNKNOWN ? 'unknown' : 'none';
    const address = this.#state.kind === 'up' ? this.#state.connection.address : '';
    const error = new ClientError(codeOf(code), message, outcome, {
      address,
      leader: leader === '' ? undefined : leader,
    }).because(parseReason(refused.reason));
    // Only proposals that did not take effect in this session may be sent in another one.
    if (SESSION_OVER.has(error.code) && error.outcome === 'none' && !this.#isRenewedSession) {
      this.#proposals.eachRun(firstSequence, count, (from, length) => {
        for (let at = 0; at < length; at++) this.#expired.add(from + at);
      });
      return;
    }
    if (!isTransient(error)) {
      this.#proposals.eachRun(firstSequence, count, (from, length) => {
        this.#settle({ kind: 'refused', firstSequence: from, count: length, error });
      });
      return;
    }
    // The refusal is temporary. Resending with the same sequence numbers is safe whatever the outcome was. If the
    // refusal names the leader, reconnect there first.
    if (leader !== '') {
      this.#onBroken(error);
      return;
    }
    if (error.reason !== 'out-of-order' || this.#lastFailure === '') this.#lastFailure = message;
    this.#resendLater(firstSequence);
  }

  #resendLater(first: number): void {
    if (this.#resendFrom === undefined)
      realClock.after(this.#backoff.next(), () => {
        if (this.#resendFrom !== undefined) this.#proposals.resendFrom(this.#resendFrom, this.#expired);
        this.#resendFrom = undefined;
        this.#schedule();
      });
    this.#resendFrom = Math.min(first, this.#resendFrom ?? first);
  }

  /** Delivers an answer for proposals that were still unanswered. */
  #settle(answer: StreamAnswer): void {
    this.#progressAt = this.#receivedAt;
    this.#silences = 0;
    this.#proposals.settle(answer, this.#setup.log, (sequence) => this.idOf(sequence));
    this.#setup.onAnswer?.(answer);
  }

  #wake(): void {
    this.#writers.wakeAll();
    if (this.#proposals.length === 0) this.#idle.wakeAll();
  }

  #onBroken(error: ClientError): void {
    if (this.#state.kind !== 'opening' && this.#state.kind !== 'up') return;
    this.#state.stream.cancel();
    const { routes, log, failFast } = this.#setup;
    this.#failures.add(error, this.#state);
    if (isOtherCluster(error)) routes.metOtherCluster(this.#state.connection);
    this.#lastFailure = (this.#failures.reportedByAll(isForeign) ?? error).message;
    const isNobodyThere = failFast && !this.#wasUp && this.#failures.isNobodyThere;
    if (!this.#failures.isRetryable(error) || isNobodyThere) return this.#end(error);
    routes.failed(log, this.#state.connection, error);
    const cancel = realClock.after(error.leader === undefined ? this.#backoff.next() : 0, () => {
      // Reconnecting is impossible if `setProposers` has emptied the list in the meantime.
      if (routes.size === 0) this.#end(error);
      else this.#state = this.#connect();
    });
    this.#state = { kind: 'waiting', cancel };
  }

  /**
   * Runs periodically. It ends the stream after `timeoutMs` without progress, reconnects if the proposer has been
   * silent for a whole attempt, and after a shorter silence starts to search for a new leader.
   */
  #checkSilence(): void {
    if (this.#proposals.length === 0 && this.#session !== undefined) return;
    const now = realClock.now();
    const timeoutMs = this.#setup.timeoutMs ?? 30_000;
    if (now - this.#progressAt > timeoutMs)
      this.#end(this.#timeoutError(timeoutMs, 'none', 'no proposal was answered'));
    else if (this.#state.kind === 'up' || this.#state.kind === 'opening') {
      const { connection } = this.#state;
      const { address } = connection;
      const silentMs = now - this.#receivedAt;
      const attemptMs = doubled(this.#setup.attemptMs, this.#silences);
      if (silentMs > attemptMs) {
        this.#silences++;
        const text = `${address} answered nothing within ${attemptMs} ms`;
        this.#onBroken(new ClientError('DEADLINE_EXCEEDED', text, 'unknown', { address, silent: true }));
      } else if (this.#state.kind === 'opening' && silentMs > CONNECT_MS && !connection.isUp)
        this.#onBroken(notReached(connection, CONNECT_MS));
      else if (silentMs > ASK_AFTER_MS) this.#searchLeader(this.#state);
    }
  }

  /** Asks the other proposers for the leader, and moves the stream as soon as another one leads the log. */
  #searchLeader(state: State & { kind: 'opening' | 'up' }): void {
    const receivedAt = this.#receivedAt;
    void this.#setup.leaderSearch.watch(state, {
      connection: state.connection,
      log: this.#setup.log,
      client: this.#client.key,
      leader: this.#leader,
      isSilent: () => this.#state === state && this.#receivedAt === receivedAt,
      onMoved: () => {
        this.#reopen(state.stream);
      },
    });
  }

  /** Ends the stream permanently. Unanswered proposals are refused, with outcome none only if they were never sent. */
  #end(error: ClientError): void {
    if (this.#state.kind === 'closed') return;
    clearInterval(this.#watch);
    const state = this.#state;
    // Later calls get this error with outcome none, because their values are never sent.
    this.#state = { kind: 'closed', error: error.withOutcome('none') };
    if (state.kind === 'waiting') state.cancel();
    else if (this.#proposals.length === 0) state.stream.end();
    else state.stream.cancel();
    for (const [first, end, outcome] of [
      [this.#proposals.floor + 1, this.#proposals.sent + 1, 'unknown'],
      [this.#proposals.sent + 1, this.#proposals.next, 'none'],
    ] as const) {
      const refusal = error.withOutcome(outcome);
      this.#proposals.eachRun(first, end - first, (from, count) => {
        this.#settle({ kind: 'refused', firstSequence: from, count, error: refusal });
      });
    }
    this.#wake();
    this.#setup.onClosed();
  }
}

function newClient(): { readonly key: Buffer; readonly id: string } {
  const key = newClientKey();
  return { key, id: clientIdOf(key) };
}
