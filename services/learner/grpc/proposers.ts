/**
 * The connections to the proposers. They carry streams of commands, and requests to fill gaps (slots that have votes
 * but no quorum). They also detect when no proposer is reachable, or all refuse this learner.
 */
import { assert } from '#shared/base/assert.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { parseReason } from '#shared/base/reasons.ts';
import type { StatusSource } from '#shared/host/discovery/arrival.ts';
import type { ListedDirectory } from '#shared/host/discovery/listed-directory.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { Outcome } from '#shared/wire/gen/synod/v1/common.ts';
import type { Link } from '#shared/wire/gen/synod/v1/common.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { codeOf } from '#shared/wire/status.ts';
import type { ProposalStream, Proposers, StreamEvent, StreamHello } from '../replicated-log.ts';
import { PeerServiceService } from '#shared/wire/gen/synod/v1/peer_service.ts';

const TIMEOUT_MS = 1_000;
/** R14: maximum number of gap requests in flight. The Paxos learner repeats those that are dropped. */
const RUNNING_MAX = 64;
/**
 * The learner counts as partitioned after this many consecutive checks without a proposer. Counting checks instead of
 * seconds keeps a pause of this process from looking like a partition.
 */
const MISSES_MAX = 10;
/**
 * An open connection does not prove that a proposer is behind it. So every `ASK_EVERY` checks each proposer is asked
 * for its status, with `ANSWER_MS` for a busy one to respond.
 */
const ASK_EVERY = 10;
const ANSWER_MS = 10_000;
/**
 * Error codes that mean that a call reached no proposer. A refusal is not among them: commands are still sent, and fail
 * with its reason.
 */
