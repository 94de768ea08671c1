/** A wrapper around kubectl for the scenarios, in the namespace `synod`. Argument lines are split at spaces. */
import type { IPod } from 'kubernetes-models/v1';
import { eventually } from '../support/until.ts';
import type { Platform } from './platform.ts';
import { attempt, run } from './run.ts';
import type { Ran } from './run.ts';

export const ROLES = ['acceptor', 'proposer', 'learner'] as const;

/** A timeout that only a hung run reaches. */
const PATIENCE_MS = 600_000;
export const TIMEOUT = `--timeout=${PATIENCE_MS / 1_000}s`;

/** Waits for a condition. It polls only every three seconds, because each check may start programs. */
export function until<T>(what: string, condition: () => Promise<T | false | undefined> | T): Promise<T> {
  return eventually(what, condition, PATIENCE_MS, 3_000);
}

/** The output of `synodctl status --json`. */
export interface Status {
  readonly canDecide: boolean | null;
  readonly summary: string;
  readonly findings: readonly { readonly code: string }[];
  readonly configuration: { readonly acceptors: readonly number[] } | null;
  readonly members: readonly { readonly role: string; readonly id: number; readonly state: string }[];
  readonly logs: readonly { readonly log: string; readonly leader: number | null }[];
}

export class Kube {
  readonly platform: Platform;

  constructor(platform: Platform) {
    this.platform = platform;
  }

  command(line: string, ...more: string[]): string[] {
    return this.platform.towardsApi(['kubectl', '--namespace=synod', ...line.split(' '), ...more]);
  }

  kubectl(line: string, ...more: string[]): Promise<string> {
    return run(this.command(line, ...more));
  }

  attempt(line: string, input?: string): Promise<Ran> {
    return attempt(this.command(line), input);
  }

  /** Applies objects. Those that specify no namespace go into `namespace`. */
  async apply(objects: string | object, namespace = 'synod'): Promise<void> {
    const input = typeof objects === 'string' ? objects : JSON.stringify(objects);
    await run(this.command(`apply --namespace=${namespace} --filename=-`), input);
  }

  async pods(selector = ''): Promise<IPod[]> {
    return (JSON.parse(await this.kubectl(`get pods --output=json ${selector}`.trim())) as { items: IPod[] }).items;
  }

  /** Waits until all pods of these workloads are updated and ready. The default is all StatefulSets and Deployments. */
  async rolledOut(workloads = 'statefulsets,deployments'): Promise<void> {
    await this.kubectl(`rollout status ${workloads} ${TIMEOUT}`);
  }

  ctl(line: string): Promise<string> {
    return this.kubectl(`exec deployment/synod-ctl -- synod ctl ${line}`);
  }

  /** Returns the cluster's status, or undefined if no member responds. */
  async status(): Promise<Status | undefined> {
    const { out } = await this.attempt('exec deployment/synod-ctl -- synod ctl status --all --json');
    return out === '' ? undefined : (JSON.parse(out) as Status);
  }
}
