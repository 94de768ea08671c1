/** The Secrets of an API server, for those that a Role names. test/kubernetes has the real one. */
import type { IRole } from 'kubernetes-models/rbac.authorization.k8s.io/v1';
import type { Answer } from '#shared/process/kubernetes.ts';
import type { KubeObject } from './kustomize.ts';

export interface Secret {
  readonly metadata: { readonly name: string; readonly resourceVersion?: string };
  readonly data: Readonly<Record<string, string>>;
}

export class SecretsApi {
  readonly stored = new Map<string, Secret>();
  readonly #allowed: readonly string[];
  #version = 0;

  constructor(objects: readonly KubeObject[]) {
    const role = objects.find(({ kind, metadata }) => kind === 'Role' && metadata.name.includes('synod-init')) as IRole;
    this.#allowed = role.rules![0]!.resourceNames!;
  }

  /** The files of a Secret. */
  files(name: string): Record<string, string> {
    const found = this.stored.get(name);
    if (found === undefined) throw new Error(`there is no Secret ${name}`);
    return Object.fromEntries(Object.entries(found.data).map(([file, text]) => [file, atob(text)]));
  }

  answer(method: string, path: string, body?: object): Answer {
    const [, name = ''] = /\/secrets\/([^?]+)/.exec(path) ?? [];
    if (!this.#allowed.includes(name)) return { status: 403, body: { message: `${name} is forbidden` } };
    const old = this.stored.get(name);
    if (method === 'GET') return old ? { status: 200, body: old } : { status: 404, body: { reason: 'NotFound' } };
    const given = body as Secret;
    if (given.metadata.resourceVersion !== old?.metadata.resourceVersion)
      return { status: 409, body: { message: 'conflict' } };
    this.stored.set(name, { ...given, metadata: { name, resourceVersion: String(++this.#version) } });
    return { status: 200, body: this.stored.get(name) };
  }
}
