/**
 * A cluster with TLS on hosts in several sites, as real processes in network namespaces. nightly/cut-off.test.ts shows its use. The
 * operator's machine is in a site of its own, so `synodctl` does not reach a site that is cut off.
 */
import { join } from 'node:path';
import { ROLES } from '#shared/client/local-ports.ts';
import { built, eventually, main, scratch } from '../support/cluster.ts';
import type { Ended } from '../support/cluster.ts';
import { StoreClients } from '../support/store-clients.ts';
import { Host } from './host.ts';
import type { Namespace } from './namespace.ts';
import { Network } from './network.ts';
import { relayToStore } from './relay.ts';

export { namespacesMissing } from './namespace.ts';

/** The one-way delay between two sites. */
export const DELAY_MS = 10;

export class Sites {
  /** The directory for `synodctl init --dir`. */
  readonly dir: string;
  readonly clients = new StoreClients();
  readonly #hosts: Host[] = [];
  readonly #scratch = scratch();
  readonly #network: Network;
  #operator!: Namespace;

  private constructor(network: Network) {
    this.#network = network;
    this.dir = join(this.#scratch.path, 'cluster');
  }

  /** Creates hosts 1, 2, … in the given sites, without starting any members. */
  static async create(siteOfEachHost: readonly string[]): Promise<Sites> {
    await built();
    const sites = new Sites(await Network.create(DELAY_MS));
    try {
      sites.#operator = (await sites.#network.attach('the operator', 0)).namespace;
      for (const site of siteOfEachHost) await sites.addHost(site);
    } catch (error) {
      await sites.close();
      throw error;
    }
    return sites;
  }

  /** All hosts that were made, also destroyed ones. Host N is at index N − 1. */
  get hosts(): readonly Host[] {
    return this.#hosts;
  }

  async addHost(site: string): Promise<Host> {
    const id = this.#hosts.length + 1;
    const disk = join(this.#scratch.path, `host-${id}`);
    const host = new Host({ id, site, ...(await this.#network.attach(site, id)), clusterDir: this.dir, disk });
    this.#hosts.push(host);
    return host;
  }

  /**
   * Creates the cluster, and waits until it is ready. `flags` are those of `synodctl init`; by default each host gets all three
   * roles. `start` may give roles processes of their own.
   */
  async init(
    flags = this.#hosts.map(({ address }) => address),
    start = (host: Host): void => host.start(),
  ): Promise<void> {
    await this.synodctlOrThrow('init', '--dir', this.dir, ...flags, '--no-wait');
    for (const host of this.#hosts) if (host.roles.length > 0) start(host);
    await this.synodctlOrThrow('init', '--dir', this.dir);
    await this.waitUntilReady();
  }

  /** Runs `synodctl` on the operator's machine, in a shell that has read `connect.sh` if that exists. */
  synodctl(...args: readonly string[]): Promise<Ended> {
    const script = '[ ! -f "$0" ] || . "$0"; exec "$@"';
    return this.#operator.run([
      'sh',
      '-c',
      script,
      join(this.dir, 'connect.sh'),
      process.execPath,
      main('cli'),
      ...args,
    ]);
  }

  /** Waits until `synodctl status` finds a quorum, and all members that run on these hosts ready. */
  async waitUntilReady(hosts: readonly Host[] = this.#hosts): Promise<void> {
    let last = '';
    const isReady = async (): Promise<boolean> => {
      const { code, out, err } = await this.synodctl('status', '--json');
      last = out + err;
      if (code !== 0) return false;
      const { members } = JSON.parse(out) as { members: { role: string; id: number; state: string }[] };
      const ready = new Set(members.flatMap(({ role, id, state }) => (state === 'ready' ? `${role} ${id}` : [])));
      return hosts.every((host) =>
        ROLES.every((role) => host.pid(role) === undefined || ready.has(`${role} ${host.id}`)),
      );
    };
    await eventually('the members are ready', isReady, undefined, 500).catch((cause: unknown) => {
      const logs = hosts.map(({ id, log }) => `host ${id}:\n${log.slice(-2_000)}`);
      throw new Error([`the members did not become ready: ${last}`, ...logs].join('\n'), { cause });
    });
  }

  /**
   * Starts a writer and a reader on a host. They call that host's learner, so they can still reach it when the site is
   * cut off.
   */
  startClients({ id, address, namespace }: Host): void {
    const file = (name: string): string => join(this.dir, 'client', name);
    const tls = { ca: file('ca.crt'), cert: file('tls.crt'), key: file('tls.key') };
    this.clients.add(id, relayToStore(namespace, `${address}:2379`, tls));
  }

  /** Silently drops all packets between a site and the others. */
  cutOff(site: string): Promise<void> {
    return this.#network.setCutOff(site, true);
  }

  heal(site: string): Promise<void> {
    return this.#network.setCutOff(site, false);
  }

  /**
   * Permanently destroys these hosts with their data and clients, as a fire would: peers do not see any connection
   * close.
   */
  async destroy(hosts: readonly Host[]): Promise<void> {
    await Promise.all(hosts.map(({ address }) => this.#network.unplug(address)));
    await Promise.all(hosts.flatMap((host) => [host.wipe(), this.clients.remove(host.id)]));
  }

  /** Ends all processes, and removes the namespaces and the files. Call it in `afterAll`. */
  async close(): Promise<void> {
    try {
      await this.clients.close();
    } finally {
      await this.#network.close();
      this.#scratch.remove();
    }
  }

  /** Returns what `synodctl` prints. */
  async synodctlOrThrow(...args: readonly string[]): Promise<string> {
    const { code, out, err } = await this.synodctl(...args);
    if (code !== 0) throw new Error(`synodctl ${args.join(' ')}: ${out}${err}`);
    return out;
  }
}
