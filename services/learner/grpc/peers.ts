/**
 * The streams between this learner and all others, in both directions. `services/learner/compare/comparison.ts` decides what they exchange.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Comparisons } from '../compare/comparison.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import type { LearnerNode } from '../node.ts';
import type { StatusSource } from '#shared/host/discovery/arrival.ts';
import type { ListedDirectory } from '#shared/host/discovery/listed-directory.ts';
import type { Channel } from '#shared/rpc/link/channel.ts';
import { FOR_VALUES } from '#shared/rpc/tuning.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts, MemberStream } from '#shared/host/member.ts';
import { bytesOf, hexOf, ID_BYTES, need, NOTHING } from '#shared/wire/codec/fields.ts';
import { checkHeader, readHeader, writeHeader } from '#shared/wire/codec/header.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { CompareRequest, CompareResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { Versions } from '../compare/versions.ts';
import type { SavedVersions } from './versions.ts';
import type { Call, Listener, Stream } from '#shared/wire/calls.ts';

export interface PeerLink {
  readonly id: number;
  readonly member: Member;
  readonly stream: MemberStream<Comparisons, CompareRequest, CompareResponse, CompareResponse>;
  disk: string | undefined;
  /**
   * The disk id that the learner sent on the streams that it opened to this one. `disk` is the one from its responses.
   */
  inboundDisk: string | undefined;
  /** The versions of the learner's state machines. Empty until it has connected. */
  machines: ReadonlyMap<string, number>;
  /** The number of streams that the learner has open to this one. */
  inbound: number;
}

const QUEUE_BYTES = 4 * 1024 * 1024;
/** A learner counts as running if its last message is at most this many milliseconds old. */
const ALIVE_MS = 2_000;

export class Peers {
  /** The other learners whose addresses are known. */
  readonly links: PeerLink[] = [];
  readonly versions: Versions;
  readonly #directory: ListedDirectory;
  readonly #host: MemberPorts;
  readonly #node: LearnerNode;
  readonly #machines: ReadonlyMap<string, Pick<StateMachine, 'version'>>;
  #isClosed = false;

