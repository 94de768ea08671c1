/**
 * A fake acceptor for tests of learners. It runs the real acceptor state machine behind a real gRPC server, with an
 * in-memory journal and injectable faults.
 */
import { JournalSpace } from '../../services/acceptor/space.ts';
import { logsResponse } from '../../services/acceptor/grpc/status.ts';
import { Acceptor } from '#shared/paxos/acceptor/acceptor.ts';
import type { AcceptorEffect, AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { Batch } from '#shared/base/batch.ts';
import { RangeMap } from '#shared/base/range-map.ts';
import { SynodError } from '#shared/base/errors.ts';
import { CLASSIC } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { AcceptorRecord, Held } from '#shared/paxos/messages.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { serve } from '#shared/rpc/serve.ts';
import type { RunningServer } from '#shared/rpc/serve.ts';
import type { Disks } from '#shared/membership/introduction.ts';
import { applyChange, NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { decodeFollowRequest, encodeFollowWelcome, encodeToLearner } from '#shared/wire/codec/learner.ts';
import { encodePulse } from '#shared/wire/codec/pulse.ts';
import type { ToLearnerOrTip } from '#shared/wire/codec/learner.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { ForgetRequest, ForgetResponse } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { raw, served } from '#shared/wire/raw.ts';
import { silentLog } from './silent-log.ts';

const BOTH_WAYS = { requestStream: true, responseStream: true } as const;
const DEFINITION = {
  ...served(AcceptorServiceService),
  follow: { ...raw(AcceptorServiceService.follow), ...BOTH_WAYS },
} as const;

interface Follower {
  readonly write: (frame: Buffer) => void;
  readonly disk: string;
  values: boolean;
}

/** The ballot that tests vote at. */
export const BALLOT: Ballot = { round: 1, proposer: 1, incarnation: '00000000000000aa', kind: CLASSIC };

export class FakeAcceptor {
  readonly id: number;
  /** If true, new votes are not sent to learners, as if the network lost them. */
  losesVotes = false;
  /** If true, queries for the end of a log get no response. */
  losesQuestions = false;
  /** The `start` and `draw` fields to send in the next welcome message. */
  start = 1;
  draw = 1;
  /** How far each learner has reported storing each log, by the learner's disk id and then by log. */
  readonly held = new Map<string, Map<string, Held>>();
  /** The number of queries for the end of a log received. */
  questions = 0;
  /** The number of requests to fetch past votes received. */
  fetches = 0;
  /** The handler of the Forget method. */
  onForget: ((request: ForgetRequest) => ForgetResponse) | undefined;
  #members: ClusterMembers | undefined;
  readonly #machine: Acceptor;
  readonly #records: AcceptorRecord[] = [];
  readonly #followers = new Map<string, Follower>();
  readonly #floors = new Map<string, number>();
  #server: RunningServer | undefined;
  #names = 0;
  /**
   * The acceptors' disk ids, sent to learners in the welcome message. The fake does not check the roster that a learner
   * sends.
   */
  roster: Disks = new Map([[1, '1'.repeat(32)]]);

  constructor(id: number) {
    this.id = id;
    this.#machine = new Acceptor(0, { trimMs: 0 });
  }

  get address(): string {
    return this.#server?.address ?? '';
  }

  get followers(): number {
    return this.#followers.size;
  }

  /** The number of learners that receive new votes together with their values. */
  get valueFollowers(): number {
    return [...this.#followers.values()].filter((f) => f.values).length;
  }

  async listen(address = '127.0.0.1:0'): Promise<void> {
    this.#server = await serve({
      address,
      services: [this.#service()],
      facing: 'roles',
      log: silentLog,
    });
  }

  async close(): Promise<void> {
    await this.#server?.close(0);
    this.#followers.clear();
  }

  /** Votes for values at consecutive slots. */
  vote(log: string, first: number, entries: readonly Uint8Array[], watermark = 0, ballot = BALLOT): void {
    const message = { kind: 'accept', log, ballot, first, batch: Batch.of(entries), watermark } as const;
    const owner = { proposer: ballot.proposer, incarnation: ballot.incarnation };
    this.#step({ kind: 'proposer', from: 'test', owner, message });
  }

  /** Sends a heartbeat to all connected learners. The value 0 reports that their heartbeats are not arriving. */
  pulse(value: number): void {
    for (const to of this.#followers.values()) to.write(encodePulse(value));
  }

  /** Sends all connected learners a new member list that contains the learners `ids`, without addresses. */
  listLearners(ids: readonly number[]): void {
    const add = ids.map((id) => ({ role: 'learner', id, address: '', zone: '', isPinned: false }) as const);
    this.#members = { ...applyChange(NO_MEMBERS, { add }), number: (this.#members?.number ?? 0) + 1 };
    for (const to of this.#followers.values()) to.write(encodeFollowWelcome(undefined, this.#members));
  }

  /** Acts as if all votes below a slot were trimmed: learners receive this floor and cannot fetch anything below it. */
  floorFor(log: string, floor: number): void {
    this.#floors.set(log, floor);
  }

  #step(event: AcceptorEvent): void {
    for (const effect of this.#machine.step(event, { now: performance.now(), random: 0.5 })) this.#perform(effect);
  }

  #perform(effect: AcceptorEffect): void {
    switch (effect.kind) {
      case 'persist':
        this.#records.push(effect.record);
        return;
      case 'publish':
        if (!this.losesVotes) for (const to of this.#followers.values()) this.#send(to, effect.votes);
        return;
      case 'reply-learner':
      case 'reply-tip': {
        const to = this.#followers.get(effect.to);
        if (to !== undefined) this.#send(to, effect.message);
        return;
      }
      case 'load':
        this.#step({ kind: 'loaded', id: effect.id, votes: this.#load(effect.log, effect.from, effect.to) });
        return;
      default:
        return;
    }
  }

  #load(log: string, from: number, to: number): { first: number; ballot: Ballot; batch: Batch }[] {
    const votes = new RangeMap<{ ballot: Ballot; batch: Batch }>((v, a, b) => ({ ...v, batch: v.batch.slice(a, b) }));
    for (const record of this.#records)
      if (record.kind === 'vote' && record.log === log)
        votes.set(record.first, record.first + record.batch.count, { ballot: record.ballot, batch: record.batch });
    return votes.within(from, to).map((r) => ({ first: r.from, ...r.value }));
  }

  #send(to: Follower, message: ToLearnerOrTip): void {
    const floor = 'log' in message ? (this.#floors.get(message.log) ?? 0) : 0;
    if (message.kind === 'votes' && message.first < floor) return;
    if (message.kind === 'head' || message.kind === 'fetched') message = { ...message, floor };
    const sent = message.kind === 'votes' && !to.values && !this.#fetching ? { ...message, batch: undefined } : message;
    to.write(encodeToLearner([sent], this.#records.length - 1));
  }

  /** True while a fetch is being answered. Its votes include values if the fetch asked for them. */
  #fetching = false;

  #service(): ServedService {
    const refuse = (): never => {
      throw new SynodError('UNIMPLEMENTED', 'not in this test');
    };
    return service(DEFINITION, {
      prepare: refuse,
      accept: refuse,
      session: refuse,
      tip: refuse,
      initialise: refuse,
      introduce: refuse,
      status: refuse,
      logs: (request) =>
        logsResponse(
          { machine: this.#machine, space: new JournalSpace({ hasRoom: true, room: Infinity }) },
          request,
          [],
        ),
      excuse: refuse,
      forget: (request) => this.onForget?.(request) ?? refuse(),
      follow: (stream) => {
        const name = `learner-${++this.#names}`;
        let follower: Follower | undefined;
        const onMessage = (bytes: Buffer): void => {
          const { hello, messages } = decodeFollowRequest(bytes);
          if (hello !== undefined) {
            follower = { disk: hello.learnerDisk, values: hello.values, write: (frame) => stream.send(frame) };
            this.#followers.set(name, follower);
            const { id, start, draw, roster } = this;
            const position = this.#records.length - 1;
            stream.send(
              encodeFollowWelcome(
                { acceptor: id, disk: String(id).repeat(32), start, draw, position, roster },
                this.#members,
              ),
            );
            this.#step({ kind: 'learner-joined', from: name, disk: hello.learnerDisk, learner: hello.header.id });
          }
          if (follower === undefined) return;
          for (const message of messages) this.#heard(name, follower, message);
        };
        stream.onCancelled(() => this.#followers.delete(name));
        return { onMessage, onEnd: () => stream.end() };
      },
    });
  }

  #heard(from: string, follower: Follower, message: ReturnType<typeof decodeFollowRequest>['messages'][number]): void {
    if (message.kind === 'tip?') {
      this.questions++;
      if (!this.losesQuestions) this.#step({ kind: 'question', from, message });
      return;
    }
    if (message.kind === 'awaited') return;
    if (message.kind === 'wish') follower.values = message.values;
    if (message.kind === 'held') {
      const logs = this.held.get(follower.disk) ?? new Map<string, Held>();
      this.held.set(follower.disk, logs.set(message.log, message));
    }
    if (message.kind === 'fetch') this.fetches++;
    this.#fetching = message.kind === 'fetch' && message.values;
    this.#step({ kind: 'learner', from, disk: follower.disk, message });
    this.#fetching = false;
  }
}
