/**
 * Runs three acceptors, one proposer and one learner in the test's process, on real ports, with either TLS or a shared
 * secret.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { get as getPlain } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { claimPortBase, layout } from '../../services/local/layout.ts';
import type { Member, PortClaim, Role } from '../../services/local/layout.ts';
import { startAcceptor } from '../../services/acceptor/grpc/start.ts';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import { startLearner } from '../../services/learner/grpc/start.ts';
import { learnerSettings } from '../../services/learner/config.ts';
import { startProposer } from '../../services/proposer/grpc/start.ts';
import { proposerSettings } from '../../services/proposer/config.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { configurationId } from '#shared/host/configuration.ts';
import type { RolePorts, RunningRole } from '#shared/host/host.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { eventually } from '../support/cluster.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { createCluster } from '../support/init.ts';
import { silentLog } from '../support/silent-log.ts';
import { PROTO } from '../support/reflect.ts';
import { authorityOf, rightPair } from '../support/certificates.ts';

export const CLUSTER = 'test';
export const SECRET = 'the-secret-of-this-cluster';

const DESCRIPTORS = join(PROTO, 'baseline.binpb');

const SHAPE = { acceptors: 3, proposers: 2, learners: 2 };
/** The members that run. Proposer 2 and learner 2 exist only in the settings, so that a test can act as them. */
const RUNNING = ['acceptor/1', 'acceptor/2', 'acceptor/3', 'proposer/1', 'learner/1'];

export interface RolesOptions {
  /** Whether to use TLS. Default true. Without TLS, the members share a secret. */
  readonly tls?: boolean;
  /** Extra settings for every role. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Whether acceptor 1 serves reflection. Default false. */
  readonly reflection?: boolean;
  /** Whether the learner serves the default store. Default false. */
  readonly store?: boolean;
}

export class Roles {
  readonly authority: Pair;
  readonly members: readonly Member[];
  readonly fatals: string[] = [];
  readonly #options: RolesOptions;
  readonly #claim: PortClaim;
  readonly #directory: string;
  readonly #disks = new Map<string, MemoryDisk>();
  readonly #running = new Map<string, RunningRole>();
  readonly #pairs = new Map<string, Promise<Pair>>();

  private constructor(authority: Pair, claim: PortClaim, options: RolesOptions) {
    this.authority = authority;
    this.#claim = claim;
    this.#options = options;
    this.#directory = mkdtempSync(join(tmpdir(), 'synod-hostile-'));
    this.members = layout(SHAPE, claim.base, this.#directory);
  }

  /** Starts all roles, and waits until they are ready. */
  static async start(options: RolesOptions = {}): Promise<Roles> {
    const roles = new Roles(await authorityOf(CLUSTER), await claimPortBase(), options);
    await Promise.all(RUNNING.map((name) => roles.run(name)));
    await roles.#create();
    for (const name of RUNNING) await roles.ready(name);
    return roles;
  }

  async #create(): Promise<void> {
    const acceptors = new Map(this.members.flatMap(({ role, id, grpc }) => (role === 'acceptor' ? [[id, grpc]] : [])));
    const files = this.#tls ? await this.files('operator/init') : undefined;
    const tls = files && { ca: files['tls.ca'], cert: files['tls.cert'], key: files['tls.key'] };
    await createCluster(CLUSTER, acceptors, { tls, secret: SECRET });
  }

