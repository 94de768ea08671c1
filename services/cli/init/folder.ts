/**
 * What init makes, in a folder: `init.json`, `cluster.env`, `authority/`, and for each holder a folder with all that it needs to run. So a
 * machine or a container is given its own folders, and no others.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync } from 'node:fs';
import { isIP } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import { ROLES } from '../../../shared/client/local-ports.ts';
import type { RoleName } from '../../../shared/client/local-ports.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '../../../shared/paxos/quorum/quorum.ts';
import { makeFolder, replaceFile } from '../../../shared/process/files.ts';
import { shellText } from '../../../shared/ops/text.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { pemIn, textIn } from '../../../shared/ops/cert/read.ts';
import { addressesOf, isOnLoopback, learnersBeside, membersOf } from './members.ts';
import type { Member } from './members.ts';
import { OPERATOR, RECORD } from './site.ts';
import type { Files, Holder, Settings, Site } from './site.ts';

const FILES = ['init.json', 'ca.crt', 'ca.key', 'tls.crt', 'tls.key'];
const ETCD_PORT = 2_379;
/** The second learner of a host serves the store at 22379, and the sixth at 62379. */
const STORES_MAX = 6;

export interface FolderOptions extends Readonly<Partial<Record<`${RoleName}s`, string>>> {
  readonly dir: string;
  /** Further hosts for the certificates of all members. */
  readonly hosts: readonly string[];
  /** The id of the console. */
  readonly console: string;
}

export class Folder implements Site {
  readonly acceptors: ReadonlyMap<number, string>;
  readonly learners: number;
  readonly holders: readonly Holder[];
  readonly settings: Settings;
  readonly reset = 'give another --dir';
  readonly #dir: string;
  readonly #lists: Settings;
  readonly #members: readonly Member[];
  /** The text of the record, as this process has last seen it. */
  #record: string | undefined;

