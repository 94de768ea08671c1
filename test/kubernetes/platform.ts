/** A real Kubernetes, which has the image synod:kind and a default StorageClass. */
import { spawnSync } from 'node:child_process';

export interface Platform {
  readonly name: string;
  /** Programs that must be on the PATH. */
  readonly needs: readonly string[];
  readonly images: { readonly prometheus: string; readonly s3: string };
  /** Builds the image, and starts Kubernetes. One that was kept is taken as it is. */
  start(): Promise<void>;
  stop(): Promise<void>;
  /** A command line under which a program reaches the API server. */
  towardsApi(command: readonly string[]): string[];
  /** A command line under which a program runs on a node. */
  onNode(node: string, command: readonly string[]): string[];
}

export interface PlatformOptions {
  /** For images, which stay between runs, and for `state`. */
  readonly folder: string;
  /** The folder of this Kubernetes, where it writes `kubeconfig`. */
  readonly state: string;
  readonly build: boolean;
  /** It outlives this process. */
  readonly keep: boolean;
}

export const IMAGE = 'synod:kind';

export const isInstalled = (program: string): boolean =>
  spawnSync('sh', ['-c', 'command -v "$0"', program]).status === 0;
