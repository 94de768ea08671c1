/** The scaler's gRPC client for the acceptors. It calls them with an operator's rights. */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { MemberName } from '#shared/membership/member-list.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection, ConnectOptions } from '#shared/rpc/connection.ts';
import { readConfiguration, readHistory } from '#shared/wire/codec/configuration.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { readMembers, writeMemberName } from '#shared/wire/codec/members.ts';
import { readStanding } from '#shared/wire/codec/succession.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { ConfigurationServiceService as Service } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { Needed } from '#shared/wire/gen/synod/v1/members.ts';
import { addressOf, hasQuorum, isPodOf, unreachableIn } from './decisions.ts';
import type { Pods, Step, View } from './decisions.ts';

/** Timeout of a query, in milliseconds. It allows for the acceptor calling all the others before it responds. */
const ASK_MS = 3 * CALL_MS.exchange;
const CHANGE_MS = 2 * CALL_MS.reserve;
/**
 * After this many milliseconds of uptime, an acceptor whose only failing check is `found` counts as ready. No DNS entry
 * is cached that long, so a member that still has not found it has a problem of its own, which must not block pods from
 * stopping.
 */
const FOUND_MS = 120_000;

export class Acceptors {
  readonly #header: Header;
  readonly #options: ConnectOptions;
  readonly #connect: typeof connect;
  /** The connection to the acceptor that supplied the last view. */
  #asked: Connection | undefined;

  constructor(cluster: string, options: ConnectOptions, connectTo = connect) {
    this.#header = writeHeader({ cluster, configuration: '', role: 'client', id: 0, incarnation: undefined });
    this.#options = options;
    this.#connect = connectTo;
  }

  /**
   * Fetches the cluster's state from the first member that sees a quorum, or else from the first that responds. Rejects
   * with UNAVAILABLE if none does. With `asksEach`, also asks each member whether it is ready.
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
        const view = await this.#fetchView(connection);
        // Keep looking if this member sees no quorum, because it may be the only one that is partitioned.
        if (best === undefined || hasQuorum(view)) {
          best?.connection.close();
          best = { connection, view };
        }
        if (hasQuorum(view)) break;
      } catch (error) {
        failures.push(`${address}: ${messageOf(error)}`);
      }
      // Close unused connections, so that the next round resolves the pod's name again.
      if (connection !== best?.connection) connection.close();
    }
    this.#asked = best?.connection;
    if (best === undefined)
      throw new SynodError('UNAVAILABLE', `no member gives the configuration: ${failures.join('; ')}`);
    return asksEach ? { ...best.view, unready: await this.#unready(pods, best.view) } : best.view;
  }

  /**
   * Plans and proposes the step, and resolves once it is chosen. Rejects with ABORTED if the configuration has changed
   * since `view` was taken.
   */
  async change(pods: Pods, view: View, { add, remove, replace = [] }: Step): Promise<Configuration> {
    const [asked, header] = [this.#asked, this.#header];
    if (asked === undefined) throw new SynodError('UNAVAILABLE', 'no member gives the configuration');
    const newcomers = add.map((acceptor) => ({ acceptor, address: addressOf(pods, acceptor) }));
    // An empty address makes a replaced member keep its current one.
    const replaced = replace.map((acceptor) => ({ acceptor, address: '' }));
    const planRequest = { header, add: newcomers, remove: [...remove], replace: replaced, quorum: '' };
    const { successor } = await asked.unary(Service.plan, planRequest, { timeoutMs: 2 * ASK_MS });
    if (readConfiguration(successor).previous !== view.present.id)
      throw new SynodError('ABORTED', 'another change came first');
    // When only removing, let a departing acceptor make the change. It checks that no proposer or learner loses its
    // quorum, and one that depends on the departing acceptors may be reachable only from them.
    const addresses = add.length === 0 ? remove.map((id) => addressOf(pods, id)) : [];
    const departing = await this.#firstAbleTo(readConfiguration(successor), addresses);
    try {
      const request = { header, successor, ifReached: true };
      return readConfiguration(
        (await (departing ?? asked).unary(Service.change, request, { timeoutMs: CHANGE_MS })).chosen,
      );
    } finally {
      departing?.close();
    }
  }

  /**
   * Removes members from the list. The acceptors refuse while too few of the remaining learners store the trimmed
   * values.
   */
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

  /** Connects to the first of these acceptors that has all logs, and sees a quorum both before and after the change. */
  async #firstAbleTo(successor: Configuration, addresses: readonly string[]): Promise<Connection | undefined> {
    for (const address of addresses) {
      const connection = this.#connect(address, this.#options);
      const view = await this.#fetchView(connection).catch(() => undefined);
      const isCurrent = view?.present.id === successor.previous && view.standings[0]?.isComplete === true;
      if (isCurrent && hasQuorum(view) && hasQuorum({ ...view, present: successor })) return connection;
      connection.close();
    }
    return undefined;
  }

  /**
   * Returns the ids of the reachable members that are not ready. Only the StatefulSet's pods are asked, because the
   * network policies let the scaler call nothing else.
   */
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
      // Count an unreachable pod as not ready. If the scaler has a stale address for it, the proposers may too.
      return false;
    } finally {
      connection.close();
    }
  }

  async #fetchView(connection: Connection): Promise<View> {
    const response = await connection.unary(Service.get, { header: this.#header }, { timeoutMs: ASK_MS });
    const [history, own] = [readHistory(response.history), readStanding(response.standing)];
    const present = history.at(-1);
    if (present === undefined || !own.isMember) throw new SynodError('UNAVAILABLE', own.trouble);
    const proposed = response.proposed === undefined ? undefined : readConfiguration(response.proposed);
    return {
      present,
      previous: history.at(-2),
      proposed,
      members: response.members && readMembers(response.members),
      standings: [own, ...response.others.map(readStanding)],
    };
  }
}
