/** A real Kubernetes that has the image synod:kind and a default StorageClass. */
import { spawnSync } from 'node:child_process';

export interface Platform {
  readonly name: string;
  /** Programs that must be on the PATH. */
  readonly needs: readonly string[];
  readonly images: { readonly prometheus: string; readonly s3: string };
  /** Builds the image and starts Kubernetes. A cluster left by `--keep` is reused. */
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Wraps a command so that it can reach the API server. */
  towardsApi(command: readonly string[]): string[];
  /** Wraps a command so that it runs on a node. */
  onNode(node: string, command: readonly string[]): string[];
}

export interface PlatformOptions {
  /** The directory for `state`, and for images that are cached between runs. */
  readonly directory: string;
  /** The directory for this cluster's own files, including `kubeconfig`. */
  readonly state: string;
  readonly build: boolean;
  /** Whether Kubernetes keeps running after this process exits. */
  readonly keep: boolean;
}

export const IMAGE = 'synod:kind';

export const isInstalled = (program: string): boolean =>
  spawnSync('sh', ['-c', 'command -v "$0"', program]).status === 0;
