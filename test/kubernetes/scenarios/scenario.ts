import type { Installer } from '../installers.ts';
import type { Kube } from '../kube.ts';
import type { Load } from '../load.ts';

export interface World {
  readonly kube: Kube;
  readonly load: Load;
  readonly installer: Installer;
}

/** One step of the end-to-end test. It begins and ends with a healthy cluster, and main.ts then checks every write. */
export interface Scenario {
  readonly name: string;
  /** Set if the scenario takes the cluster down for a while. In all other scenarios, no write may fail. */
  readonly isOutage?: true;
  run(world: World): Promise<void>;
}

export function note(line: string): void {
  process.stdout.write(`   ${line}\n`);
}
