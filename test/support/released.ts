/** Unpacks data directories that earlier releases wrote (test/upgrade/released), and runs the current build on them. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster } from '../../services/local/cluster.ts';
import { learnersIn } from '../../services/local/data-directory.ts';
import { ROOT, main, scratch } from './cluster.ts';

export const released = (name: string): string => join(ROOT, 'test/upgrade/released', name);

export class Folder {
  readonly path: string;
  readonly data: string;
  readonly #remove: () => void;
  #cluster: Cluster | undefined;

  constructor(archive: string) {
    ({ path: this.path, remove: this.#remove } = scratch());
    this.data = join(this.path, 'data');
    execFileSync('tar', ['-xzf', released(archive), '--no-same-owner', '-C', this.path]);
  }

  /**
   * Starts the cluster, or restarts it if it is running. Members that exit are not restarted, so that a crash fails the
   * test.
   */
  async start(portBase: number | 'free' = 'free'): Promise<Cluster> {
    await this.#cluster?.stop();
    this.#cluster = await startCluster({
      data: this.data,
      portBase,
      learners: learnersIn(this.data)!,
      restart: false,
      roleCommand: (role) => ({ command: process.execPath, arguments: [main(role)] }),
    });
    // Wait for every member explicitly: `startCluster` succeeds even if a member rejects its data directory.
    await this.#cluster.ready(this.#cluster.members);
    return this.#cluster;
  }

  async remove(): Promise<void> {
    await this.#cluster?.stop();
    this.#remove();
  }
}
