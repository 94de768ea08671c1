/**
 * The life of an acceptor across all configurations of its cluster (R17). C is a configuration, and D its successor.
 *
 *   member of C ─ learns that D is chosen ─▶ closes C ─▶ stores D ─▶ serves C's logs to D
 *   member of D ─ begins a journal for D ─▶ votes ─▶ copies log by log ─▶ complete ─▶ deletes C's journal
 *   standby     ─ an empty or removed disk: it tracks the changes, and waits until a configuration names it
 */
import { SynodError } from '#shared/base/errors.ts';
import { everyBeat } from '#shared/base/ticker.ts';
import { idsOf, positionIn } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { changeText } from '#shared/membership/differences.ts';
import type { Roster } from '#shared/membership/introduction.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { asStandby, explain, standbyRefusal } from '#shared/membership/refusals.ts';
import type { Refusal } from '#shared/membership/refusals.ts';
import type { Finding } from '#shared/membership/roster.ts';
import { isConfiguration, withMembers, withNewer } from '#shared/membership/successor.ts';
import type { Successor } from '#shared/membership/successor.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';
import { ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { Core, TICK_MS } from '../core.ts';
import type { CoreOptions, CorePorts } from '../core.ts';
import { ListedMembers } from '../members/listed.ts';
import type { MemberSettings } from '../members/listed.ts';
import { Reconciler } from '../members/reconciler.ts';
import type { ReconcilerPorts } from '../members/reconciler.ts';
import { Changes } from './changes.ts';
import type { ChangesOptions, ReachPorts } from './changes.ts';
import { Contacts } from '#shared/reconfiguration/contacts.ts';
import type { Own, Endpoint } from '#shared/reconfiguration/contacts.ts';
import { TransferSource } from './transfer-source.ts';
import { StateTransfer } from './state-transfer.ts';
import { foundedBy, type FirstSettings } from './founding.ts';
import { LocalPeer } from './local-peer.ts';
import { Journals } from './journals.ts';
import { Overtaken } from './overtaken.ts';
import { closeEpoch, startEpoch, streamsWhile, withRoster } from './epoch.ts';
import type { DataDirectory, Opened, Epoch } from './epoch.ts';
import type { Named, Peer } from '#shared/reconfiguration/peer.ts';
import { Sources } from './sources.ts';

export interface ConfigurationsOptions extends ChangesOptions, Pick<CoreOptions, 'id' | 'limits'> {
  readonly first: FirstSettings;
  readonly members: MemberSettings;
}

export interface ConfigurationsPorts
  extends ReachPorts, ReconcilerPorts, Omit<CorePorts, 'ask' | 'saveRoster' | 'onRefused'> {
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
  /** Whether the disk is too full for another journal. Assumed false if not provided. */
  readonly lacksSpace?: () => boolean;
  /** Returns a client for the acceptor with this id and address. */
  readonly peer: (acceptor: number, address: string) => Peer;
  /**
   * Called with the newest configuration once the previous one is closed and its last answers are sent. All open
   * streams of proposers and learners belong to the closed one.
   */
  readonly onChanged: (newest: Configuration) => void;
  /** Called when a newer list of members is chosen. */
  readonly onMembers?: () => void;
  /** Called when this disk must not vote. The process must end, and a restart would be refused in the same way. */
  readonly onRefused: (reason: string, finding?: Finding) => void;
}

/** How long a closed configuration may take to send its last votes before its streams are ended, in milliseconds. */
const LAST_VOTES_MS = 100;

export class Configurations implements Own {
  readonly acceptor: number;
  readonly disk: string;
  readonly listed: readonly Endpoint[];
  readonly contacts: Contacts;
  readonly changes: Changes;
  readonly members: ListedMembers;
  /** Answers the calls of other acceptors. */
  readonly peer: LocalPeer;
  readonly #options: ConfigurationsOptions;
  readonly #ports: ConfigurationsPorts;
  readonly #data: DataDirectory;
  readonly #journals: Journals;
  readonly #overtaken: Overtaken;
  readonly #reconciler: Reconciler;
  readonly #epochs = new Map<number, Epoch>();
  /** The configurations known to be chosen, oldest first. The copy on disk may lag behind. */
  #history: readonly Configuration[];
  /** Set if this disk is empty and was refused a place in the first configuration. */
  #refusal: Refusal | undefined;
  #life: 'opening' | 'running' | 'ending' = 'opening';
  #stopTicks = (): void => undefined;

  constructor(data: DataDirectory, options: ConfigurationsOptions, ports: ConfigurationsPorts) {
    this.acceptor = options.id;
    this.disk = data.disk;
    this.listed = [...options.first.addresses].map(([acceptor, address]) => ({ acceptor, address, isPinned: false }));
    this.#options = options;
    this.#ports = ports;
    this.#data = data;
    this.#journals = new Journals(data, ports);
    this.#history = data.state.history;
    this.contacts = new Contacts(this, ports.clock);
    this.peer = new LocalPeer(this, this.#journals, ports.clock);
    this.#overtaken = new Overtaken(ports);
    this.changes = new Changes(this, this.contacts, options, ports);
    const recorded = (): number[] =>
      [...this.#epochs.values()].flatMap(({ core }) => [...core.machine.state.learnerDisks.keys()]);
    this.members = new ListedMembers(data.state.members, options.members, recorded);
    this.#reconciler = new Reconciler(this, ports);
  }

  /** Opens and replays the journals, and rejects if one is unusable. Call `close` even after a rejection. */
  async open(): Promise<void> {
    const { state } = this.#journals;
    await this.#data.sweep(state);
    const isFirst = state.history.length === 0 && this.#options.first.addresses.has(this.acceptor);
    for (const { number } of isFirst ? [{ number: 1 }] : state.journals)
      this.#addEpoch(number, await this.#data.open(number, isFirst));
  }

  /** Starts all epochs and the timer. Call it once the server is listening. */
  start(): void {
    this.#life = 'running';
    for (const epoch of this.#epochs.values()) startEpoch(epoch);
    this.#follow();
    this.#stopTicks = everyBeat(this.#ports.clock, TICK_MS, () => this.#tick());
    this.#tick();
  }

  #tick(): void {
    if (this.#life !== 'running') return;
    this.contacts.tick();
    const present = this.history.at(-1);
    if (!this.canVote || present === undefined) return;
    this.changes.tick(this.#voted);
    this.#reconciler.tick(present, this.standings, positionIn(present, this));
  }

  /** Stops accepting messages, and waits up to `ms` for those already received to be answered. */
  async drain(ms: number): Promise<void> {
    this.#life = 'ending';
    for (const { transfer } of this.#epochs.values()) transfer?.stop();
    await Promise.all([...this.#epochs.values()].map(({ core }) => core.drain(ms)));
  }

  /** Stops all sending, also of messages whose records become durable later. */
  stopSending(): void {
    this.#life = 'ending';
    for (const { core, transfer } of this.#epochs.values()) {
      core.stopSending();
      transfer?.stop();
    }
  }

  /** Writes what is queued and closes the journals. */
  async close(): Promise<void> {
    this.#life = 'ending';
    this.#stopTicks();
    await this.#journals.close();
    await Promise.all([...this.#epochs.values()].map(closeEpoch));
  }

  // ── current state
  // ────────────────────────────────────────────────────────────────────────────────────────────────────

  get history(): readonly Configuration[] {
    if (this.#history.length === 0) this.#history = foundedBy(this.#options.first, this.firstRoster);
    return this.#history;
  }

  /** The open epochs, keyed by configuration number. */
  get epochs(): ReadonlyMap<number, Epoch> {
    return this.#epochs;
  }

  epochOf({ id, number }: Named): Epoch | undefined {
    const epoch = this.#life === 'opening' ? undefined : this.#epochs.get(number);
    return epoch?.id === id ? epoch : undefined;
  }

  requireRunning(): void {
    if (this.#life !== 'running')
      throw new SynodError('UNAVAILABLE', `acceptor ${this.acceptor} is starting or stopping`);
  }

  /** The newest configuration; undefined while the cluster is still in its first. */
  get later(): Configuration | undefined {
    const newest = this.#history.at(-1);
    return newest?.number === 1 ? undefined : newest;
  }

  /**
   * This acceptor's core in the newest configuration; undefined if it is not a member, or its journal is not open yet.
   */
  get core(): Core | undefined {
    return this.#epochs.get(this.number)?.core;
  }

  /** The next configuration, if this acceptor has voted for one that is not yet known to be chosen. */
  get proposed(): Configuration | undefined {
    const voted = this.#voted;
    return voted !== undefined && isConfiguration(voted) ? voted : undefined;
  }

  /**
   * This acceptor's vote in the current decree, if any. Just after a change, the stored register still belongs to the
   * previous decree, and is ignored.
   */
  get #voted(): Successor | undefined {
    const successor = withMembers(this.#journals.state, this.members.chosen).register.vote?.successor;
    if (successor === undefined) return undefined;
    const follows = isConfiguration(successor) ? successor.number - 1 : successor.configuration;
    return follows === this.number ? successor : undefined;
  }

  /** The state of this acceptor, and of the other members of the newest configuration that have answered recently. */
  get standings(): Standing[] {
    const others = this.history.at(-1)?.members.filter(({ disk }) => disk !== this.disk) ?? [];
    return [this.standing, ...this.contacts.standings(others)];
  }

  /** Why this acceptor neither promises nor votes; undefined if it does. */
  get refusal(): Refusal | undefined {
    if (this.core !== undefined) return this.core.membership.refusal ?? this.#overtaken.because(this.number);
    if (this.history.length === 0 && this.#refusal !== undefined) return this.#refusal;
    if (!this.isMember) return standbyRefusal(this, this.history);
    const step = this.#journals.trouble ?? `it is beginning its journal for configuration ${this.number}`;
    return { kind: 'starting', step };
  }

  /** `refusal` as text for an operator. */
  get silentBecause(): string | undefined {
    const { refusal } = this;
    if (refusal === undefined) return undefined;
    const why = this.core?.membership.silentBecause ?? explain(this, refusal);
    const gone = this.contacts.withoutQuorum;
    return gone === undefined ? why : `${gone} (This acceptor: ${why})`;
  }

  get standing(): Standing {
    const { copied = 0, logs = 0, trouble = '' } = this.#epochs.get(this.number)?.transfer ?? {};
    const { silentBecause } = this;
    return {
      acceptor: this.acceptor,
      disk: this.disk,
      number: this.history.at(-1)?.number ?? 0,
      isMember: this.isMember,
      speaks: silentBecause === undefined,
      isComplete: this.isMember && this.#journals.isComplete(this.number),
      copied,
      logs,
      holdsPrevious: this.#epochs.has(this.number - 1),
      trouble: silentBecause ?? this.#journals.trouble ?? trouble,
      lacksSpace: this.#ports.lacksSpace?.() ?? false,
      memberList: this.members.chosen.number,
      zone: this.#options.members.zone ?? '',
      unwanted: this.#reconciler.unwanted,
    };
  }

  get number(): number {
    return this.#history.at(-1)?.number ?? 1;
  }

  get isMember(): boolean {
    const newest = this.history.at(-1);
    return newest !== undefined && positionIn(newest, this) >= 0;
  }

  get firstRoster(): Roster {
    return (
      (this.#life === 'opening' ? undefined : this.#epochs.get(1)?.core.membership.present.roster) ?? { kind: 'none' }
    );
  }

  /**
   * Whether this acceptor may vote on a successor, which requires that it has copied all logs. So once a successor is
   * chosen, the journals of the previous configuration are no longer needed.
   */
  get canVote(): boolean {
    return this.refusal === undefined && this.#journals.isComplete(this.number);
  }

  addressOf({ acceptor, address, isPinned }: Endpoint): string {
    return isPinned ? address : (this.#options.first.addresses.get(acceptor) ?? address);
  }

  peerOf(endpoint: Endpoint): Peer {
    const isOwn = endpoint.acceptor === this.acceptor && endpoint.disk === this.disk;
    return isOwn ? this.peer : this.#ports.peer(endpoint.acceptor, this.addressOf(endpoint));
  }

  // ── from one configuration to the next ───────────────────────────────────────────────────────────────────────────────

  learn(received: readonly Configuration[]): void {
    const [known, newest] = [this.history.at(-1), received.at(-1)];
    if (this.#life !== 'running' || newest === undefined || newest.number <= (known?.number ?? 0)) return;
    const isBare = this.firstRoster.kind === 'none';
    // If the first configuration names this disk, the roster protocol (R5) decides whether it may vote, so do not adopt
    // it from a peer.
    if (newest.number === 1 && positionIn(newest, this) >= 0) return;
    const closed = this.core;
    closed?.post({ kind: 'close' });
    // Keep the entries already known, because each acceptor takes the addresses of the first configuration from its own
    // settings.
    const newer = received.filter(({ number }) => number > (known?.number ?? 0));
    this.#history = withNewer({ ...this.#journals.state, history: this.#history }, newer).history;
    if (isBare) this.#dropFirst();
    this.#logChange(newest);
    closed?.membership.onClosed();
    this.#follow();
  }

  /**
   * Adopts a newer chosen list of members. It takes effect before it is stored, because on a full disk the new list may
   * be what allows the journal to be trimmed.
   */
  learnMembers(members: ClusterMembers): void {
    const isNewer = members.number > this.members.chosen.number;
    // R18: ignore a list from a configuration that this acceptor does not know yet. Pairing it with the older
    // configuration would let the acceptor vote in a decree that must not exist.
    if (this.#life !== 'running' || !isNewer || members.configuration > (this.history.at(-1)?.number ?? 0)) return;
    this.members.chosen = members;
    const names = members.members.map(({ role, id, zone }) => `${role} ${id}${zone === '' ? '' : ` in ${zone}`}`);
    this.#ports.log.info({ number: members.number, members: names }, 'a new list of members');
    this.core?.membership.excuse((learner) => !this.members.isAwaited(learner));
    this.#ports.onMembers?.();
    if (this.isMember) this.#enqueue(() => this.#storeMembers(members));
  }

  async #storeMembers(members: ClusterMembers): Promise<void> {
    const next = withMembers(this.#journals.state, members);
    if (next !== this.#journals.state) await this.#journals.save(next);
  }

  /**
   * Handles the hello of a learner that is in a newer configuration. The acceptor that informed the learner may be
   * lost, and no other may know of the change. The hello has only the configuration's id, so this acceptor can adopt it
   * only if it has voted for it. Otherwise it pauses.
   */
  onLearnerAhead({ id, configuration, configurationNumber: number = 1 }: Header): void {
    const { proposed } = this;
    if (proposed?.id === configuration) this.learn([...this.history, proposed]);
    else if (number > this.number && this.history.length > 0)
      this.#overtaken.byLearner(id, { id: configuration, number }, this.number);
  }

  /**
   * Handles another acceptor's report that it has voted for `successor`. If a learner's hello has shown that id to be
   * chosen, adopts it. This is needed because a learner connects only to the new members, which may not have voted
   * themselves.
   */
  learnVote(successor: Configuration): void {
    if (successor.previous === this.history.at(-1)?.id && this.#overtaken.isBy(successor))
      this.learn([...this.history, successor]);
  }

  #logChange(newest: Configuration): void {
    // The roster check (R5) has refused this empty disk, and has already logged why.
    if (newest.number === 1 && this.#refusal !== undefined) return;
    this.#ports.log[this.isMember ? 'info' : 'warn'](
      {
        number: newest.number,
        configuration: newest.id,
        change: changeText(this.history, newest),
        by: newest.by,
        acceptors: idsOf(newest),
      },
      this.isMember ? 'a new configuration' : explain(this, standbyRefusal(this, this.history)),
    );
  }

  /** Closes the epoch of the first configuration, once it is clear that this empty disk is not one of its members. */
  #dropFirst(): void {
    const epoch = this.#epochs.get(1);
    if (epoch === undefined) return;
    this.#epochs.delete(1);
    // Close the journal explicitly: a core that the roster check (R5) has refused is dead, and its `close` skips the
    // journal.
    this.#enqueue(() => closeEpoch(epoch).then(() => epoch.core.journal.close()));
  }

  /**
   * Brings the disk and the epochs up to the newest configuration: stores it, ends the old streams, opens its journal,
   * and deletes obsolete ones.
   */
  #follow(): void {
    this.#enqueue(async () => {
      const { later: newest, history } = this;
      if (newest === undefined) return;
      const journals = this.#journals;
      const { state } = journals;
      const isNew = newest.number > (state.history.at(-1)?.number ?? 0);
      const had =
        state.history.length === 0 && this.#epochs.has(1) ? [{ number: 1, isComplete: true }] : state.journals;
      const next = withNewer({ ...state, journals: had, members: this.members.chosen }, history);
      const isMember = positionIn(newest, this) >= 0;
      await Promise.all([
        isNew && journals.save(isMember ? journals.withReserved(next, newest.number) : next),
        this.#endStreams(newest),
      ]);
      // Delete obsolete journals first, because the new journal may need their space.
      if ([...this.#epochs.keys()].some((number) => number < newest.number - 1)) await this.#sweep();
      if (isMember && !this.#epochs.has(newest.number) && !(await this.#begin(newest.number))) return;
      await this.#joinMissed(newest, history.at(-2));
      await journals.release(newest.number);
      await this.#sweep();
    });
  }

  /**
   * Opens an epoch for the previous configuration if this acceptor was a member but was down for all of it. It has no
   * votes there, yet counts in its quorums, so it copies that configuration's logs now. If another member's disk is
   * lost, the new members cannot reach a quorum without this one.
   */
  async #joinMissed(newest: Configuration, previous: Configuration | undefined): Promise<void> {
    const number = newest.number - 1;
    if (previous?.number !== number || number === 1 || positionIn(previous, this) < 0) return;
    if (this.#epochs.has(number) || this.#journals.isComplete(newest.number)) return;
    await this.#begin(number);
  }

  /**
   * Creates the journal of a configuration and starts its epoch. Returns false if two newer configurations were chosen
   * while it waited for disk space, which makes that journal obsolete.
   */
  async #begin(number: number): Promise<boolean> {
    const opened = await this.#journals.begin(number, () => number < this.number - 1);
    if (opened !== undefined) startEpoch(this.#addEpoch(number, opened));
    return opened !== undefined;
  }

  async #endStreams(newest: Configuration): Promise<void> {
    const closed = [...this.#epochs.values()].filter(({ number }) => number < newest.number);
    for (const epoch of closed) {
      if (epoch.isServing) await epoch.core.answered(LAST_VOTES_MS);
      epoch.isServing = false;
    }
    if (!this.#epochs.has(newest.number)) this.#ports.onChanged(newest);
  }

  /**
   * Records that all logs of configuration `number` have been copied. This acceptor can now serve them to other new
   * members by itself, so its journal of the previous configuration is deleted.
   */
  #onComplete(number: number): void {
    this.#enqueue(async () => {
      const { state } = this.#journals;
      const remaining = state.journals.filter((journal) => journal.number >= number);
      await this.#journals.save({
        ...state,
        journals: remaining.map((journal) => (journal.number === number ? { number, isComplete: true } : journal)),
      });
      this.#ports.log.info({ number }, 'this acceptor is complete: it has inherited all logs');
      await this.#sweep();
    });
  }

  async #sweep(): Promise<void> {
    const { state } = this.#journals;
    for (const [number, epoch] of this.#epochs) {
      if (state.journals.some((journal) => journal.number === number)) continue;
      this.#epochs.delete(number);
      await closeEpoch(epoch);
    }
    await this.#journals.sweep();
  }

  #enqueue(work: () => Promise<void>): void {
    this.#journals.enqueue(work).catch((error: unknown) => {
      if (this.#life !== 'ending')
        this.#ports.onFatal('the acceptor could not follow a change of configuration', error);
    });
  }

  #addEpoch(number: number, opened: Opened): Epoch {
    const [previous, own] = [number - 1, number].map((n) => this.#history.find((each) => each.number === n));
    const named = { id: own?.id ?? this.#options.first.id, number };
    const endpoints = own?.members ?? this.listed;
    const roster = own === undefined || number === 1 ? opened.roster : withRoster(opened.roster, own);
    const acceptors = endpoints.map(({ acceptor }) => acceptor);
    const setting = own?.quorum ?? this.#options.first.quorum;
    const voters =
      acceptors.length < ACCEPTORS_MIN ? undefined : { ids: acceptors, quorum: quorumSystem(setting, acceptors) };
    const core: Core = new Core(
      { ...this.#options, ...opened, roster, disk: this.disk, acceptors, voters, members: this.members },
      {
        ...this.#ports,
        ...streamsWhile(() => epoch.isServing, this.#ports),
        ask: (to, introduction) =>
          this.peerOf(endpoints.find(({ acceptor }) => acceptor === to) as Endpoint).introduce(named, introduction),
        isPaused: () => this.#overtaken.because(this.number) !== undefined,
        saveRoster: (state) => this.#data.saveRoster(number, state),
        onRefused: this.#onRefused.bind(this),
      },
    );
    const source = new TransferSource(core, { disk: this.disk, configuration: named.id });
    const epoch: Epoch = { ...named, endpoints, core, source, transfer: undefined, isServing: number === this.number };
    if (!epoch.isServing) core.post({ kind: 'close' });
    if (!this.#journals.isComplete(number)) epoch.transfer = this.#transferInto(core, previous, own as Configuration);
    this.#epochs.set(number, epoch);
    return epoch;
  }

  #transferInto(core: Core, previous: Configuration | undefined, own: Configuration): StateTransfer {
    return new StateTransfer(core, new Sources(previous, own, (member) => this.peerOf(member)), {
      ...this.#ports,
      waitingBytesMax: this.#options.limits.queueBytes,
      onComplete: () => {
        this.#onComplete(own.number);
      },
    });
  }

  #onRefused(refusal: Refusal, finding?: Finding): void {
    if (finding !== 'empty') {
      this.stopSending();
      return this.#ports.onRefused(explain(this, refusal), finding);
    }
    this.#refusal = asStandby(this, refusal);
    this.#dropFirst();
    // If a configuration is known, `learn` has already logged the reason.
    if (this.#history.length === 0) this.#ports.log.error({}, explain(this, this.#refusal));
  }
}
