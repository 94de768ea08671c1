/**
 * The addresses of the members of one role, according to the settings. A fixed list never changes. A `dns:` list is
 * polled, so members can appear and move. A member is forgotten only after a long time, because DNS can be down or
 * stale, and does not show whether a member is alive.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { everyMs } from '#shared/base/every.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import { MEMBERS_MAX } from '#shared/membership/member-list.ts';
import { dnsNameText, ID_MAX, memberNumber } from '#shared/process/config/values.ts';
import type { DnsName } from '#shared/process/config/values.ts';

/** The owner of the connections to the members, which is notified of changes. */
export interface Watcher {
  /** Called when a member appears or changes its address. `address` is undefined when the member is forgotten. */
  readonly onMember: (id: number, address: string | undefined) => void;
  /** Whether the member still responds. A member that responds is never forgotten, even if DNS stops listing it. */
  readonly answers: (id: number) => boolean;
}

export interface Directory {
  /** The currently known addresses, by member id. */
  readonly members: ReadonlyMap<number, string>;
  /** True if the settings list the addresses themselves instead of a DNS name. */
  readonly isFixed: boolean;
  /** True if the list is fixed or DNS has answered at least once, even with an empty result. */
  readonly isAsked: boolean;
  /**
   * True once no further members are expected: the list is fixed, or DNS has been answering for as long as
   * `discovery.forget`.
   */
  readonly isSettled: boolean;
  /** A message for operators that explains why members may be missing. Undefined if nothing is wrong. */
  readonly trouble: string | undefined;
  /** Starts polling. The watcher is not notified of members that are already in `members`. */
  watch(watcher: Watcher): void;
  stop(): void;
}

/** The DNS records of one member. */
export interface DnsMember {
  /** The member's host name. Its first label ends in the member's id, as in `synod-learner-3`. */
  readonly target: string;
  /** The member's addresses as `ip:port`. Empty if the host name has no address at present. */
  readonly addresses: readonly string[];
}

/** The DNS query timed out or failed. Unlike an empty answer, this says nothing about which members exist. */
export class NoAnswer extends SynodError {}

/**
 * Looks members up in DNS. `find` rejects with `NoAnswer` if DNS does not answer, and also rejects if DNS lists no
 * member.
 */
export interface MemberLookup {
  find(name: DnsName): Promise<readonly DnsMember[]>;
}

export interface DiscoveryOptions {
  readonly intervalMs: number;
  readonly forgetMs: number;
  readonly lookup: MemberLookup;
  /** Whether `host:port` accepts TCP connections. Never rejects. */
  readonly listens: (address: string) => Promise<boolean>;
  /**
   * Whether the process at `host:port` reacts to a connection. A frozen process accepts connections but does not react.
   * Never rejects.
   */
  readonly responds: (address: string) => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Log;
}

export class FixedDirectory implements Directory {
  readonly members: ReadonlyMap<number, string>;
  readonly isFixed = true;
  readonly isAsked = true;
  readonly isSettled = true;
  readonly trouble = undefined;

  constructor(members: ReadonlyMap<number, string>) {
    this.members = members;
  }

  watch(): void {
    // A fixed list has no changes to report.
  }

  stop(): void {
    // A fixed list has no timer to stop.
  }
}

interface Member {
  target: string;
  address: string;
  /** The number of consecutive DNS answers that did not list this member. */
  missed: number;
  /**
   * True if several host names have this member's id and none of them has responded yet, so `target` may be the wrong
   * one.
   */
  isGuess: boolean;
}

/** The result of probing a host, from best to worst. A host that only accepts the connection may just be busy. */
const SILENCE = { responds: 0, listens: 1, absent: 2 } as const;
type Silences = ReadonlyMap<string, number>;

/** Maximum number of distinct warnings about DNS names. Each is remembered so that it is logged only once. */
const WARNINGS_MAX = 1_000;

export class DnsDirectory implements Directory {
  readonly isFixed = false;
  readonly #name: DnsName;
  readonly #role: string;
  readonly #options: DiscoveryOptions;
  readonly #known = new Map<number, Member>();
  /**
   * A member is forgotten after this many consecutive DNS answers without it. Counting answers instead of time means
   * that a DNS outage never makes a member disappear.
   */
  readonly #missedMax: number;
  readonly #warnings = new Set<string>();
  #watcher: Watcher = { onMember: () => undefined, answers: () => false };
  #answers = 0;
  #isAsked = false;
  #trouble: string | undefined = 'DNS was not asked yet';
  #isPolling = false;
  #isStopped = false;
  #stopTicks = (): void => undefined;

  constructor(name: DnsName, role: string, options: DiscoveryOptions) {
    this.#name = name;
    this.#role = role;
    this.#options = options;
    this.#missedMax = Math.max(1, Math.ceil(options.forgetMs / options.intervalMs));
  }

