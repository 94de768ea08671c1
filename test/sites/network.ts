/**
 * The network between the sites. Each host has a veth pair to one router, and the address 10.SITE.HOST.2. The router's rules decide
 * whether a packet is dropped, delivered, or first sent through the device that delays it. No address is translated.
 */
import { join } from 'node:path';
import { Namespace, waitForOutput } from './namespace.ts';

/** The priorities of the router's rules. The lowest that matches a packet applies. */
const RULE = { unplugged: 10, withinSite: 20, cutOff: 30, afterDelay: 40, delayed: 50 };
const DELAY_TABLE = 100;
/** Use large packets, so that delay.py has fewer to handle. */
const MTU = 9_000;

export interface Attached {
  readonly namespace: Namespace;
  readonly address: string;
}

export class Network {
  readonly #router: Namespace;
  readonly #namespaces: Namespace[] = [];
  readonly #sites: string[] = [];

  private constructor(router: Namespace) {
    this.#router = router;
  }

  /** Creates the router. `delayMs` is the one-way delay between any two sites. */
  static async create(delayMs: number): Promise<Network> {
    const router = await Namespace.create();
    try {
      await router.configure(
        'echo 1 >/proc/sys/net/ipv4/ip_forward',
        // Turn off reverse-path filtering: a delayed packet re-enters through the tun device, which is not the route to
        // its sender.
        'for each in all default; do echo 0 >/proc/sys/net/ipv4/conf/$each/rp_filter; done',
        'ip tuntap add dev delay mode tun',
        `ip link set dev delay mtu ${MTU} txqueuelen 10000 up`,
        `ip route add default dev delay table ${DELAY_TABLE}`,
        `ip rule add priority ${RULE.afterDelay} iif delay lookup main`,
        `ip rule add priority ${RULE.delayed} to 10.0.0.0/8 lookup ${DELAY_TABLE}`,
        // Drop packets for unknown addresses. Without a matching route they would fall through to the delay rule and
        // loop.
        'ip route add blackhole 10.0.0.0/8',
      );
      const delay = ['python3', join(import.meta.dirname, 'delay.py'), 'delay', String(delayMs)];
      await waitForOutput(router.spawn(delay, { stdio: ['ignore', 'pipe', 'inherit'] }), 'delay.py');
    } catch (error) {
      await router.close();
      throw error;
    }
    return new Network(router);
  }

  /** Connects a new namespace. `host` is a number from 0 to 255 that no other host has. */
  async attach(site: string, host: number): Promise<Attached> {
    const isNewSite = !this.#sites.includes(site);
    if (isNewSite) this.#sites.push(site);
    const prefix = this.#prefix(site);
    const subnet = prefix.replace('0.0/16', String(host));
    const namespace = await Namespace.create();
    this.#namespaces.push(namespace);
    await this.#router.configure(
      `ip link add name host${host} mtu ${MTU} type veth peer name eth0 mtu ${MTU} netns ${namespace.pid}`,
      `ip address add ${subnet}.1/24 dev host${host}`,
      `ip link set dev host${host} up`,
      isNewSite ? `ip rule add priority ${RULE.withinSite} from ${prefix} to ${prefix} lookup main` : '',
    );
    await namespace.configure(
      `ip address add ${subnet}.2/24 dev eth0`,
      'ip link set dev eth0 up',
      `ip route add default via ${subnet}.1`,
    );
    return { namespace, address: `${subnet}.2` };
  }

  /** Drops or passes the packets between a site and all others. Its own hosts still reach one another. */
  async setCutOff(site: string, isCutOff: boolean): Promise<void> {
    const rule = `ip rule ${isCutOff ? 'add' : 'del'} priority`;
    const prefix = this.#prefix(site);
    const drop = ['from', 'to'].map((way) => `${rule} ${RULE.cutOff} ${way} ${prefix} blackhole`);
    await this.#router.configure(...drop);
  }

  /** Permanently drops all packets of one host, so that its peers do not even see their connections close. */
  async unplug(address: string): Promise<void> {
    await this.#router.configure(
      ...['from', 'to'].map((way) => `ip rule add priority ${RULE.unplugged} ${way} ${address} blackhole`),
    );
  }

  async close(): Promise<void> {
    await Promise.all([...this.#namespaces, this.#router].map((namespace) => namespace.close()));
  }

  #prefix(site: string): string {
    if (!this.#sites.includes(site)) throw new Error(`there is no site ${site}`);
    return `10.${this.#sites.indexOf(site) + 1}.0.0/16`;
  }
}
