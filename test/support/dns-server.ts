/** A DNS server on loopback that answers SRV, A and AAAA queries from records that a test can change at any time. */
import { createSocket } from 'node:dgram';
import type { Socket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import type { HostPort } from '#shared/process/config/values.ts';

export interface Srv {
  readonly target: string;
  readonly port: number;
}

const TYPE = { A: 1, AAAA: 28, SRV: 33 } as const;
const NXDOMAIN = 3;
const SERVFAIL = 2;

export class DnsServer {
  /** SRV records by full service name. An empty list means that the name exists but has no SRV records. */
  readonly services = new Map<string, readonly Srv[]>();
  /** IP addresses by host name. */
  readonly hosts = new Map<string, readonly string[]>();
  /** The injected fault: `silent` drops every query, and `failing` answers SERVFAIL. */
  mood: 'well' | 'silent' | 'failing' = 'well';
  /** Like `mood`, but for individual names, as when the upstream server for a name is down. */
  readonly moods = new Map<string, 'silent' | 'failing'>();
  /** Names that were asked for, in order. */
  readonly asked: string[] = [];
  /**
   * How long an answer is cached, including NXDOMAIN. This imitates a cache in front of the real server, such as
   * CoreDNS or a node-local cache.
   */
  cacheMs = 0;
  readonly #cache = new Map<string, { readonly until: number; readonly found: Buffer[] | undefined }>();
  readonly #socket: Socket = createSocket('udp4');

  /**
   * Starts a server, by default on a free loopback port. glibc only queries port 53, so for glibc pass that port and
   * another loopback address.
   */
  static async start(host = '127.0.0.1', port = 0): Promise<DnsServer> {
    const server = new DnsServer();
    await new Promise<void>((resolve, reject) => server.#socket.once('error', reject).bind(port, host, resolve));
    server.#socket.on('message', (question, from) => {
      const answer = server.#answer(question);
      if (answer !== undefined) server.#socket.send(answer, from.port, from.address);
    });
    return server;
  }

  get at(): HostPort {
    const { address, port } = this.#socket.address();
    return { host: address, port };
  }

  /**
   * Replaces a service's SRV records. `members` maps names to `ip:port`, and each name becomes a host in the service's
   * domain.
   */
  set(service: string, members: ReadonlyMap<string, string>): void {
    const domain = service.replace(/^_[^.]*\._tcp\./, '');
    const records: Srv[] = [];
    for (const [name, address] of members) {
      const [ip = '', port = ''] = address.split(':');
      const target = `${name}.${domain}`;
      this.hosts.set(target, [ip]);
      records.push({ target, port: Number(port) });
    }
    this.services.set(service, records);
  }

  async stop(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#socket.close(resolve);
    });
  }

  #answer(question: Buffer): Buffer | undefined {
    const { name, end } = readName(question);
    const type = question.readUInt16BE(end);
    this.asked.push(name);
    const mood = this.moods.get(name) ?? this.mood;
    if (mood === 'silent') return undefined;
    const found = this.#cached(name, type);
    const head = Buffer.alloc(12);
    question.copy(head, 0, 0, 2);
    const code = mood === 'failing' ? SERVFAIL : found === undefined ? NXDOMAIN : 0;
    head.writeUInt16BE(0x8180 | code, 2);
    head.writeUInt16BE(1, 4);
    const answers = code === 0 ? (found ?? []) : [];
    head.writeUInt16BE(answers.length, 6);
    const rows = answers.flatMap((data) => {
      // A record has a name, type, class, TTL and data. The name is a pointer to the question's name, at offset 12.
      const row = Buffer.alloc(12);
      row.writeUInt16BE(0xc00c, 0);
      row.writeUInt16BE(type, 2);
      row.writeUInt16BE(1, 4);
      row.writeUInt16BE(data.length, 10);
      return [row, data];
    });
    return Buffer.concat([head, question.subarray(12, end + 4), ...rows]);
  }

  #cached(name: string, type: number): Buffer[] | undefined {
    const key = `${type} ${name}`;
    const now = performance.now();
    const before = this.#cache.get(key);
    if (before !== undefined && before.until > now) return before.found;
    const found = this.#records(name, type);
    this.#cache.set(key, { until: now + this.cacheMs, found });
    return found;
  }

  /** Returns the encoded records of a type, or undefined if the name does not exist. */
  #records(name: string, type: number): Buffer[] | undefined {
    const services = this.services.get(name);
    const addresses = this.hosts.get(name);
    if (services === undefined && addresses === undefined) return undefined;
    if (type === TYPE.SRV)
      return (services ?? []).map(({ target, port }) => {
        const head = Buffer.alloc(6);
        head.writeUInt16BE(port, 4);
        return Buffer.concat([head, writeName(target)]);
      });
    const ips = (addresses ?? []).filter((ip) => isIPv6(ip) === (type === TYPE.AAAA));
    return type === TYPE.A || type === TYPE.AAAA ? ips.map(bytesOfIp) : [];
  }
}

function bytesOfIp(ip: string): Buffer {
  if (!isIPv6(ip)) return Buffer.from(ip.split('.').map(Number));
  const [left = '', right = ''] = ip.split('::');
  const words = (text: string): number[] => (text === '' ? [] : text.split(':').map((word) => parseInt(word, 16)));
  const [first, last] = [words(left), words(right)];
  const all = [...first, ...Array<number>(8 - first.length - last.length).fill(0), ...last];
  return Buffer.from(all.flatMap((word) => [word >> 8, word & 255]));
}

/** Reads the queried name in lower case. Resolvers randomize the case as a defence against spoofing. */
function readName(question: Buffer): { readonly name: string; readonly end: number } {
  const labels: string[] = [];
  let at = 12;
  for (let length = question[at] ?? 0; length > 0; length = question[at] ?? 0) {
    labels.push(question.toString('latin1', at + 1, at + 1 + length));
    at += 1 + length;
  }
  return { name: labels.join('.').toLowerCase(), end: at + 1 };
}

function writeName(name: string): Buffer {
  return Buffer.concat([
    ...name.split('.').map((label) => Buffer.concat([Buffer.from([label.length]), Buffer.from(label)])),
    Buffer.from([0]),
  ]);
}
