/** The chart, rendered by `helm template`. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';

export const CHART = 'deploy/helm/synod';

/** An object of any kind. */
export interface KubeObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
  };
}

export interface Release {
  readonly name?: string;
  readonly namespace?: string;
  /** The directory of another chart to render, such as one that depends on Synod's. */
  readonly chart?: string;
  /** As for `--set`: `acceptors.replicas=5`. */
  readonly values?: readonly string[];
}

/** The objects of an install, without the test. Throws with Helm's words where it refuses. */
export function render(root: string, release: Release): KubeObject[] {
  const { name = 'synod', namespace = 'synod', chart = join(root, CHART), values = [] } = release;
  const flags = ['--namespace', namespace, '--skip-tests', ...values.flatMap((each) => ['--set', each])];
  const { status, stdout, stderr, error } = spawnSync('helm', ['template', name, chart, ...flags], {
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`helm template: ${error?.message ?? stderr}`);
  return parseObjects(stdout);
}

export function parseObjects(text: string): KubeObject[] {
  return parseAllDocuments(text).flatMap((document) => {
    if (document.errors[0] !== undefined) throw document.errors[0];
    return (document.toJS() as KubeObject | null) ?? [];
  });
}

/** `StatefulSet/synod-acceptor` */
export function nameOf({ kind, metadata }: KubeObject): string {
  return `${kind}/${metadata.name}`;
}
