/**
 * One simulated machine: a network namespace, a disk, and the members that run there as docs/run/deploy.md describes.
 */
import type { ChildProcess } from 'node:child_process';
import { closeSync, cpSync, existsSync, mkdirSync, openSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { ROLES } from '#shared/client/local-ports.ts';
import type { RoleName } from '#shared/client/local-ports.ts';
import { ROOT } from '../support/cluster.ts';
import { end } from './namespace.ts';
import type { Namespace } from './namespace.ts';

export interface HostOptions {
  readonly id: number;
  readonly site: string;
  readonly address: string;
  readonly namespace: Namespace;
  /** The directory of `synodctl init`, on the operator's machine. */
  readonly clusterDir: string;
  /** A new directory, for the host's settings, data and log. */
  readonly disk: string;
}

export class Host {
  /** The host's id, which is also the id of each member on it. */
  readonly id: number;
  readonly site: string;
  readonly address: string;
  readonly namespace: Namespace;
  readonly #clusterDir: string;
  readonly #disk: string;
  readonly #processes = new Map<RoleName, ChildProcess>();

  constructor({ id, site, address, namespace, clusterDir, disk }: HostOptions) {
    this.id = id;
    this.site = site;
    this.address = address;
    this.namespace = namespace;
    this.#clusterDir = clusterDir;
    this.#disk = disk;
    mkdirSync(disk, { mode: 0o700 });
  }

  /** The roles for which the cluster's directory has a member with this host's id. */
  get roles(): RoleName[] {
    return ROLES.filter((role) => existsSync(join(this.#clusterDir, `${role}-${this.id}`)));
  }

  /** Everything that the host's members have logged, across restarts. */
  get log(): string {
    return existsSync(this.#logFile) ? readFileSync(this.#logFile, 'utf8') : '';
  }

  /**
   * Copies these members' directories to the host, and runs them in one `synod node` process. The default is all roles
   * that are not running. To pause or kill one role alone later, start it with its own call.
   */
  start(roles: readonly RoleName[] = this.roles.filter((role) => this.pid(role) === undefined)): void {
    if (roles.length === 0 || roles.some((role) => this.pid(role) !== undefined))
      throw new Error(`host ${this.id} has nothing to start, or runs one of ${roles.join()} already`);
    const names = roles.map((role) => `${role}-${this.id}`);
    for (const name of names) cpSync(join(this.#clusterDir, name), join(this.#disk, name), { recursive: true });
    const node = [join(ROOT, 'bin/synod.mjs'), 'node', '--members', names.join(), '--data', join(this.#disk, 'data')];
    const log = openSync(this.#logFile, 'a');
    const child = this.namespace.spawn([process.execPath, ...node], { cwd: this.#disk, stdio: ['ignore', log, log] });
    closeSync(log);
    for (const role of roles) this.#processes.set(role, child);
  }

  /**
   * Returns the pid of a role's process, or undefined if it is not running. Members are never restarted automatically.
   */
  pid(role: RoleName): number | undefined {
    const child = this.#processes.get(role);
    return child?.exitCode === null && child.signalCode === null ? child.pid : undefined;
  }

  /** Kills one role, or all of them, and waits for the exit. The data remains, so `start` can restart them. */
  async kill(role?: RoleName, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    await Promise.all(this.#select(role).map((child) => end(child, signal)));
  }

  pause(role?: RoleName): void {
    for (const child of this.#select(role)) child.kill('SIGSTOP');
  }

  resume(role?: RoleName): void {
    for (const child of this.#select(role)) child.kill('SIGCONT');
  }

  /** Kills the host's members and deletes their data. */
  async wipe(): Promise<void> {
    await this.kill();
    rmSync(join(this.#disk, 'data'), { recursive: true, force: true });
  }

  get #logFile(): string {
    return join(this.#disk, 'members.log');
  }

  #select(role: RoleName | undefined): ChildProcess[] {
    if (role === undefined) return [...new Set(this.#processes.values())];
    const child = this.#processes.get(role);
    if (child === undefined || [...this.#processes.values()].filter((other) => other === child).length > 1)
      throw new Error(`the ${role} of host ${this.id} has no process of its own: start it with start(['${role}'])`);
    return [child];
  }
}
