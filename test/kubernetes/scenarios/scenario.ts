import type { Installer } from '../installers.ts';
import type { Kube } from '../kube.ts';
import type { Load } from '../load.ts';

export interface World {
  readonly kube: Kube;
  readonly load: Load;
  readonly installer: Installer;
}

/** It begins and ends with a healthy cluster of three acceptors. After it, main.ts checks every write. */
export interface Scenario {
  readonly name: string;
  /** The cluster is down for a while. In any other scenario, no write may fail. */
  readonly isOutage?: true;
  run(world: World): Promise<void>;
}

export function note(line: string): void {
  process.stdout.write(`   ${line}\n`);
}
