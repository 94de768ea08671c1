/**
 * Generates the kustomize base and components in deploy/kubernetes from the Helm chart. The base is the chart rendered
 * with all optional features off. Each component is the difference that its Helm values make to the rendered objects.
 */
import { isDeepStrictEqual } from 'node:util';
import { stringify } from 'yaml';
import { nameOf, render } from './render.ts';
import type { KubeObject } from './render.ts';

interface Component {
  readonly values: readonly string[];
  /** The components whose objects this one patches. A kustomization must list them before this one. */
  readonly after?: readonly string[];
  readonly resources?: readonly string[];
}

const BASE = ['placement.zones=false', 'store.enabled=false', 'console.enabled=false', 'scaler.enabled=false'];

export const COMPONENTS: Readonly<Record<string, Component>> = {
  backup: { values: ['backup.enabled=true', 'backup.secret=synod-backup'] },
  'cert-manager': { values: ['tls.source=cert-manager'] },
  console: { values: ['console.enabled=true'] },
  'console-operator': { values: ['console.operator=true'], after: ['console', 'cert-manager'] },
  monitoring: {
    // Leave the chart's copies of the rules and dashboards out: kustomize can reference the originals in
    // deploy/monitoring.
    values: ['monitoring.enabled=true', 'monitoring.alerts=false', 'monitoring.dashboards=false'],
    resources: ['../../../monitoring/prometheus', '../../../monitoring'],
  },
  'network-policies': { values: ['networkPolicies.enabled=true', 'networkPolicies.wholeNamespace=true'] },
  scaler: { values: ['scaler.enabled=true'] },
  'topology-spread': { values: ['placement.zones=true', 'placement.nodePerAcceptor=true'] },
  etcd: { values: ['store.enabled=true'], after: ['console', 'network-policies'] },
};

const HEADER = '# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.\n';

/** Returns the Helm values that render the same objects as the base plus these components. */
export function valuesOf(components: readonly string[]): string[] {
  return [...BASE, ...components.flatMap((name) => COMPONENTS[name]?.values ?? [])];
}

/** Returns the contents of all generated files, by their paths relative to the repository root. */
export function kustomizations(root: string): Record<string, string> {
  const objectsWith = (components: readonly string[]): KubeObject[] =>
    render(root, { values: valuesOf(components) }).map(withoutChecksum);
  const base = objectsWith([]);
  const directories: Record<string, Directory> = { base: baseDirectory(base) };
  for (const [name, { after, resources }] of Object.entries(COMPONENTS))
    directories[`components/${name}`] = componentDirectory(
      after === undefined ? base : objectsWith(after),
      objectsWith([...(after ?? []), name]),
      resources,
    );
  return Object.fromEntries(
    Object.entries(directories).flatMap(([directory, files]) =>
      Object.entries(files).map(([file, documents]) => [
        `deploy/kubernetes/${directory}/${file}`,
        HEADER + documents.map((each) => stringify(each, { lineWidth: 0 })).join('---\n'),
      ]),
    ),
  );
}

/** The YAML documents in each file of one directory, by file name. */
type Directory = Record<string, readonly object[]>;

function baseDirectory(objects: readonly KubeObject[]): Directory {
  const init = objects.find((each) => nameOf(each) === 'Role/synod-init') as KubeObject & {
    rules: [{ resourceNames: string[] }];
  };
  const kustomization = {
    apiVersion: 'kustomize.config.k8s.io/v1beta1',
    kind: 'Kustomization',
    namespace: 'synod',
    resources: ['namespace.yaml', 'objects.yaml', 'secrets.yaml'],
    configurations: ['references.yaml'],
    configMapGenerator: objects.filter(isConfigMap).map(({ metadata: { name, labels }, data }) => ({
      name,
      options: { labels },
      literals: literalsOf(data),
    })),
    // A Job is immutable, so it must be deleted after it finishes, or applying the next version would fail.
    patches: [patchOf('Job', 'synod-init', [{ op: 'add', path: '/spec/ttlSecondsAfterFinished', value: 300 }])],
  };
  return {
    'kustomization.yaml': [kustomization],
    'objects.yaml': objects.filter((each) => !isConfigMap(each)),
    // Placeholders for the Secrets that the init Job creates. They are never applied, and are listed only so that
    // kustomize adds a namePrefix or nameSuffix to the references to them.
    'secrets.yaml': init.rules[0].resourceNames.map((name) => ({
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { name, annotations: { 'config.kubernetes.io/local-config': 'true' } },
    })),
  };
}