  /** `directory` lists all learners, and may include this one. `machines` are this learner's state machines. */
  constructor(
    directory: ListedDirectory,
    host: MemberPorts,
    node: LearnerNode,
    machines: ReadonlyMap<string, Pick<StateMachine, 'version'>>,
    records: SavedVersions,
  ) {
    this.#directory = directory;
    this.#host = host;
    this.#node = node;
    this.#machines = machines;
    const others = (): Pick<PeerLink, 'id' | 'machines'>[] =>
      this.ids.map((id) => this.links.find((link) => link.id === id) ?? { id, machines: new Map() });
    this.versions = new Versions({ node, machines, records, directory, others });
    for (const [id, address] of directory.members) if (id !== host.header.id) this.links.push(this.#link(id, address));
    this.count();
  }

  #openStreams(): void {
    if (this.#isClosed) return;
    for (const { stream } of this.links) stream.start();
  }

  /** The address under which this learner is listed for the others. */
  get ownAddress(): string | undefined {
    return this.#directory.members.get(this.#host.header.id);
  }

  start(): void {
    this.#openStreams();
    this.#directory.watch({
      onMember: (id, address) => {
        this.#onMember(id, address);
      },
      answers: (id) => this.isUp(id),
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#directory.stop();
    for (const link of this.links) end(link);
  }

  /** Adds a learner, or moves it to another address. Without an address, the learner has left the list, or DNS no longer names it. */
  #onMember(id: number, address: string | undefined): void {
    const { comparison } = this.#node;
    if (id === this.#host.header.id) return;
    const at = this.links.findIndex((link) => link.id === id);
    const before = this.links[at];
    if (before !== undefined) {
      this.links.splice(at, 1);
      end(before);
    }
    if (address === undefined) {
      this.count();
      comparison.down(id);
      if (!this.#directory.ids.includes(id)) comparison.forget(id);
      return;
    }
    const link = this.#link(id, address);
    // Keep the known versions: the learner may not be running at its new address yet, and its software is no older than
    // before.
    link.machines = before?.machines ?? link.machines;
    // Keep the old disk id. A replaced learner often has a new address too, and only a changed disk id reveals the
    // replacement.
    link.disk = before?.disk;
    this.links.push(link);
    this.links.sort((a, b) => a.id - b.id);
    this.count();
    this.#openStreams();
  }

  /** Updates the number of learners. R11: a majority is counted over all listed learners, connected or not. */
  count(): void {
    this.#node.agreement.setLearners(this.ids.length + 1, this.#directory.isComplete);
  }

  /** All other learners, also those whose addresses are not known. */
  get ids(): number[] {
    return this.#directory.ids.filter((id) => id !== this.#host.header.id);
  }

  /**
   * Returns the other known learners, for the check that they can reach this process. Undefined until DNS has been
   * queried.
   */
  others(): StatusSource[] | undefined {
    return this.#directory.isAsked ? this.links.map(({ member }) => member.statusSource()) : undefined;
  }

  /** The learners from which logs can be copied: those that are connected, or all others if none is. */
  reachable(): readonly number[] {
    const up = this.links.filter(({ stream }) => stream.up);
    return (up.length > 0 ? up : this.links).map(({ id }) => id);
  }

  /** Throws UNAVAILABLE for a learner that is not known any more. */
  connectionTo(learner: number): Channel {
    const link = this.links.find(({ id }) => id === learner);
    if (link === undefined) throw new SynodError('UNAVAILABLE', `learner ${learner} is not known any more`);
    return link.member.connection;
  }

  connected(): number[] {
    return this.links.flatMap(({ id, stream }) => (stream.up ? [id] : []));
  }

  isUp(learner: number): boolean {
    return this.links.some((link) => link.id === learner && link.stream.up);
  }

  send(learner: number, comparisons: Comparisons): void {
    this.links.find(({ id }) => id === learner)?.stream.send(comparisons);
  }

  /** Serves a comparison stream that another learner has opened. */
  serve(stream: Stream<CompareResponse>): Listener<CompareRequest> {
    let from: PeerLink | undefined;
    return {
      onMessage: (request) => {
        if (from === undefined) {
          const link = (from = this.#introduced(request, stream));
          link.inbound++;
          stream.onCancelled(() => link.inbound--);
          stream.send({ welcome: writeHeader(this.#host.header), ...this.#introduction(), digests: [], learned: [] });
        }
        from.member.recordMessage();
        // Drop the request if too many responses are unsent. The other learner repeats what gets no response.
        if (stream.unsentBytes >= QUEUE_BYTES) return;
        const answer = this.#node.comparison.answer(request);
        stream.send({ welcome: undefined, disk: NOTHING, machines: [], ...join([answer]) });
      },
      onEnd: () => stream.end(),
    };
  }

  #introduced(request: CompareRequest, call: Call): PeerLink {
    const hello = checkHeader(readHeader(need(request.hello, 'hello')), this.#host.header, ['learner'], call);
    const link = this.links.find(({ id }) => id === hello.id);
    if (link === undefined)
      throw new SynodError(
        'UNAVAILABLE',
        hello.id === this.#host.header.id
          ? `learner ${hello.id} itself, or another one with its number, answers at this address: DNS may be late. If this lasts, check --id and --learners`
          : `learner ${hello.id} is not known here yet: it is not on the list of members, or DNS has not named it`,
      );
    const disk = hexOf(request.disk, ID_BYTES, 'disk');
    // R11: refuse a second process with the same id, because two learners would be counted as one. The first counts as
    // running only if it has sent a message recently.
    const isAlive = link.inbound > 0 && (link.member.heardMsAgo ?? Infinity) < ALIVE_MS;
    // If two are running, always accept the one at the listed address (`link.disk`), whichever connected first.
    if (isAlive && link.inboundDisk !== undefined && link.inboundDisk !== disk && link.disk !== disk)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `learner ${hello.id} runs already, with disk ${link.inboundDisk}, and this is disk ${disk}: two processes have the same --id`,
      );
    link.inboundDisk = disk;
    return link;
  }

  #introduction(): Pick<CompareRequest, 'disk' | 'machines'> {
    return {
      disk: bytesOf(this.#node.replica.identity.disk, ID_BYTES, 'disk'),
      machines: [...this.#machines].map(([name, { version = 1 }]) => ({ name, version })),
    };
  }

  #onIntroduction(link: PeerLink, message: Pick<CompareRequest, 'disk' | 'machines'>): void {
    const disk = hexOf(message.disk, ID_BYTES, 'disk');
    link.machines = new Map(message.machines.map(({ name, version }) => [name, version]));
    // R11: a new disk means a new state, so any digest mismatch with the learner's old state is over.
    const before = link.disk;
    link.disk = disk;
    if (before !== undefined && before !== disk) this.#node.comparison.forget(link.id);
  }

  #link(id: number, address: string): PeerLink {
    const { log } = this.#host;
    const { comparison } = this.#node;
    const member = new Member('learner', id, address, this.#host, FOR_VALUES);
    const stream: PeerLink['stream'] = member.stream({
      method: LearnerServiceService.compare,
      hello: () => ({
        hello: writeHeader(this.#host.header),
        ...this.#introduction(),
        digests: [],
        learned: [],
      }),
      frame: (messages) => ({ hello: undefined, disk: NOTHING, machines: [], ...join(messages) }),
      bytesOf: sizeOf,
      queueBytesMax: QUEUE_BYTES,
      read: (response) => response,
      welcome: ({ welcome }) => (welcome === undefined ? undefined : readHeader(welcome)),
      onUp: () => {
        this.#node.onLearnerUp(id);
      },
      onDown: () => {
        comparison.down(id);
      },
      onFrame: (response) => {
        try {
          if (response.welcome !== undefined) this.#onIntroduction(link, response);
          comparison.receive(id, response);
        } catch (error) {
          if (!(error instanceof SynodError) || error.code !== 'INVALID_ARGUMENT') throw error;
          log.error({ learner: id, error: error.message }, 'a message of another learner is invalid and is dropped');
        }
      },
    });
    const link: PeerLink = {
      id,
      member,
      stream,
      disk: undefined,
      inboundDisk: undefined,
      machines: new Map(),
      inbound: 0,
    };
    return link;
  }
}

function end({ member, stream }: PeerLink): void {
  stream.close();
  member.close();
}

function join(messages: readonly Comparisons[]): Pick<CompareRequest, 'digests' | 'learned'> {
  return { digests: messages.flatMap((s) => s.digests), learned: messages.flatMap((s) => s.learned) };
}

function sizeOf({ digests, learned }: Comparisons): number {
  let size = 16;
  for (const { log } of digests) size += log.length + 48;
  for (const { log } of learned) size += log.length + 24;
  return size;
}