const NOT_REACHED = new Set(['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'UNIMPLEMENTED']);
/** The error codes with which a proposer refuses a learner that has different settings or credentials. */
const REFUSED = new Set(['FAILED_PRECONDITION', 'PERMISSION_DENIED', 'UNAUTHENTICATED']);
/**
 * Consecutive refusals before a warning is logged. A single one may come from a proposer that has not learned of a new
 * configuration yet.
 */
const REFUSALS_MIN = 2;

export class ProposerLinks implements Proposers {
  readonly #directory: ListedDirectory;
  readonly #ports: MemberPorts;
  readonly #proposers: Member[];
  readonly #running = new Set<string>();
  /** The proposers that failed a status request. They count as disconnected until they respond again. */
  readonly #unreachable = new WeakSet<Member>();
  /** For each proposer that refused its last status requests: how many in a row, and the latest reason. */
  readonly #refusals = new WeakMap<Member, { readonly count: number; readonly why: string }>();
  #isRefused = false;
  #at = 0;
  #checks = 0;
  #misses = 0;

  constructor(directory: ListedDirectory, ports: MemberPorts) {
    this.#directory = directory;
    this.#ports = ports;
    this.#proposers = [...directory.members].map(([id, address]) => new Member('proposer', id, address, ports));
  }

  start(): void {
    this.#directory.watch({
      onMember: (id, address) => {
        this.#onMember(id, address);
      },
      // Report no proposer as needed at its current address, because any of them can serve this learner.
      answers: () => false,
    });
  }

  close(): void {
    this.#directory.stop();
    for (const proposer of this.#proposers) proposer.close();
  }

  /**
   * Returns the known proposers, for the check that they can reach this process. Undefined until DNS has been queried.
   */
  others(): StatusSource[] | undefined {
    return this.#directory.isAsked ? this.#proposers.map((proposer) => proposer.statusSource()) : undefined;
  }

  /** Returns the state of each connection, for `Status.proposers`. */
  links(): Link[] {
    const connected = this.#connected;
    return this.#proposers.map((proposer) => ({
      ...proposer.link(connected.includes(proposer)),
      heardMsAgo: undefined,
    }));
  }

  reachable(): number[] {
    const connected = this.#connected;
    return (connected.length > 0 ? connected : this.#proposers).map(({ id }) => id);
  }

  whyUnreachable(): string | undefined {
    return this.isPartitioned
      ? 'this learner can call no proposer: check that one runs, its --proposers, and firewalls'
      : undefined;
  }

  open(id: number, { log, key, session }: StreamHello, listener: (event: StreamEvent) => void): ProposalStream {
    const proposer = this.#proposers.find((each) => each.id === id);
    assert(proposer !== undefined, 'R12', () => `proposer ${id} is not known`);
    const stream = proposer.connection.bidi(ProposerServiceService.proposeStream, {
      onMessage: (message) => {
        for (const event of eventsOf(message)) listener(event);
      },
      onEnd: (error = new SynodError('UNAVAILABLE', `${proposer.address} ended the stream`, 'unknown')) => {
        if (error.code !== 'CANCELLED') proposer.reconnectAfterFailure(error);
        listener({ kind: 'broken', error });
      },
    });
    const header = writeHeader(this.#ports.header);
    stream.send({
      hello: { header, log, protocol: Protocol.PROTOCOL_MULTI, client: key, session },
      proposals: [],
    });
    return {
      send: (proposals) => stream.send({ hello: undefined, proposals: [{ ...proposals, progress: false }] }),
      close: stream.cancel,
    };
  }

  /**
   * True if no proposer is reachable, so that commands fail. The learner stays ready: it can still serve reads, and
   * proposers need learners in order to start.
   */
  get isPartitioned(): boolean {
    return this.#misses >= MISSES_MAX && !this.#isConnected;
  }

  /**
   * Maintains the connections to the proposers, and logs a warning if there is none, because etcd clients would see
   * only timeouts. Call this once a second.
   */
  maintain(): void {
    const { log } = this.#ports;
    const isDue = ++this.#checks % ASK_EVERY === 0;
    if (isDue || this.#misses > 0)
      for (const proposer of this.#proposers) if (proposer.connection.isUp) void this.#check(proposer);
    // Restart stuck connection attempts. One to a proposer's old address may hang for minutes, while the restarted
    // proposer waits for this learner.
    if (isDue) for (const { connection } of this.#proposers) connection.renewIfStuck();
    // Start connecting without waiting. The next call sees the result.
    for (const { connection } of this.#proposers) connection.connect();
    if (this.#isConnected) {
      if (this.#misses >= MISSES_MAX) log.info({}, 'a proposer can be reached again');
      this.#misses = 0;
      this.#logRefusals();
      return;
    }
    if (++this.#misses === MISSES_MAX)
      log.warn(
        { proposers: this.#proposers.map(({ address }) => address) },
        'no proposer can be reached from this learner, so writes to stores and state machines fail here. Check that a proposer runs, that --proposers is right, and that no firewall or network policy blocks calls from learners to proposers',
      );
  }

  get #isConnected(): boolean {
    return this.#connected.length > 0;
  }

  get #connected(): Member[] {
    return this.#proposers.filter((proposer) => proposer.connection.isUp && !this.#unreachable.has(proposer));
  }

  /**
   * Logs when all connected proposers start or stop refusing this learner. Commands are still sent, so that their
   * errors give the reason.
   */
  #logRefusals(): void {
    const { log } = this.#ports;
    const refusals = this.#connected.map((proposer) => ({
      address: proposer.address,
      ...this.#refusals.get(proposer),
    }));
    const isRefused = refusals.every(({ count = 0 }) => count >= (this.#isRefused ? 1 : REFUSALS_MIN));
    if (isRefused === this.#isRefused) return;
    this.#isRefused = isRefused;
    if (!isRefused) log.info({}, 'a proposer no longer refuses this learner');
    else
      log.warn(
        { proposers: refusals.map(({ address }) => address), error: refusals[0]?.why },
        'all proposers that answer refuse this learner, so writes to stores and state machines fail here. Check --proposers, and that both have the same cluster, acceptors, quorum and credentials',
      );
  }

  /** Asks a proposer for its status, and records whether it responded, refused or was unreachable. Never rejects. */
  async #check(proposer: Member): Promise<void> {
    const { clock } = this.#ports;
    const askedAt = clock.now();
    try {
      await proposer.statusSource().status(ANSWER_MS);
      this.#refusals.delete(proposer);
    } catch (error) {
      if (error instanceof SynodError && REFUSED.has(error.code))
        this.#refusals.set(proposer, { count: (this.#refusals.get(proposer)?.count ?? 0) + 1, why: error.message });
      if (error instanceof SynodError && NOT_REACHED.has(error.code)) {
        // Ignore this failure if the proposer has responded to a later request meanwhile.
        if ((proposer.heardMsAgo ?? Infinity) < clock.now() - askedAt) return;
        this.#unreachable.add(proposer);
        proposer.reconnectAfterFailure(error);
        return;
      }
    }
    proposer.recordMessage();
    this.#unreachable.delete(proposer);
  }

  #onMember(id: number, address: string | undefined): void {
    const at = this.#proposers.findIndex((proposer) => proposer.id === id);
    for (const gone of at < 0 ? [] : this.#proposers.splice(at, 1)) gone.close();
    if (address !== undefined) this.#proposers.push(new Member('proposer', id, address, this.#ports));
  }

  /**
   * Asks a proposer to get values chosen in the slots [from, to) of a log. At most one request per log is in flight.
   */
  fillGap(log: string, from: number, to: number): void {
    if (this.#running.has(log) || this.#running.size >= RUNNING_MAX) return;
    this.#running.add(log);
    // `#ask` never rejects.
    void this.#ask(log, from, to).finally(() => this.#running.delete(log));
  }

  async #ask(log: string, from: number, to: number): Promise<void> {
    const end = this.#at + this.#proposers.length;
    while (this.#at < end) {
      const proposer = this.#proposers[this.#at % this.#proposers.length];
      if (proposer === undefined) return;
      try {
        const request = { header: writeHeader(this.#ports.header), finish: { log, from, to } };
        await proposer.connection.unary(PeerServiceService.finish, request, { timeoutMs: TIMEOUT_MS });
        return;
      } catch (error) {
        this.#at++;
        proposer.reconnectAfterFailure(error);
        this.#ports.log.debug(
          { log, proposer: proposer.address, error: messageOf(error) },
          'a proposer did not accept a request to complete slots',
        );
      }
    }
  }
}

function* eventsOf({ welcome, chosen, refused }: ProposeStreamResponse): Iterable<StreamEvent> {
  if (welcome !== undefined) yield { kind: 'welcome', session: welcome.session, leader: welcome.leader };
  for (const { firstSequence, count, firstSlot, leader } of chosen)
    yield { kind: 'chosen', firstSequence, count, firstSlot, leader };
  for (const { firstSequence, count, code, message, outcome, reason } of refused) {
    const error = new SynodError(codeOf(code), message, outcome === Outcome.OUTCOME_NONE ? 'none' : 'unknown');
    yield { kind: 'refused', firstSequence, count, error: error.because(parseReason(reason)) };
  }
}
