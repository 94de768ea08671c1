/**
 * An acceptor through all configurations of its cluster (R17), without sockets.
 *
 *   member of C ─ hears that D is chosen ─▶ closes C ─▶ stores D ─▶ hands over C's logs
 *   member of D ─ begins a journal for D ─▶ speaks ─▶ inherits log by log ─▶ complete ─▶ deletes C's journal
 *   spare       ─ an empty disk, or one that was removed: it follows the changes, and waits until a configuration names it
 */
import { SynodError } from '../../../shared/base/errors.ts';
import type { Ballot } from '../../../shared/paxos/ballot.ts';
import { firstConfiguration, idsOf, positionIn } from '../../../shared/membership/configuration.ts';
import type { Configuration } from '../../../shared/membership/configuration.ts';
import { changeText } from '../../../shared/membership/differences.ts';
import type { Disks, Introduction, IntroductionAnswer } from '../../../shared/membership/introduction.ts';
import { asStandby, explain, standbyRefusal } from '../../../shared/membership/refusals.ts';
import type { Refusal } from '../../../shared/membership/refusals.ts';
import { unavailable } from '../membership.ts';
import type { Finding } from '../../../shared/membership/roster.ts';
import { grant, withNewer } from '../../../shared/membership/successor.ts';
import type { Register } from '../../../shared/membership/successor.ts';
import { ACCEPTORS_MIN } from '../../../shared/paxos/quorum/quorum.ts';
import type { Header } from '../../../shared/wire/codec/header.ts';
import type {
  Exchange,
  Exchanged,
  HandedOver,
  Listed,
  Listing,
  Standing,
  Wanted,
} from '../../../shared/wire/codec/succession.ts';
import { Core } from '../core.ts';
import type { CoreOptions, CorePorts } from '../core.ts';
import { Changes } from './changes.ts';
import type { ChangesOptions, ReachPorts } from './changes.ts';
import { Contacts } from '../../../shared/reconfiguration/contacts.ts';
import type { Own, Place } from '../../../shared/reconfiguration/contacts.ts';
import { HandOver } from './hand-over.ts';
import { Heir } from './heir.ts';
import type { Initialised } from '../../../shared/reconfiguration/init.ts';
import { Journals } from './journals.ts';
import { Overtaken } from './overtaken.ts';
import { closePart, startPart, streamsWhile, withRoster } from './parts.ts';
import type { Folder, Opened, Part } from './parts.ts';
import { CALL_MS, pause } from '../../../shared/reconfiguration/peer.ts';
import type { Named, Peer } from '../../../shared/reconfiguration/peer.ts';
import { Sources } from './sources.ts';

export interface ConfigurationsOptions extends ChangesOptions, Pick<CoreOptions, 'id' | 'limits' | 'isListed'> {
  /** The first configuration as the settings give it: its id, its quorum system in canonical form, and the addresses by id. */
  readonly first: { readonly id: string; readonly quorum: string; readonly addresses: ReadonlyMap<number, string> };
}

export interface ConfigurationsPorts extends ReachPorts, Omit<CorePorts, 'ask' | 'saveRoster' | 'onRefused'> {
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
  /** Whether the disk is too full for a further journal. Default: it is not. */
  readonly lacksSpace?: () => boolean;
  /** The acceptor with this id at this address. */
  readonly peer: (acceptor: number, address: string) => Peer;
  /** All streams of proposers and learners are of a closed configuration now, and have all their answers. This is the newest one. */
  readonly onChanged: (newest: Configuration) => void;
  /** The process must end, and each new start would end in the same way. */
  readonly onRefused: (reason: string, finding?: Finding) => void;
}

/** How long the last votes of a configuration may take to reach proposers and learners. Milliseconds. */
const LAST_VOTES_MS = 100;
/** How often a caller that is ahead looks whether this acceptor has caught up. Milliseconds. */
const CATCH_UP_MS = 2;

