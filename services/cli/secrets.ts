/**
 * On Kubernetes, `synodctl init` stores the cluster's record, settings and certificates in Secrets of its pod's
 * namespace. The Secrets are in no manifest, so they survive the deletion of the workloads.
 */
import { randomBytes } from 'node:crypto';
import * as z from 'zod';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { CORE, bodyOf, find } from '#shared/process/kubernetes.ts';
import type { Api } from '#shared/process/kubernetes.ts';
import { UsageError } from '#shared/base/usage.ts';
import { AUTHORITY } from '#shared/ops/cert/keys.ts';
import type { Files, Holder } from '#shared/ops/cert/keys.ts';
import { addressesOf, parseMembers } from '#shared/ops/directory/members.ts';
import { RECORD_FILE, formatRecord, parseRecord } from '#shared/ops/directory/record.ts';
import type { ClusterRecord } from '#shared/ops/directory/record.ts';
import { OPERATOR, RECORD, RECORD_REMEDY } from '#shared/ops/directory/site.ts';
import type { Settings, Site } from '#shared/ops/directory/site.ts';

/**
 * The default name of the record's Secret. If the actual name has a prefix or a suffix, all other names get them too.
 */
const USUAL_RECORD = 'synod-init';
const SETTINGS = 'cluster';
/**
 * Stands for the Secret `synod-console`, which holds the console's access token. Without it, the console would generate
 * a token and print it into the pod's log.
 */
const TOKEN = 'token';

const secret = z.looseObject({
  metadata: z.looseObject({ resourceVersion: z.string() }),
  data: z.record(z.string(), z.string()).default({}),
});
type Secret = z.output<typeof secret>;

export interface SecretsOptions {
  readonly api: Api;
  readonly namespace: string;
  /** The name of the record's Secret. */
  readonly record: string;
  /** The list of acceptors, in the form of SYNOD_ACCEPTORS. */
  readonly acceptors: string | undefined;
  /** Further hosts for the certificates of all members. */
  readonly hosts: readonly string[];
  /** The identity in the console's certificate, such as `reader/console`. */
  readonly console: string;
}

export class Secrets implements Site {
  readonly acceptors: ReadonlyMap<number, string>;
  readonly holders: readonly Holder[];
  settings: Settings = {};
  record: ClusterRecord | undefined;
  readonly #options: SecretsOptions;
  /** Each Secret as it was last read or written; undefined if it did not exist. */
  readonly #seen = new Map<string, Secret | undefined>();

  static async open(options: SecretsOptions): Promise<Secrets> {
    const secrets = new Secrets(options);
    secrets.settings = await secrets.read(SETTINGS);
    const text = (await secrets.read(RECORD))[RECORD_FILE];
    if (text !== undefined) secrets.record = parseRecord(text, secrets.where(RECORD), RECORD_REMEDY);
    return secrets;
  }

