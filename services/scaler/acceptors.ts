/** What the scaler asks of the acceptors, as an operator. */
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import { CALL_MS } from '../../shared/reconfiguration/peer.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import type { MemberName } from '../../shared/membership/member-list.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '../../shared/paxos/quorum/quorum.ts';
import { connect } from '../../shared/rpc/connection.ts';
import type { Connection, ConnectOptions } from '../../shared/rpc/connection.ts';
import { readConfiguration, readHistory } from '../../shared/wire/codec/configuration.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import { readMembers, writeMemberName } from '../../shared/wire/codec/members.ts';
import { readStanding } from '../../shared/wire/codec/succession.ts';
import { AcceptorServiceService } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Header } from '../../shared/wire/gen/synod/v1/common.ts';
import { ConfigurationServiceService as Service } from '../../shared/wire/gen/synod/v1/configuration_service.ts';
import { Needed } from '../../shared/wire/gen/synod/v1/members.ts';
import { addressOf, hasQuorum, isPodOf, unreachableIn } from './order.ts';
import type { Pods, Step, View } from './order.ts';

/** An acceptor asks the others before it answers. Milliseconds. */
const ASK_MS = 3 * CALL_MS.exchange;
const CHANGE_MS = 2 * CALL_MS.reserve;
/** No name is cached for so long. Whoever has not found an acceptor by then has a fault of its own, and holds no pod back. Milliseconds. */
const FOUND_MS = 120_000;

export class Acceptors {
  readonly #header: Header;
  readonly #options: ConnectOptions;
  readonly #connect: typeof connect;
  /** The member whose view was taken last. */
  #asked: Connection | undefined;

  constructor(cluster: string, options: ConnectOptions, connectTo = connect) {
    this.#header = writeHeader({ cluster, configuration: '', role: 'client', id: 0, incarnation: undefined });
    this.#options = options;
    this.#connect = connectTo;
  }

  /**
   * The view of the first member that sees a quorum, or else of the first that answers. Rejects with UNAVAILABLE if none does.
   * `asksEach`: each member is also asked whether it is ready.
   */
  async look(pods: Pods, asksEach = false): Promise<View> {
    const count = Math.min(Math.max(pods.replicas, ACCEPTORS_MIN), ACCEPTORS_MAX);
    const addresses = Array.from({ length: count }, (_, at) => addressOf(pods, at + 1));
    const failures: string[] = [];
    const last = this.#asked;
    let best: { readonly connection: Connection; readonly view: View } | undefined;
    for (const address of new Set([last?.address ?? addressOf(pods, 1), ...addresses])) {
      const connection = address === last?.address ? last : this.#connect(address, this.#options);
      try {
        const view = await this.#viewOf(connection);
        // A member that sees no quorum may be the only one that is partitioned.
        if (best === undefined || hasQuorum(view)) {
          best?.connection.close();
          best = { connection, view };
        }
        if (hasQuorum(view)) break;
      } catch (error) {
        failures.push(`${address}: ${messageOf(error)}`);
      }
      // A new connection looks the name up again.
      if (connection !== best?.connection) connection.close();
    }
    this.#asked = best?.connection;
    if (best === undefined)
      throw new SynodError('UNAVAILABLE', `no member gives the configuration: ${failures.join('; ')}`);
    return asksEach ? { ...best.view, unready: await this.#unready(pods, best.view) } : best.view;
  }

  /** Resolves once the step is chosen. It is not made if the configuration is another one than in `view` by now. */
  async change(pods: Pods, view: View, { add, remove, replace = [] }: Step): Promise<Configuration> {
    const [asked, header] = [this.#asked, this.#header];
    if (asked === undefined) throw new SynodError('UNAVAILABLE', 'no member gives the configuration');
    const newcomers = add.map((acceptor) => ({ acceptor, address: addressOf(pods, acceptor) }));
    // Without an address, a member keeps the one that it has.
    const replaced = replace.map((acceptor) => ({ acceptor, address: '' }));
    const wish = { header, add: newcomers, remove: [...remove], replace: replaced, quorum: '' };
    const { successor } = await asked.unary(Service.plan, wish, { timeoutMs: 2 * ASK_MS });
    if (readConfiguration(successor).previous !== view.present.id)
      throw new SynodError('ABORTED', 'another change came first');
    // A proposer or learner that depends on the leaving acceptors may be reachable only from them, so one of them makes the change.
    const addresses = add.length === 0 ? remove.map((id) => addressOf(pods, id)) : [];
    const leaving = await this.#firstAbleTo(readConfiguration(successor), addresses);
    try {
      const request = { header, successor, ifReached: true };
      return readConfiguration(
        (await (leaving ?? asked).unary(Service.change, request, { timeoutMs: CHANGE_MS })).chosen,
      );
    } finally {
      leaving?.close();
    }
  }

  /** Takes members off the list. The acceptors refuse while too few other learners hold what they have trimmed. */
  async remove(members: readonly MemberName[]): Promise<void> {
    if (this.#asked === undefined) throw new SynodError('UNAVAILABLE', 'no member gives the configuration');
    const request = {
      header: this.#header,
      add: [],
      place: [],
      remove: members.map(writeMemberName),
      needed: Needed.NEEDED_UNSPECIFIED,
    };
    const { keptBecause } = await this.#asked.unary(Service.changeMembers, request, { timeoutMs: CHANGE_MS });
    if (keptBecause !== '') throw new SynodError('UNAVAILABLE', keptBecause);
  }

  /** The first of these members that has all logs, and sees a quorum before and after the change. */
  async #firstAbleTo(successor: Configuration, addresses: readonly string[]): Promise<Connection | undefined> {
    for (const address of addresses) {
      const connection = this.#connect(address, this.#options);
      const view = await this.#viewOf(connection).catch(() => undefined);
      const isCurrent = view?.present.id === successor.previous && view.standings[0]?.isComplete === true;
      if (isCurrent && hasQuorum(view) && hasQuorum({ ...view, present: successor })) return connection;
      connection.close();
    }
    return undefined;
  }

  /** The network policies let the scaler call only pods. */
  async #unready(pods: Pods, view: View): Promise<number[]> {
    const unreachable = unreachableIn(view);
    const asked = view.present.members.filter((member) => isPodOf(pods, member) && !unreachable.includes(member));
    const answers = asked.map(async ({ acceptor }) =>
      (await this.#isReady(addressOf(pods, acceptor))) ? [] : [acceptor],
    );
    return (await Promise.all(answers)).flat();
  }

  async #isReady(address: string): Promise<boolean> {
    const connection = this.#connect(address, this.#options);
    try {
      const { process } = await connection.unary(
        AcceptorServiceService.status,
        { header: this.#header },
        { timeoutMs: ASK_MS },
      );
      if (process === undefined) return false;
      return process.notReady.length === 0 || (process.failedChecks.join() === 'found' && process.uptimeMs >= FOUND_MS);
    } catch {
      // The scaler may have its old address, and so may the proposers.
      return false;
    } finally {
      connection.close();
    }
  }

  async #viewOf(connection: Connection): Promise<View> {
    const said = await connection.unary(Service.get, { header: this.#header }, { timeoutMs: ASK_MS });
    const [history, own] = [readHistory(said.history), readStanding(said.standing)];
    const present = history.at(-1);
    if (present === undefined || !own.isMember) throw new SynodError('UNAVAILABLE', own.trouble);
    const proposed = said.proposed === undefined ? undefined : readConfiguration(said.proposed);
    return {
      present,
      previous: history.at(-2),
      proposed,
      members: said.members && readMembers(said.members),
      standings: [own, ...said.others.map(readStanding)],
    };
  }
}