  /** Lists that are not given are those of `cluster.env`. Throws UsageError for a wrong one. */
  constructor(options: FolderOptions) {
    this.#dir = resolve(options.dir);
    this.settings = parseEnv(textIn(join(this.#dir, 'cluster.env')) ?? '') as Settings;
    const lists: Record<string, string> = {};
    const members: Member[] = [];
    for (const role of ROLES) {
      const [name, flag] = [`SYNOD_${role.toUpperCase()}S`, options[`${role}s`]];
      const given = flag ?? this.settings[name] ?? (role === 'learner' ? learnersBeside(members) : undefined);
      lists[name] = given ?? '';
      members.push(...membersOf(role, given, given === flag ? `--${role}s` : `${name} of cluster.env`));
    }
    this.#members = members;
    this.learners = members.filter(({ role }) => role === 'learner').length;
    this.#lists = lists;
    this.acceptors = addressesOf(this.#members.filter(({ role }) => role === 'acceptor'));
    if (options.acceptors !== undefined && (this.acceptors.size < ACCEPTORS_MIN || this.acceptors.size > ACCEPTORS_MAX))
      throw new UsageError(
        `--acceptors names ${this.acceptors.size}; a cluster has ${ACCEPTORS_MIN} to ${ACCEPTORS_MAX}`,
      );
    this.holders = this.#members.every(isOnLoopback)
      ? []
      : [
          ...this.#members.map((member) => ({
            name: nameOf(member),
            id: `${member.role}/${member.id}`,
            hosts: [member.host, ...options.hosts],
          })),
          { name: OPERATOR, id: 'operator/admin', hosts: [] },
          { name: 'client', id: 'client/app', hosts: [] },
          { name: 'console', id: options.console, hosts: [] },
          { name: 'prometheus', id: 'reader/prometheus', hosts: [] },
        ];
  }

  where(name: string): string {
    return join(this.#dir, name === RECORD ? 'init.json' : name);
  }

  read(name: string): Promise<Files> {
    const folder = name === RECORD ? this.#dir : this.where(name);
    const found = FILES.flatMap((file) => {
      const text = (file === 'init.json' ? textIn : pemIn)(join(folder, file));
      return text === undefined ? [] : [[file, text] as const];
    });
    const files = Object.fromEntries(found);
    if (name === RECORD) this.#record = files['init.json'];
    return Promise.resolve(files);
  }

  write(name: string, files: Files): Promise<void> {
    if (name === RECORD) {
      if (textIn(this.where(RECORD)) !== this.#record)
        throw new SynodError('ABORTED', `another init has changed ${this.where(RECORD)}`);
      this.#record = files['init.json'];
    }
    for (const [file, text] of Object.entries(files)) this.#put(name === RECORD ? file : join(name, file), text);
    return Promise.resolve();
  }

  publish(settings: Settings): Promise<string | undefined> {
    const hasTls = this.holders.length > 0;
    const secret = hasTls
      ? undefined
      : (this.settings['SYNOD_SECRET']?.split(',')[0] ?? randomBytes(32).toString('hex'));
    const shared = withSettings(textIn(join(this.#dir, 'cluster.env')) ?? HEAD_OF_SHARED, {
      ...settings,
      ...this.#lists,
      SYNOD_SECRET: secret,
    });
    this.#put('cluster.env', shared);
    // Relative to the member's folder, wherever that is copied to.
    const tls = hasTls ? { SYNOD_TLS_CA: 'ca.crt', SYNOD_TLS_CERT: 'tls.crt', SYNOD_TLS_KEY: 'tls.key' } : {};
    const forMember = (own: Settings): string => withSettings(HEAD + shared.replace(/^#.*\n/gm, ''), own);
    for (const member of this.#members)
      this.#put(join(nameOf(member), 'member.env'), forMember({ ...this.#ownOf(member), ...tls }));
    const stores = this.#members.flatMap((member) => this.#storeOf(member) ?? []);
    const endpoints = [
      ...this.#members.map(({ role, address }) => `${role}=${address}`),
      ...stores.map((address) => `store=${address}`),
    ].join();
    const caller = { SYNOD_ENDPOINTS: endpoints, SYNOD_SECRET: secret };
    for (const name of ['console', OPERATOR])
      this.#put(join(name, 'member.env'), withSettings(HEAD, { ...settings, ...caller, ...tls }));
    const at = (name: string, file: string): string | undefined => (hasTls ? join(this.#dir, name, file) : undefined);
    const forShell = Object.entries({
      ...caller,
      SYNOD_TLS_CA: at(OPERATOR, 'ca.crt'),
      SYNOD_TLS_CERT: at(OPERATOR, 'tls.crt'),
      SYNOD_TLS_KEY: at(OPERATOR, 'tls.key'),
      ETCDCTL_ENDPOINTS: stores.map((address) => `${hasTls ? 'https' : 'http'}://${address}`).join(),
      ETCDCTL_CACERT: at('client', 'ca.crt'),
      ETCDCTL_CERT: at('client', 'tls.crt'),
      ETCDCTL_KEY: at('client', 'tls.key'),
    }).map(([name, value]) => (value === undefined ? `unset ${name}\n` : `export ${name}=${shellText(value)}\n`));
    this.#put('connect.sh', HEAD + forShell.join(''));
    return Promise.resolve(secret);
  }

  usage(): string[] {
    return [`  . ${shellText(join(this.#dir, 'connect.sh'))}`, '  synodctl status', '  etcdctl put greeting hello'];
  }

  #ownOf(member: Member): Settings {
    // On its own machine a name may stand for a loopback address, as Debian has it.
    const host = isIP(member.host) === 0 && !isOnLoopback(member) ? '0.0.0.0' : member.address.replace(/:\d+$/, '');
    const store = this.#storeOf(member);
    return {
      SYNOD_ID: String(member.id),
      SYNOD_LISTEN: `${host}:${member.port}`,
      ...(store && { SYNOD_ETCD_LISTEN: store.replace(/^.*(?=:)/, host), SYNOD_ETCD_URL: store }),
    };
  }

  /** Where a learner serves the store. */
  #storeOf(member: Member): string | undefined {
    const nth =
      1 + this.#members.filter(({ role, host }) => role === 'learner' && host === member.host).indexOf(member);
    if (nth === 0 || nth > STORES_MAX) return undefined;
    return member.address.replace(/\d+$/, `${nth === 1 ? '' : nth}${ETCD_PORT}`);
  }

  #put(file: string, text: string): void {
    const path = join(this.#dir, file);
    if (textIn(path) === text) return;
    try {
      makeFolder(dirname(path));
      chmodSync(this.#dir, 0o700);
      // The folder may lie in a checkout, and has keys.
      const ignore = join(this.#dir, '.gitignore');
      if (textIn(ignore) === undefined) replaceFile(ignore, '*\n');
      replaceFile(path, text);
      // In a container, Prometheus is another user, in our group. Only a mount leads past the mode of the folder above.
      if (dirname(file) === 'prometheus') {
        chmodSync(dirname(path), 0o750);
        chmodSync(path, 0o640);
      }
    } catch (error) {
      throw new SynodError('FAILED_PRECONDITION', `${path} cannot be written: ${messageOf(error)}`);
    }
  }
}

const HEAD = '# Made by synodctl init from cluster.env, and written over each time.\n';
const HEAD_OF_SHARED = '# The settings that all members share. After a change, run synodctl init again.\n';

function nameOf({ role, id }: Member): string {
  return `${role}-${id}`;
}

/** The text of a file of variables with these set, or without those that are undefined. Other lines stay. */
function withSettings(text: string, settings: Readonly<Record<string, string | undefined>>): string {
  let lines = text.trimEnd().split(/\r?\n/);
  for (const [name, value] of Object.entries(settings)) {
    const at = lines.findIndex((line) => line.startsWith(`${name}=`));
    lines = lines.filter((line) => !line.startsWith(`${name}=`));
    if (value !== undefined) lines.splice(at < 0 ? lines.length : at, 0, `${name}=${value}`);
  }
  return `${lines.join('\n')}\n`;
}
