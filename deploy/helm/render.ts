/** Renders the Helm chart with `helm template`, and parses the result. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';

export const CHART = 'deploy/helm/synod';

/** A Kubernetes object of any kind. */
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
  /** Values in the format of `--set`, such as `acceptors.replicas=5`. */
  readonly values?: readonly string[];
}

/**
 * Returns the objects that an install would create, without the chart's test. Throws with Helm's error output if
 * rendering fails.
 */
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

/** Returns an object's kind and name, such as `StatefulSet/synod-acceptor`. */
export function nameOf({ kind, metadata }: KubeObject): string {
  return `${kind}/${metadata.name}`;
}
