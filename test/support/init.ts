/** Creates the cluster of acceptors that a test has started, as `synodctl init` does. */
import { initialise } from '#shared/ops/init.ts';
import type { InitOptions } from '#shared/ops/init.ts';

/** Resolves when all acceptors have stored their roster. */
export function createCluster(
  cluster: string,
  acceptors: InitOptions['acceptors'],
  credentials: InitOptions['credentials'] = {},
): Promise<void> {
  return initialise({ cluster }, { acceptors, credentials, save: () => undefined });
}