  private constructor(options: SecretsOptions) {
    if (!options.record.includes(USUAL_RECORD))
      throw new UsageError(`--secret must have ${USUAL_RECORD} in it, not ${JSON.stringify(options.record)}`);
    this.#options = options;
    this.acceptors = addressesOf(parseMembers('acceptor', options.acceptors, 'SYNOD_ACCEPTORS'));
    const { namespace } = options;
    const domains = ['', `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.cluster.local`];
    // All pods of a role mount the same Secret, so one certificate must fit them all. It also names `synod-metrics` for
    // Prometheus, which calls pods by IP address, and `localhost` for a port-forward.
    const member = (role: string, ...services: string[]): Holder => ({
      name: role,
      id: role,
      hosts: [
        `*.${this.#named(`${role}s`)}.${namespace}.svc.cluster.local`,
        ...services.flatMap((service) => domains.map((domain) => this.#named(service) + domain)),
        ...['synod-metrics', 'localhost', ...options.hosts],
      ],
    });
    this.holders = [
      member('acceptor'),
      member('proposer', 'propose'),
      member('learner', 'read'),
      { name: OPERATOR, id: 'operator/ctl', hosts: [] },
      { name: 'scaler', id: 'operator/scaler', hosts: [] },
      { name: 'client', id: 'client/example', hosts: [] },
      { name: 'console', id: options.console, hosts: [] },
      { name: 'prometheus', id: 'reader/prometheus', hosts: [] },
    ];
  }

  get reset(): string {
    return `delete the Secrets ${this.#nameOf(RECORD)} and ${this.#nameOf(SETTINGS)}, and run this again`;
  }

  where(name: string): string {
    return `the Secret ${this.#nameOf(name)}`;
  }

  names(): string[] {
    return this.holders.map(({ name }) => name);
  }

  async read(name: string): Promise<Files> {
    const found = await this.#call(name, 'read', (path) => find(this.#options.api, path, secret));
    this.#seen.set(name, found);
    const entries = Object.entries(found?.data ?? {});
    return Object.fromEntries(entries.map(([file, text]) => [file, Buffer.from(text, 'base64').toString()]));
  }

  write(name: string, files: Files): Promise<void> {
    return this.#apply(name, { ...this.#seen.get(name)?.data, ...encoded(files) });
  }

  async append(text: string): Promise<void> {
    const { 'ca.crt': ca = '' } = await this.read(AUTHORITY);
    await this.write(AUTHORITY, { 'ca.crt': ca + text });
  }

  async save(record: ClusterRecord): Promise<void> {
    if (record !== this.record) await this.write(RECORD, { [RECORD_FILE]: formatRecord(record) });
    this.record = record;
  }

  async publish(settings: Settings): Promise<undefined> {
    if (!('SYNOD_TOKEN' in (await this.read(TOKEN))))
      await this.write(TOKEN, { SYNOD_TOKEN: randomBytes(32).toString('hex') });
    const names = new Set([...Object.keys(settings), ...Object.keys(this.settings)]);
    if ([...names].some((name) => settings[name] !== this.settings[name]))
      await this.#apply(SETTINGS, encoded(settings));
  }

  usage(): string[] {
    const { namespace } = this.#options;
    const [propose, read] = ['propose', 'read'].map((service) => `${this.#named(service)}.${namespace}`);
    return [
      `  kubectl -n ${namespace} exec deployment/${this.#named('ctl')} -- synod ctl status`,
      `Programs use ${propose}:7201 and ${read}:7301, with the files of ${this.where('client')}. With a store:`,
      `  etcdctl --endpoints https://${read}:2379 --cacert ca.crt --cert tls.crt --key tls.key put greeting hello`,
    ];
  }

  /**
   * Creates or updates a Secret. It is created by a server-side apply, because only then can an RBAC Role restrict
   * creation to certain names. A random field manager makes the apply conflict if a concurrent init has created the
   * Secret. An update conflicts through its `resourceVersion`.
   */
  async #apply(name: string, data: Files): Promise<void> {
    const old = this.#seen.get(name);
    const object = { apiVersion: 'v1', kind: 'Secret', metadata: { name: this.#nameOf(name) }, ...old, data };
    const written = await this.#call(name, 'written', async (path) => {
      const { api } = this.#options;
      const manager = `synod-init-${randomBytes(4).toString('hex')}`;
      const answer = await (old === undefined
        ? api('PATCH', `${path}?fieldManager=${manager}`, object)
        : api('PUT', path, object));
      return secret.parse(bodyOf(answer));
    });
    this.#seen.set(name, written);
  }

  async #call<T>(name: string, what: 'read' | 'written', call: (path: string) => Promise<T>): Promise<T> {
    try {
      return await call(`${CORE}/secrets/${this.#nameOf(name)}`);
    } catch (error) {
      const text = `${this.where(name)} cannot be ${what}: ${messageOf(error)}`;
      throw new SynodError('UNAVAILABLE', text, what === 'read' ? 'none' : 'unknown', error);
    }
  }

  #nameOf(name: string): string {
    if (name === RECORD) return this.#options.record;
    if (name === TOKEN) return this.#named('console');
    return this.#named(name === AUTHORITY || name === SETTINGS ? name : `${name}-tls`);
  }

  /** Returns the name of a Kubernetes object: `read` becomes `team-synod-read` if the record is `team-synod-init`. */
  #named(name: string): string {
    return this.#options.record.replace(USUAL_RECORD, `synod-${name}`);
  }
}

function encoded(files: Files): Files {
  return Object.fromEntries(Object.entries(files).map(([file, text]) => [file, Buffer.from(text).toString('base64')]));
}