  get #tls(): boolean {
    return this.#options.tls ?? true;
  }

  /** Looks up a member by a name such as `acceptor/1`. */
  member(name: string): Member {
    const found = this.members.find(({ role, id }) => `${role}/${id}` === name);
    if (found === undefined) throw new Error(`there is no ${name}`);
    return found;
  }

  /** Returns the certificate and key for a member or user, as `synodctl cert` would issue them. */
  pair(name: string): Promise<Pair> {
    const made = this.#pairs.get(name) ?? rightPair(this.authority, CLUSTER, name);
    this.#pairs.set(name, made);
    return made;
  }

  /** Writes the TLS files for a name, and returns the settings that point to them. */
  async files(name: string): Promise<Readonly<Record<'tls.ca' | 'tls.cert' | 'tls.key', string>>> {
    const { certificate, key } = await this.pair(name);
    const write = (end: string, text: string): string => {
      const path = join(this.#directory, `${name.replace('/', '-')}.${end}`);
      writeFileSync(path, text);
      return path;
    };
    return {
      'tls.ca': write('ca', this.authority.certificate),
      'tls.cert': write('crt', certificate),
      'tls.key': write('key', key),
    };
  }

  async run(name: string): Promise<void> {
    const { role, id, grpc, http, etcd, data = '' } = this.member(name);
    const list = (of: Role): string =>
      this.members.flatMap((each) => (each.role === of ? [`${each.id}=${each.grpc}`] : [])).join(',');
    const given = {
      cluster: CLUSTER,
      id: String(id),
      listen: grpc,
      http,
      acceptors: list('acceptor'),
      proposers: list('proposer'),
      learners: list('learner'),
      'log.level': 'silent',
      ...(this.#tls ? await this.files(name) : { secret: SECRET }),
      ...(this.#options.store === true && etcd !== undefined ? { 'etcd.listen': etcd } : {}),
      ...this.#options.settings,
    };
    const ports: RolePorts = {
      log: silentLog,
      // Only one role serves reflection, because loading the descriptors is slow.
      ...(name === 'acceptor/1' && this.#options.reflection === true ? { reflectionFile: DESCRIPTORS } : {}),
      onFatal: (reason, error) => this.fatals.push(`${reason} ${String(error)}`),
      onRefused: (reason) => this.fatals.push(reason),
    };
    this.#running.set(name, await this.#start(role, { ...given, data }, ports));
  }

  #start(role: Role, given: Record<string, string>, ports: RolePorts): Promise<RunningRole> {
    const { data, ...proposer } = given;
    if (role === 'proposer') return startProposer(proposerSettings.parse(proposer), ports);
    if (role === 'learner') return startLearner(learnerSettings.parse(given), ports);
    const disk = this.#disks.get(data ?? '')?.kill() ?? new MemoryDisk();
    this.#disks.set(data ?? '', disk);
    const small = { 'journal.segment.bytes': 256 * 1024, 'journal.bytes.max': 16 * 1024 * 1024 };
    // Set `trim.holders` to 1, because only one of the two listed learners runs.
    return startAcceptor({ ...acceptorSettings.parse(given), ...small, 'trim.holders': 1 }, disk, ports);
  }

  async end(name: string): Promise<void> {
    await this.#running.get(name)?.stop(0);
    this.#running.delete(name);
  }

  /** Waits until a role is ready. */
  async ready(name: string): Promise<void> {
    let lastResponse = '';
    const isReady = async (): Promise<boolean> => {
      const { code, text } = await this.page(name, '/readyz');
      lastResponse = text;
      return code === 200;
    };
    await eventually(`${name} is ready`, isReady).catch((error: unknown) => {
      throw new Error(`${String(error)}; it says ${lastResponse}`);
    });
  }

  /** Gets an HTTP endpoint of a member, optionally with a client certificate. The code is 0 if the connection fails. */
  page(name: string, path: string, pair?: Pair): Promise<{ readonly code: number; readonly text: string }> {
    const url = `${this.#tls ? 'https' : 'http'}://${this.member(name).http}${path}`;
    return new Promise((resolve) => {
      const shown = pair === undefined ? {} : { cert: pair.certificate, key: pair.key };
      const options = { agent: false as const, ca: this.authority.certificate, ...shown };
      const request = (this.#tls ? get : getPlain)(url, options, (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (part: string) => (text += part));
        response.on('end', () => {
          resolve({ code: response.statusCode ?? 0, text });
        });
      });
      request.on('error', ({ message }) => {
        resolve({ code: 0, text: message });
      });
    });
  }

  async stop(): Promise<void> {
    for (const name of [...this.#running.keys()].reverse()) await this.end(name);
    await this.#claim.release();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** Returns the request header that a member would send, given a name such as `learner/1`. */
export function headerOf(name: string): Header {
  const [role, id] = name.split('/');
  return {
    cluster: CLUSTER,
    configuration: configurationId(CLUSTER, [1, 2, 3], 'majority'),
    role: role as Header['role'],
    id: Number(id),
    incarnation: role === 'proposer' ? 'a1'.repeat(8) : undefined,
  };
}