export class Configurations implements Own, Peer {
  readonly acceptor: number;
  readonly disk: string;
  readonly listed: readonly Place[];
  readonly contacts: Contacts;
  readonly changes: Changes;
  readonly #options: ConfigurationsOptions;
  readonly #ports: ConfigurationsPorts;
  readonly #folder: Folder;
  readonly #journals: Journals;
  readonly #overtaken: Overtaken;
  readonly #parts = new Map<number, Part>();
  /** What is known to be chosen. The disk follows. */
  #history: readonly Configuration[];
  /** Why an empty disk was refused a place in the first configuration. */
  #refusal: Refusal | undefined;
  #life: 'opening' | 'running' | 'ending' = 'opening';

  constructor(folder: Folder, options: ConfigurationsOptions, ports: ConfigurationsPorts) {
    this.acceptor = options.id;
    this.disk = folder.disk;
    this.listed = [...options.first.addresses].map(([acceptor, address]) => ({ acceptor, address, isPinned: false }));
    this.#options = options;
    this.#ports = ports;
    this.#folder = folder;
    this.#journals = new Journals(folder, ports);
    this.#history = folder.state.history;
    this.contacts = new Contacts(this, ports.clock);
    this.#overtaken = new Overtaken(ports);
    this.changes = new Changes(this, this.contacts, options, ports);
  }

  /** Reads the journals. Rejects with what is wrong with them. Call `close` also then. */
  async open(): Promise<void> {
    const { state } = this.#journals;
    await this.#folder.sweep(state);
    const isFirst = state.history.length === 0 && this.#options.first.addresses.has(this.acceptor);
    for (const { number } of isFirst ? [{ number: 1 }] : state.journals)
      this.#addPart(number, await this.#folder.open(number, isFirst));
  }