function componentDirectory(
  without: readonly KubeObject[],
  all: readonly KubeObject[],
  more: readonly string[] = [],
): Directory {
  const added: KubeObject[] = [];
  const configMapGenerator: object[] = [];
  const patches: object[] = [];
  for (const object of all) {
    const { name } = object.metadata;
    const old = without.find((each) => nameOf(each) === nameOf(object));
    if (old === undefined) added.push(object);
    else if (isDeepStrictEqual(old, object)) continue;
    else if (isConfigMap(old) && isConfigMap(object)) {
      const literals = literalsOf(object.data).filter((each) => !literalsOf(old.data).includes(each));
      configMapGenerator.push({ name, behavior: 'merge', literals });
    } else patches.push(patchOf(object.kind, name, difference(old, object, '')));
  }
  const resources = [...(added.length > 0 ? ['objects.yaml'] : []), ...more];
  const lists = Object.entries({ resources, configMapGenerator, patches }).filter(([, list]) => list.length > 0);
  return {
    'kustomization.yaml': [
      { apiVersion: 'kustomize.config.k8s.io/v1alpha1', kind: 'Component', ...Object.fromEntries(lists) },
    ],
    ...(added.length > 0 && { 'objects.yaml': added }),
  };
}

/** An operation of a JSON patch (RFC 6902). */
interface Operation {
  readonly op: 'add' | 'replace';
  readonly path: string;
  readonly value: unknown;
}

/**
 * Returns a kustomize patch with a `target` selector, which makes it a no-op instead of an error if the object does not
 * exist.
 */
function patchOf(kind: string, name: string, operations: readonly Operation[]): object {
  return { target: { kind, name }, patch: stringify(operations, { lineWidth: 0 }) };
}

/**
 * Returns the JSON patch from `old` to `now`. It cannot express removals: a component's values may only add or replace
 * fields and append to lists, which is what lets components be combined.
 */
function difference(old: unknown, now: unknown, path: string): Operation[] {
  if (isDeepStrictEqual(old, now)) return [];
  if (typeof old !== 'object' || typeof now !== 'object' || old === null || now === null)
    return [{ op: 'replace', path, value: now }];
  const had = new Map<string, unknown>(Object.entries(old));
  return Object.entries(now).flatMap(([key, value]: [string, unknown]) =>
    had.has(key)
      ? difference(had.get(key), value, `${path}/${key}`)
      : { op: 'add', path: `${path}/${Array.isArray(now) ? '-' : key}`, value },
  );
}

function isConfigMap(object: KubeObject): object is KubeObject & { readonly data: Record<string, string> } {
  return object.kind === 'ConfigMap';
}

function literalsOf(data: Readonly<Record<string, string>>): string[] {
  return Object.entries(data).map(([name, value]) => `${name}=${value}`);
}

/**
 * Removes the chart's `checksum/settings` annotation. kustomize restarts pods through a hash in the ConfigMap's name
 * instead, which also covers settings from overlays.
 */
export function withoutChecksum(object: KubeObject): KubeObject {
  return JSON.parse(JSON.stringify(object), (key, value: unknown) =>
    key === 'annotations' && Object.hasOwn(value as object, 'checksum/settings') ? undefined : value,
  ) as KubeObject;
}
