/** Manifests as a cluster would get them, from `kubectl kustomize` or `helm template`. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { describe } from '@jest/globals';
import type { IStatefulSet } from 'kubernetes-models/apps/v1';
import type { IConfigMap } from 'kubernetes-models/v1';
import { parse } from 'yaml';
import { parseObjects, render } from '../../deploy/helm/render.ts';
import type { KubeObject, Release } from '../../deploy/helm/render.ts';
import { ROOT } from '../support/source.ts';
import type { Role } from './edges.ts';

export { nameOf, parseObjects } from '../../deploy/helm/render.ts';
export type { KubeObject } from '../../deploy/helm/render.ts';

const KUBERNETES = join(ROOT, 'deploy', 'kubernetes');
/** Folders below deploy/kubernetes that are applied as they are, by the name of their rendering. */
export const APPLIED = { base: 'base', kind: 'overlays/kind', production: 'overlays/production' } as const;
export type Applied = keyof typeof APPLIED;

/** Older ones know no components and no `labels`; Debian 12 has such a one. */
const KUSTOMIZE_MAJOR_MIN = 5;

/** What is missing here to render, a line for a person; undefined where nothing is. */
const missing: string | undefined = whatIsMissing();
/** CI installs the programs, so there the tests run and fail. Bodies of skipped tests are run too, and get no objects. */
const isSkipped = missing !== undefined && process.env['CI'] === undefined;
if (isSkipped) process.stderr.write(`skipped: tests of rendered manifests: ${missing}\n`);
export const rendering = isSkipped ? describe.skip : describe;

function whatIsMissing(): string | undefined {
  if (spawnSync('helm', ['version']).status !== 0) return 'helm is not installed';
  const { status, stdout } = spawnSync('kubectl', ['version', '--client', '--output=json'], { encoding: 'utf8' });
  if (status !== 0) return 'kubectl is not installed';
  const { kustomizeVersion = 'none' } = JSON.parse(stdout) as { kustomizeVersion?: string };
  const major = Number(/^v(\d+)/.exec(kustomizeVersion)?.[1] ?? 0);
  return major >= KUSTOMIZE_MAJOR_MIN ? undefined : `kubectl brings kustomize ${kustomizeVersion}, v5 is needed`;
}

export function chart(release: Release = {}): KubeObject[] {
  return isSkipped ? [] : render(ROOT, release);
}

/** What `kubectl kustomize` prints for a directory. Throws with its words where it fails. */
function kustomize(folder: string): string {
  if (isSkipped) return '';
  const { status, stdout, stderr } = spawnSync('kubectl', ['kustomize', folder], {
    encoding: 'utf8',
    maxBuffer: 64 * 1024 * 1024,
  });
  if (status !== 0) throw new Error(`kubectl kustomize ${relative(ROOT, folder)}: ${stderr}`);
  return stdout;
}

/** A kustomization of one's own, rendered. Paths of its resources are below deploy/kubernetes. */
export function kustomizeThat(kustomization: (at: (path: string) => string) => object): string {
  const folder = mkdtempSync(join(realpathSync(tmpdir()), 'synod-kustomize-'));
  try {
    const text = JSON.stringify(kustomization((path) => relative(folder, join(KUBERNETES, path))));
    writeFileSync(join(folder, 'kustomization.yaml'), text);
    return kustomize(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * The objects of a copy of overlays/production, made as docs/run/kubernetes.md says: something else stands in its kustomization, and components
 * that are comments there are turned on.
 */
export function copyOfProduction(changes: object, turnedOn: readonly string[] = []): KubeObject[] {
  const production = join(KUBERNETES, APPLIED.production);
  const folder = mkdtempSync(join(realpathSync(tmpdir()), 'synod-copy-'));
  try {
    cpSync(production, folder, { recursive: true });
    const text = readFileSync(join(production, 'kustomization.yaml'), 'utf8');
    const on = turnedOn.reduce(
      (now, each) => now.replace(`# - ../../components/${each}\n`, `- ../../components/${each}\n`),
      text,
    );
    // The copy is not beside the original here.
    const moved = on.replaceAll(' ../../', ` ${relative(folder, KUBERNETES)}/`);
    writeFileSync(join(folder, 'kustomization.yaml'), JSON.stringify({ ...(parse(moved) as object), ...changes }));
    return parseObjects(kustomize(folder));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The objects of base or of an overlay. */
export function objectsOf(name: Applied): KubeObject[] {
  return parseObjects(kustomize(join(KUBERNETES, APPLIED[name])));
}

export function baseWith(components: readonly string[]): KubeObject[] {
  return parseObjects(
    kustomizeThat((at) => ({
      namespace: 'synod',
      resources: [at('base')],
      components: components.map((each) => at(`components/${each}`)),
    })),
  );
}

export function statefulSet(objects: readonly KubeObject[], role: Role): IStatefulSet {
  return objects.find(
    ({ kind, metadata }) => kind === 'StatefulSet' && metadata.labels?.['app.kubernetes.io/component'] === role,
  ) as IStatefulSet;
}

/** The ConfigMap that pods take their settings from. */
export function settingsOf(objects: readonly KubeObject[]): IConfigMap {
  const from = statefulSet(objects, 'acceptor').spec!.template.spec!.containers[0]!.envFrom!.at(-1);
  const name = from!.configMapRef!.name;
  return objects.find(({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === name) as IConfigMap;
}
