/** The two ways to install Synod. Both give the same names, and all parts: scaler, store, console, backup and network policies. */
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
  /** Installs, or brings up to date. */
  apply(changes?: Changes): Promise<void>;
  uninstall(): Promise<void>;
  /** Its own test, if it has one. */
  test?(): Promise<void>;
}

/** So that ten members fit on two cores. */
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

/** `folder`: for the overlay. */
export function kustomize(kube: Kube, folder: string): Installer {
  const manifests = relative(folder, join(ROOT, 'deploy/kubernetes'));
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
    writeFileSync(join(folder, 'kustomization.yaml'), JSON.stringify(kustomization));
    return folder;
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
