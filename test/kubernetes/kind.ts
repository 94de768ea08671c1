/**
 * Runs the three-node kind cluster of deploy/kubernetes/kind, under a separate name so that it leaves the user's own
 * cluster alone.
 */
import { mkdirSync } from 'node:fs';
import { isInstalled } from './platform.ts';
import type { Platform, PlatformOptions } from './platform.ts';
import { attempt, run } from './run.ts';

const script = (name: string): string[] => ['env', 'SYNOD_KIND_CLUSTER=synod-test', `deploy/kubernetes/kind/${name}`];

/** Returns the kind platform, or undefined unless kind is installed and Docker or podman is running. */
export async function findKind({ state, build }: PlatformOptions): Promise<Platform | undefined> {
  const engine = isInstalled('kind') ? await findEngine() : undefined;
  if (engine === undefined) return undefined;
  return {
    name: 'kind',
    needs: [],
    images: { prometheus: 'prom/prometheus:v3.5.0', s3: 'chrislusf/seaweedfs:4.18' },
    async start() {
      mkdirSync(state, { recursive: true });
      await run([...script('up.sh'), '--no-install', ...(build ? [] : ['--no-build'])]);
    },
    async stop() {
      await run(script('down.sh'));
    },
    towardsApi: (command) => [...command],
    onNode: (node, command) => [engine, 'exec', node, ...command],
  };
}

async function findEngine(): Promise<string | undefined> {
  for (const engine of ['docker', 'podman'].filter(isInstalled))
    if ((await attempt([engine, 'info'])).code === 0) return engine;
  return undefined;
}
