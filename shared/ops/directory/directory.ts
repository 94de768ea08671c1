/**
 * The cluster directory that `synodctl init` creates: `init.json`, `cluster.env`, `authority/`, and one subdirectory
 * per member or user with everything that it needs to run. A machine or container therefore needs only its own
 * subdirectories.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, renameSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { isDeepStrictEqual, parseEnv } from 'node:util';
import { SynodError } from '#shared/base/errors.ts';
import { ROLES } from '#shared/client/local-ports.ts';
import { makeDirectory, replaceFile } from '#shared/process/files.ts';
import { isLoopback } from '#shared/rpc/loopback.ts';
import { KeyDirectory, writing } from '../cert/key-directory.ts';
import { AUTHORITY, PEOPLE, revokeCurrent } from '../cert/keys.ts';
import type { Files, Holder } from '../cert/keys.ts';
import { textIn } from '../cert/read.ts';
import { shellText } from '../text.ts';
import { addressesOf, holderOf, hostOf, nameOf, parseFounders, parseMembers, variableOf } from './members.ts';
import { RECORD_FILE, formatRecord, readRecord } from './record.ts';
import type { ClusterRecord, Member } from './record.ts';
import { SHARED_HEAD, deriveFiles, withSettings } from './settings.ts';
import { RECORD, RECORD_REMEDY } from './site.ts';
import type { Settings, Site } from './site.ts';
import { readOldRecord } from './upgrade/old-records.ts';

export interface DirectoryOptions {
  /** Additional host names to include in the certificates of members. */
  readonly hosts?: readonly string[];
  /** The id in the console's certificate, such as `reader/console`. Default: the id in its existing certificate. */
  readonly console?: string;
}

export class ClusterDirectory extends KeyDirectory implements Site {
  readonly reset = 'give another --dir; after a restore, give --restored in place of --cluster';
  record: ClusterRecord | undefined;
  readonly #options: DirectoryOptions;

  /** Throws FAILED_PRECONDITION if the record is damaged, or if the directory holds the data of members. */
  constructor(dir: string, options: DirectoryOptions = {}) {
    super(resolve(dir), resolve(dir, AUTHORITY));
    this.#options = options;
    this.record = readRecord(this.dir, RECORD_REMEDY) ?? readOldRecord(this.dir, 'give another --dir');
    if (this.record?.quorum !== undefined || this.record?.local !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `${dir} holds the data of members, so give another --dir. Name the directory that a restore has written with --restored. npm start has its certificates in ${join(dir, 'tls')}`,
      );
  }

  /**
   * Opens the keys at `path`. If it is a cluster directory or the `authority/` inside one, returns that cluster
   * directory. Any other path is treated as a standalone authority.
   */
  static openKeys(path: string): KeyDirectory {
    const dir = basename(resolve(path)) === AUTHORITY ? dirname(resolve(path)) : path;
    const isCluster = [RECORD_FILE, 'cluster.env'].some((name) => existsSync(join(dir, name)));
    return isCluster ? new ClusterDirectory(dir) : new KeyDirectory(path);
  }

  get settings(): Settings {
    return parseEnv(textIn(this.where('cluster.env')) ?? '') as Settings;
  }

  get members(): readonly Member[] {
    return this.record?.members ?? [];
  }

  get acceptors(): ReadonlyMap<number, string> {
    return addressesOf(parseMembers('acceptor', this.record?.founders?.acceptors));
  }

  get learners(): number {
    return this.members.filter(({ role }) => role === 'learner').length;
  }

  get hasTls(): boolean {
    const founders = this.record?.founders;
    return founders !== undefined && !parseFounders(founders).every((member) => isLoopback(hostOf(member)));
  }

  get holders(): readonly Holder[] {
    if (!this.hasTls) return [];
    const id = this.#options.console ?? this.found().find(({ name }) => name === 'console')?.id ?? 'reader/console';
    const members = this.members.map((member) => holderOf(member, this.#options.hosts));
    return [...members, ...PEOPLE, { name: 'console', id, hosts: [] }];
  }

  override where(name: string): string {
    return super.where(name === RECORD ? RECORD_FILE : name);
  }

  override write(name: string, files: Files): void {
    super.write(name, files);
    writing(this.dir, () => {
      chmodSync(this.dir, 0o700);
      // The directory contains private keys and may be inside a Git checkout, so make Git ignore it.
      if (!existsSync(this.where('.gitignore'))) replaceFile(this.where('.gitignore'), '*\n');
      // Make Prometheus's files readable by the group: in its container, Prometheus runs as another user in this user's
      // group. The parent directory has mode 0700, so they are reachable only through a mount.
      if (name !== 'prometheus') return;
      chmodSync(this.where(name), 0o750);
      for (const file of Object.keys(files)) chmodSync(join(this.where(name), file), 0o640);
    });
  }

  save(record: ClusterRecord): void {
    if (!isDeepStrictEqual(readRecord(this.dir, RECORD_REMEDY), this.record))
      throw new SynodError('ABORTED', `another command has changed ${this.where(RECORD)}: run this one again`);
    const members = record.members?.toSorted((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role) || a.id - b.id);
    const next = { ...record, ...(members && { members }) };
    if (!isDeepStrictEqual(next, this.record)) this.#put(RECORD_FILE, formatRecord(next));
    this.record = readRecord(this.dir, RECORD_REMEDY);
  }

  /**
   * Revokes the certificate of a removed member and moves its directory to `removed/`. The directory is not deleted,
   * because it may contain a key that the operator supplied.
   */
  async retire(member: Pick<Member, 'role' | 'id'>): Promise<void> {
    const name = nameOf(member);
    if (!existsSync(this.where(name))) return;
    await revokeCurrent(this, name);
    writing(this.where('removed'), () => {
      makeDirectory(this.where('removed'));
      renameSync(this.where(name), join(this.where('removed'), `${name}-${randomBytes(4).toString('hex')}`));
    });
  }

  publish(settings: Settings = {}): string | undefined {
    const founders = this.record?.founders;
    const secret = this.hasTls
      ? undefined
      : (this.settings['SYNOD_SECRET']?.split(',')[0] ?? randomBytes(32).toString('hex'));
    const lists = Object.fromEntries(ROLES.map((role) => [variableOf(role), founders?.[`${role}s`]]));
    this.share({ ...settings, ...lists, SYNOD_SECRET: secret });
    const derived = deriveFiles(this.dir, textIn(this.where('cluster.env')) ?? '', this.members, this.hasTls);
    for (const [file, text] of Object.entries(derived)) this.#put(file, text);
    return secret;
  }

  /** Sets variables in `cluster.env`, or removes those that are undefined. */
  share(settings: Readonly<Record<string, string | undefined>>): void {
    this.#put('cluster.env', withSettings(textIn(this.where('cluster.env')) ?? SHARED_HEAD, settings));
  }

  usage(): string[] {
    return [`  . ${shellText(this.where('connect.sh'))}`, '  synodctl status', '  etcdctl put greeting hello'];
  }

  #put(file: string, text: string): void {
    if (textIn(join(this.dir, file)) !== text) this.write(dirname(file), { [basename(file)]: text });
  }
}
