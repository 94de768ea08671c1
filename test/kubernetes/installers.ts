/**
 * Installs Synod with Helm or with kustomize. Both create objects with the same names, and enable all components:
 * scaler, store, console, backup and network policies.
 */
import { writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { TIMEOUT } from './kube.ts';
import type { Kube } from './kube.ts';
import { ROOT, run } from './run.ts';

interface Changes {
  readonly settings?: Readonly<Record<string, string>>;
  readonly acceptors?: number;
}

export interface Installer {
  /** Installs Synod, or upgrades the existing installation. */
  apply(changes?: Changes): Promise<void>;
  uninstall(): Promise<void>;
  /** Runs the installer's own test (`helm test`), if it has one. */
  test?(): Promise<void>;
}

/** Resource requests that are small enough for ten members to fit on two cores. */
const REQUESTS = { cpu: '100m', memory: '256Mi' };

export function helm({ platform }: Kube): Installer {
  const call = async (line: string, input?: string): Promise<void> => {
    await run(platform.towardsApi(['helm', ...line.split(' '), '--namespace=synod', TIMEOUT]), input);
  };
  const values = {
    image: { repository: 'synod', tag: 'kind' },
    resources: { requests: REQUESTS },
    backup: { enabled: true, secret: 'synod-backup' },
    networkPolicies: { enabled: true, wholeNamespace: true },
  };
  return {
    apply: ({ settings = {}, acceptors: replicas = 3 } = {}) =>
      call(
        'upgrade --install synod deploy/helm/synod --wait --values=-',
        JSON.stringify({ ...values, settings, acceptors: { replicas } }),
      ),
    uninstall: () => call('uninstall synod --wait'),
    test: () => call('test synod'),
  };
}

/** Returns the kustomize installer, which writes its overlay to the given directory. */
export function kustomize(kube: Kube, directory: string): Installer {
  const manifests = relative(directory, join(ROOT, 'deploy/kubernetes'));
  const small = [{ op: 'replace', path: '/spec/template/spec/containers/0/resources/requests', value: REQUESTS }];
  const overlay = ({ settings = {}, acceptors = 3 }: Changes = {}): string => {
    const literals = Object.entries(settings).map((pair) => pair.join('='));
    const kustomization = {
      namespace: 'synod',
      resources: [`${manifests}/base`],
      components: ['network-policies', 'scaler', 'console', 'backup', 'etcd'].map(
        (name) => `${manifests}/components/${name}`,
      ),
      images: [{ name: 'synod', newTag: 'kind' }],
      replicas: [{ name: 'synod-acceptor', count: acceptors }],
      configMapGenerator: [{ name: 'synod', behavior: 'merge', literals }],
      patches: [{ target: { kind: 'StatefulSet' }, patch: JSON.stringify(small) }],
    };
    writeFileSync(join(directory, 'kustomization.yaml'), JSON.stringify(kustomization));
    return directory;
  };
  return {
    async apply(changes) {
      await kube.kubectl('delete job synod-init --ignore-not-found');
      await kube.kubectl('apply --kustomize', overlay(changes));
    },
    async uninstall() {
      await kube.kubectl('delete --selector=!synod/keep --ignore-not-found --kustomize', overlay());
    },
  };
}