  get members(): ReadonlyMap<number, string> {
    return new Map([...this.#known].map(([id, { address }]) => [id, address] as const).sort(([a], [b]) => a - b));
  }

  get isAsked(): boolean {
    return this.#isAsked;
  }

  get isSettled(): boolean {
    return this.#answers >= this.#missedMax;
  }

  get trouble(): string | undefined {
    return this.#trouble === undefined ? undefined : `${dnsNameText(this.#name)}: ${this.#trouble}`;
  }

  watch(watcher: Watcher): void {
    this.#watcher = watcher;
    const poll = (): void => {
      void this.poll();
    };
    poll();
    this.#stopTicks = everyMs(this.#options.clock, this.#options.intervalMs, poll);
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopTicks();
  }

  /** Queries DNS once, unless a query is already in progress. Never rejects. */
  async poll(): Promise<void> {
    if (this.#isPolling || this.#isStopped) return;
    this.#isPolling = true;
    try {
      const found = await this.#options.lookup.find(this.#name);
      this.#applyAnswer(found, await this.#probeDuplicates(found));
      this.#isAsked = true;
    } catch (error) {
      this.#setTrouble(messageOf(error));
      if (!(error instanceof NoAnswer)) this.#isAsked = true;
    } finally {
      this.#isPolling = false;
    }
  }

  /**
   * Probes host names that end in the same member id, if it is not yet clear which one is the member. Returns the
   * `SILENCE` value of each.
   */
  async #probeDuplicates(found: readonly DnsMember[]): Promise<Silences> {
    const open = found.flatMap((each) => {
      const id = memberNumber(each.target);
      return id === undefined || this.#known.get(id)?.isGuess === false ? [] : { ...each, id };
    });
    const rivals = open.filter(({ id, target }) => open.some((other) => other.id === id && other.target !== target));
    const silences = rivals.map(async ({ target, addresses }) => [target, await this.#probe(addresses[0])] as const);
    return new Map(await Promise.all(silences));
  }

  async #probe(address: string | undefined): Promise<number> {
    if (address === undefined || !(await this.#options.listens(address))) return SILENCE.absent;
    return (await this.#options.responds(address)) ? SILENCE.responds : SILENCE.listens;
  }

  #applyAnswer(found: readonly DnsMember[], silent: Silences): void {
    if (this.#isStopped) return;
    const named = this.#byId(found, silent);
    if (named.size === 0) {
      this.#setTrouble('no name that DNS gives ends in a member’s number');
      return;
    }
    for (const [id, { target, addresses }] of named) this.#recordAddress(id, target, addresses);
    const trouble = this.#describeMissing(named);
    this.#setTrouble(trouble);
    // While a listed member has no known address, the answer is incomplete and does not count towards `isSettled`.
    if (trouble === undefined) this.#answers++;
    for (const [id, member] of this.#known) {
      const target = named.get(id)?.target;
      if (target !== undefined) Object.assign(member, { missed: 0, isGuess: (silent.get(target) ?? 0) > 0 });
      else if (++member.missed >= this.#missedMax && !this.#watcher.answers(id)) this.#forget(id, member);
    }
  }

  /**
   * Records a new member or a new address. A name without an address, such as that of a pod being recreated, keeps its
   * old address.
   */
  #recordAddress(id: number, target: string, addresses: readonly string[]): void {
    const before = this.#known.get(id);
    const [address] = addresses;
    if (address === undefined || (before !== undefined && addresses.includes(before.address))) return;
    if (before === undefined && this.#known.size >= MEMBERS_MAX) return;
    const old = before?.address;
    if (before === undefined) this.#known.set(id, { target, address, missed: 0, isGuess: false });
    else Object.assign(before, { target, address });
    this.#options.log.info(
      { [this.#role]: id, address, name: target, before: old },
      before === undefined ? `DNS names a ${this.#role}` : `a ${this.#role} has another address`,
    );
    this.#watcher.onMember(id, address);
  }

  /** Explains why some members that DNS lists have no known address. Returns undefined if all have one. */
  #describeMissing(named: ReadonlyMap<number, DnsMember>): string | undefined {
    const missing = [...named].filter(([id]) => !this.#known.has(id)).map(([, { target }]) => target);
    if (missing.length === 0) return undefined;
    return this.#known.size >= MEMBERS_MAX
      ? `${String(MEMBERS_MAX)} members are known, and no more are taken`
      : `DNS gives no address of ${missing.slice(0, 3).join(', ')}${missing.length > 3 ? ` and ${missing.length - 3} more` : ''}`;
  }

  #forget(id: number, { address }: Member): void {
    this.#known.delete(id);
    this.#options.log.warn(
      { [this.#role]: id, address },
      `DNS does not name a ${this.#role} any more, and it does not answer: it is forgotten (discovery.forget)`,
    );
    this.#watcher.onMember(id, undefined);
  }

  #byId(found: readonly DnsMember[], silent: Silences): Map<number, DnsMember> {
    const named = new Map<number, DnsMember>();
    // If two host names end in the same id, prefer the one that responds, and then the one that is already known.
    const known = new Set([...this.#known.values()].map(({ target }) => target));
    const isNew = ({ target }: DnsMember): number => Number(!known.has(target));
    const silence = ({ target }: DnsMember): number => silent.get(target) ?? 0;
    const sorted = [...found].sort(
      (a, b) => silence(a) - silence(b) || isNew(a) - isNew(b) || (a.target < b.target ? -1 : 1),
    );
    for (const each of sorted) {
      const id = memberNumber(each.target);
      const first = id === undefined ? undefined : named.get(id);
      if (id === undefined)
        this.#warn(each.target, `its first label does not end in - and a number from 1 to ${String(ID_MAX)}`);
      else if (first === undefined) named.set(id, each);
      else if (first.target !== each.target) this.#warn(each.target, `${first.target} has the same number`);
    }
    return named;
  }

  #warn(target: string, why: string): void {
    const text = `${target} is no ${this.#role} and left out: ${why}`;
    if (this.#warnings.has(text) || this.#warnings.size >= WARNINGS_MAX) return;
    this.#warnings.add(text);
    this.#options.log.warn({ name: dnsNameText(this.#name) }, text);
  }

  #setTrouble(trouble: string | undefined): void {
    const before = this.#trouble;
    this.#trouble = trouble;
    if (trouble === before) return;
    const about = { name: dnsNameText(this.#name), members: this.#known.size };
    if (trouble === undefined) this.#options.log.info(about, `DNS names every ${this.#role}`);
    else
      this.#options.log.warn(
        { ...about, error: trouble },
        `DNS does not say where every ${this.#role} is; those that are known stay`,
      );
  }
}