  /** To be called once the server answers. */
  start(): void {
    this.#life = 'running';
    for (const part of this.#parts.values()) startPart(part);
    this.#follow();
  }

  /** Call it every `TICK_MS`. */
  tick(): void {
    for (const { core } of this.#parts.values()) core.tick();
    if (this.#life !== 'running') return;
    this.contacts.tick();
    if (this.#canVote && this.history.length > 0) this.changes.tick(this.proposed);
  }

  /** Accepts no more messages, and waits until those already received are answered, or the time is over. */
  async drain(ms: number): Promise<void> {
    this.#life = 'ending';
    for (const { heir } of this.#parts.values()) heir?.stop();
    await Promise.all([...this.#parts.values()].map(({ core }) => core.drain(ms)));
  }

  /** Stops all sending, also of messages whose records become durable later. */
  silenceForEver(): void {
    this.#life = 'ending';
    for (const { core, heir } of this.#parts.values()) {
      core.silenceForEver();
      heir?.stop();
    }
  }

  /** Writes what is queued and closes the journals. */
  async close(): Promise<void> {
    this.#life = 'ending';
    await this.#journals.close();
    await Promise.all([...this.#parts.values()].map(closePart));
  }

  // ── where it stands ──────────────────────────────────────────────────────────────────────────────────────────────────

  get history(): readonly Configuration[] {
    const roster = this.#history.length === 0 ? this.#firstRoster : undefined;
    const { id, quorum, addresses } = this.#options.first;
    if (roster?.kind === 'complete' && addresses.size >= ACCEPTORS_MIN)
      this.#history = [firstConfiguration(id, quorum, addresses, roster.disks)];
    return this.#history;
  }

  /** The newest configuration; undefined while that is the first. */
  get later(): Configuration | undefined {
    const newest = this.#history.at(-1);
    return newest?.number === 1 ? undefined : newest;
  }

  /** Its part in the newest configuration; undefined if it has none, or none yet. */
  get core(): Core | undefined {
    return this.#parts.get(this.#number)?.core;
  }

  /** A successor that has its vote. */
  get proposed(): Configuration | undefined {
    const successor = this.#journals.state.register.vote?.successor;
    return successor?.number === this.#number + 1 ? successor : undefined;
  }

  /** Why it neither promises nor votes; undefined if it does. */
  get refusal(): Refusal | undefined {
    if (this.core !== undefined) return this.core.membership.refusal ?? this.#overtaken.because(this.#number);
    if (this.history.length === 0 && this.#refusal !== undefined) return this.#refusal;
    if (!this.#isMember) return standbyRefusal(this, this.history);
    const step = this.#journals.trouble ?? `it is beginning its journal for configuration ${this.#number}`;
    return { kind: 'starting', step };
  }

  /** The same for an operator. */
  get silentBecause(): string | undefined {
    const { refusal } = this;
    if (refusal === undefined) return undefined;
    const why = this.core?.membership.silentBecause ?? explain(this, refusal);
    const gone = this.contacts.withoutQuorum;
    return gone === undefined ? why : `${gone} (This acceptor: ${why})`;
  }

  get standing(): Standing {
    const { copied = 0, logs = 0, trouble = '' } = this.#parts.get(this.#number)?.heir ?? {};
    const { silentBecause } = this;
    return {
      acceptor: this.acceptor,
      disk: this.disk,
      number: this.history.at(-1)?.number ?? 0,
      isMember: this.#isMember,
      speaks: silentBecause === undefined,
      isComplete: this.#isMember && this.#isComplete(this.#number),
      copied,
      logs,
      holdsPrevious: this.#parts.has(this.#number - 1),
      trouble: silentBecause ?? this.#journals.trouble ?? trouble,
      lacksSpace: this.#ports.lacksSpace?.() ?? false,
    };
  }

  get #number(): number {
    return this.#history.at(-1)?.number ?? 1;
  }

  get #isMember(): boolean {
    const newest = this.history.at(-1);
    return newest !== undefined && positionIn(newest, this) >= 0;
  }

  get #firstRoster(): Introduction['roster'] | undefined {
    return this.#life === 'opening' ? undefined : this.#parts.get(1)?.core.membership.present.roster;
  }

  #isComplete(number: number): boolean {
    return number === 1 || this.#journals.isComplete(number);
  }

  /** Only a complete member votes on a successor. So when one is chosen, nobody needs the configuration before this one any more. */
  get #canVote(): boolean {
    return this.refusal === undefined && this.#isComplete(this.#number);
  }

  addressOf({ acceptor, address, isPinned }: Place): string {
    return isPinned ? address : (this.#options.first.addresses.get(acceptor) ?? address);
  }

  peerOf(place: Place): Peer {
    const isOwn = place.acceptor === this.acceptor && place.disk === this.disk;
    return isOwn ? this : this.#ports.peer(place.acceptor, this.addressOf(place));
  }

  // ── from one configuration to the next ───────────────────────────────────────────────────────────────────────────────

  learn(told: readonly Configuration[]): void {
    const [known, newest] = [this.history.at(-1), told.at(-1)];
    if (this.#life !== 'running' || newest === undefined || newest.number <= (known?.number ?? 0)) return;
    const isBare = (this.#firstRoster?.kind ?? 'none') === 'none';
    // R5 decides on a disk that the first configuration names.
    if (newest.number === 1 && positionIn(newest, this) >= 0) return;
    const closed = this.core;
    closed?.post({ kind: 'close' });
    // What it knows stays as it is: each acceptor has the addresses of the first configuration from its own settings.
    const newer = told.filter(({ number }) => number > (known?.number ?? 0));
    this.#history = withNewer({ ...this.#journals.state, history: this.#history }, newer).history;
    if (isBare) this.#dropFirst();
    this.#say(newest);
    closed?.membership.onClosed();
    this.#follow();
  }

  /** A learner's hello. It names a later configuration without its members, so this acceptor can only pause. */
  heardLearner({ id, configurationNumber: number = 1 }: Header): void {
    if (number > this.#number && this.history.length > 0) this.#overtaken.byLearner(id, number, this.#number);
  }

  #say(newest: Configuration): void {
    // R5 has refused this disk, and the log has the reason.
    if (newest.number === 1 && this.#refusal !== undefined) return;
    this.#ports.log[this.#isMember ? 'info' : 'warn'](
      {
        number: newest.number,
        configuration: newest.id,
        change: changeText(this.history, newest),
        by: newest.by,
        acceptors: idsOf(newest),
      },
      this.#isMember ? 'a new configuration' : explain(this, standbyRefusal(this, this.history)),
    );
  }

  /** An empty disk has nothing to do with the first configuration. */
  #dropFirst(): void {
    const part = this.#parts.get(1);
    if (part === undefined) return;
    this.#parts.delete(1);
    // A core that R5 has refused counts as dead, and leaves its journal open.
    this.#inTurn(() => closePart(part).then(() => part.core.journal.close()));
  }

  /** Brings the disk and the parts in line with the newest configuration. */
  #follow(): void {
    this.#inTurn(async () => {
      const { later: newest, history } = this;
      if (newest === undefined) return;
      const journals = this.#journals;
      const { state } = journals;
      const isNew = newest.number > (state.history.at(-1)?.number ?? 0);
      const had = state.history.length === 0 && this.#parts.has(1) ? [{ number: 1, isComplete: true }] : state.journals;
      const next = withNewer({ ...state, journals: had }, history);
      const isMember = positionIn(newest, this) >= 0;
      await Promise.all([
        isNew && journals.save(isMember ? journals.withReserved(next, newest.number) : next),
        this.#endStreams(newest),
      ]);
      // The new journal may need the space of one that nobody needs any more.
      if ([...this.#parts.keys()].some((number) => number < newest.number - 1)) await this.#sweep();
      if (isMember && !this.#parts.has(newest.number) && !(await this.#begin(newest.number))) return;
      await this.#makeUp(newest, history.at(-2));
      await journals.release(newest.number);
      await this.#sweep();
    });
  }

  /**
   * An acceptor that was away through all of the configuration before has voted for nothing there, but it counts in its quorums. So it
   * inherits there now: if the disk of another member is lost, heirs find a quorum only with this one.
   */
  async #makeUp(newest: Configuration, previous: Configuration | undefined): Promise<void> {
    const number = newest.number - 1;
    if (previous?.number !== number || number === 1 || positionIn(previous, this) < 0) return;
    if (this.#parts.has(number) || this.#isComplete(newest.number)) return;
    await this.#begin(number);
  }

  /** Starts the part of a configuration. False if two later ones were chosen while its journal could not be made: that journal is obsolete then. */
  async #begin(number: number): Promise<boolean> {
    const opened = await this.#journals.begin(number, () => number < this.#number - 1);
    if (opened !== undefined) startPart(this.#addPart(number, opened));
    return opened !== undefined;
  }

  async #endStreams(newest: Configuration): Promise<void> {
    const closed = [...this.#parts.values()].filter(({ number }) => number < newest.number);
    for (const part of closed) {
      if (part.isHeard) await part.core.answered(LAST_VOTES_MS);
      part.isHeard = false;
    }
    if (!this.#parts.has(newest.number)) this.#ports.onChanged(newest);
  }

  /** From now on it can stand in for all that it has inherited from, so its own journal of the configuration before can go. */
  #onComplete(number: number): void {
    this.#inTurn(async () => {
      const { state } = this.#journals;
      const kept = state.journals.filter((journal) => journal.number >= number);
      await this.#journals.save({
        ...state,
        journals: kept.map((journal) => (journal.number === number ? { number, isComplete: true } : journal)),
      });
      this.#ports.log.info({ number }, 'this acceptor is complete: it has inherited all logs');
      await this.#sweep();
    });
  }

  async #sweep(): Promise<void> {
    const { state } = this.#journals;
    for (const [number, part] of this.#parts) {
      if (state.journals.some((journal) => journal.number === number)) continue;
      this.#parts.delete(number);
      await closePart(part);
    }
    await this.#journals.sweep();
  }

  #inTurn(work: () => Promise<void>): void {
    this.#journals.inTurn(work).catch((error: unknown) => {
      if (this.#life !== 'ending')
        this.#ports.onFatal('the acceptor could not follow a change of configuration', error);
    });
  }

  #addPart(number: number, opened: Opened): Part {
    const [previous, own] = [number - 1, number].map((n) => this.#history.find((each) => each.number === n));
    const named = { id: own?.id ?? this.#options.first.id, number };
    const places = own?.members ?? this.listed;
    const roster = own === undefined || number === 1 ? opened.roster : withRoster(opened.roster, own);
    const core: Core = new Core(
      { ...this.#options, ...opened, roster, disk: this.disk, acceptors: places.map(({ acceptor }) => acceptor) },
      {
        ...this.#ports,
        ...streamsWhile(() => part.isHeard, this.#ports),
        ask: (to, introduction) =>
          this.peerOf(places.find(({ acceptor }) => acceptor === to) as Place).introduce(named, introduction),
        isPaused: () => this.#overtaken.because(this.#number) !== undefined,
        saveRoster: (state) => this.#folder.saveRoster(number, state),
        onRefused: this.#onRefused.bind(this),
      },
    );
    const handOver = new HandOver(core, { disk: this.disk, configuration: named.id });
    const part: Part = { ...named, places, core, handOver, heir: undefined, isHeard: number === this.#number };
    if (!part.isHeard) core.post({ kind: 'close' });
    if (!this.#isComplete(number)) part.heir = this.#heirOf(core, previous, own as Configuration);
    this.#parts.set(number, part);
    return part;
  }

  #heirOf(core: Core, previous: Configuration | undefined, own: Configuration): Heir {
    return new Heir(core, new Sources(previous, own, (member) => this.peerOf(member)), {
      ...this.#ports,
      waitingBytesMax: this.#options.limits.queueBytes,
      onComplete: () => {
        this.#onComplete(own.number);
      },
    });
  }

  #onRefused(refusal: Refusal, finding?: Finding): void {
    if (finding !== 'empty') {
      this.silenceForEver();
      return this.#ports.onRefused(explain(this, refusal), finding);
    }
    this.#refusal = asStandby(this, refusal);
    this.#dropFirst();
    // Otherwise `learn` has said why.
    if (this.#history.length === 0) this.#ports.log.error({}, explain(this, this.#refusal));
  }

  /** Tells init where it stands. `roster`: the first disks, which an empty one among them takes (R5). */
  initialise(roster?: Disks): Initialised {
    if (this.#life !== 'running') throw new SynodError('UNAVAILABLE', `${this.#name} is starting or stopping`);
    const isFormed = this.history.length > 0;
    if (this.#refusal !== undefined && !isFormed)
      throw new SynodError('FAILED_PRECONDITION', explain(this, this.#refusal));
    if (roster !== undefined && !isFormed) this.core?.membership.initialise(roster);
    const hasRoster = (this.#firstRoster?.kind ?? 'none') !== 'none';
    const acceptors = this.listed.map(({ acceptor }) => acceptor);
    return { acceptor: this.acceptor, disk: this.disk, acceptors, hasRoster, isFormed };
  }

  // ── what other acceptors ask ─────────────────────────────────────────────────────────────────────────────────────────

  /** Its part in a configuration; undefined if it has none. */
  partIn({ id, number }: Named): Part | undefined {
    const part = this.#life === 'opening' ? undefined : this.#parts.get(number);
    return part?.id === id ? part : undefined;
  }

  /**
   * The same for a caller that may be ahead: it would try again only much later than this acceptor gets there. Rejects with NOT_FOUND
   * if there is none.
   */
  async awaitPart(named: Named): Promise<Part> {
    const { clock } = this.#ports;
    const { number } = named;
    const isAhead = (): boolean => number > 1 && number >= this.#number && !this.#parts.has(number);
    for (const end = clock.now() + CALL_MS.introduce / 2; isAhead() && clock.now() < end;)
      await pause(clock, CATCH_UP_MS);
    const part = this.partIn(named);
    if (part !== undefined) return part;
    const why = isAhead() && this.#journals.trouble !== undefined ? ` yet: ${this.#journals.trouble}` : '';
    throw new SynodError('NOT_FOUND', `${this.#name} has no part in configuration ${number} (${named.id})${why}`);
  }

  /** R5 holds in each configuration, also in a closed one. `isDoubted`: the caller may not be who it says, so nothing is taken from it. */
  async introduce(named: Named, introduction: Introduction, isDoubted = false): Promise<IntroductionAnswer> {
    const { core } = await this.awaitPart(named);
    return core.membership.introduce(introduction, isDoubted);
  }

  async exchange({ number, history, reserve }: Exchange): Promise<Exchanged> {
    if (this.#life !== 'running') throw new SynodError('UNAVAILABLE', `${this.#name} is starting or stopping`);
    this.learn(history);
    const newest = this.history.at(-1);
    if (reserve && newest?.id !== history.at(-1)?.id)
      throw new SynodError('FAILED_PRECONDITION', `${this.#name} knows another configuration than number ${number}`);
    // It could not inherit, and a configuration that is chosen cannot be taken back.
    if (reserve && newest !== undefined && !this.#isMember && !(await this.contacts.reachesQuorum(newest)))
      throw new SynodError(
        'FAILED_PRECONDITION',
        `${this.#name} cannot connect to a quorum of the present members: too many may be down or have lost their disks. If not, check their addresses, and the network between them`,
      );
    // The journal of the present configuration comes first.
    if (reserve)
      await this.#journals.inTime(CALL_MS.reserve, () => Promise.resolve()).then(() => this.#reserve(number));
    return { standing: this.standing, history: (newest?.number ?? 0) > number ? this.history : [] };
  }

  #reserve(after: number): Promise<void> | undefined {
    return after === this.#number ? this.#journals.reserve(after + 1) : undefined;
  }

  ballot(id: string, ballot: Ballot, successor?: Configuration): Promise<Register & { disk: string }> {
    return this.#journals.inTime(CALL_MS.ballot, async () => {
      const present = this.history.at(-1);
      const { state } = this.#journals;
      if (present?.id !== id || (successor?.previous ?? id) !== id)
        throw new SynodError('FAILED_PRECONDITION', `${this.#name} is not in configuration ${id}`);
      if ((successor?.number ?? present.number + 1) !== present.number + 1)
        throw new SynodError('INVALID_ARGUMENT', 'the number of the successor is not the next one');
      if (!this.#canVote)
        throw unavailable(this, this.refusal ?? { kind: 'starting', step: 'it is still copying the logs' });
      const register = grant(state.register, ballot, successor);
      if (register !== state.register) await this.#journals.save({ ...state, register });
      return { ...register, disk: this.disk };
    });
  }

  async list(request: Listing): Promise<Listed> {
    return this.#sourceFor(request.number).list(request);
  }

  async handOver(number: number, logs: readonly Wanted[]): Promise<HandedOver> {
    return this.#sourceFor(number).pages(logs);
  }

  /** A part that is complete, and that others have confirmed (R5): in the heir's configuration, or durably closed in the one before. */
  #sourceFor(number: number): HandOver {
    const stored = this.#journals.state.history.at(-1)?.number ?? 1;
    const part = [number, number - 1]
      .map((each) => (each <= stored && this.#isComplete(each) ? this.#parts.get(each) : undefined))
      .find((each) => each !== undefined && each.core.membership.refusal === undefined);
    if (part !== undefined && number > 1 && stored >= number) return part.handOver;
    throw new SynodError('UNAVAILABLE', `it has nothing to hand over for configuration ${number}`);
  }

  get #name(): string {
    return `acceptor ${this.acceptor}`;
  }
}
