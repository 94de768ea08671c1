/**
 * A site is where `synodctl init` stores its output: a directory (directory.ts) or Kubernetes Secrets
 * (services/cli/secrets.ts).
 */
import { randomBytes } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import type { Holder, Keys } from '../cert/keys.ts';
import { trustDomain } from '../cert/names.ts';
import { provideCertificates } from '../cert/provide.ts';
import { isBound } from './record.ts';
import type { ClusterRecord } from './record.ts';

/** Environment variables by name, such as SYNOD_CLUSTER. */
export type Settings = Readonly<Record<string, string>>;

/** The name to pass to `Site.where` to get the location of the cluster record. */
export const RECORD = 'record';
/** The holder whose certificate `synodctl init` itself uses to connect. */
export const OPERATOR = 'operator';
export const RECORD_REMEDY = 'delete it and run this again, which keeps the id and the keys';

export interface Site extends Keys {
  readonly record: ClusterRecord | undefined;
  /** The addresses of the acceptors that the cluster is created with, by id. */
  readonly acceptors: ReadonlyMap<number, string>;
  /** The number of learners. Undefined if they are discovered through DNS. */
  readonly learners?: number;
  /**
   * The members and users that need certificates. Empty for a cluster on loopback, which uses a shared secret instead.
   */
  readonly holders: readonly Holder[];
  /** The existing settings, written by an earlier run or by the operator. */
  readonly settings: Settings;
  /** Advice for error messages: what the operator must do to make init create a new cluster. */
  readonly reset: string;
  /** Makes the record durable. Fails if another process has changed it since this one read it. */
  save(record: ClusterRecord): void | Promise<void>;
  /**
   * Stores these settings for all members, after which they can start. Returns the shared secret if the cluster is on
   * loopback.
   */
  publish(settings: Settings): string | undefined | Promise<undefined>;
  /** Returns the lines that show the user how to connect. */
  usage(): string[];
}

/**
 * Returns the record that init works with: the stored one, or a new one that the caller must save. `cluster` is the id
 * of a cluster whose data already exists, if the user gave one. Throws FAILED_PRECONDITION if the stored record is
 * bound to a different id.
 */
export function chooseRecord(
  site: Site,
  { name, cluster }: { readonly name: string; readonly cluster: string | undefined },
): ClusterRecord {
  const found = site.record;
  if (found !== undefined && (cluster === undefined || cluster === found.cluster)) return found;
  if (isBound(found))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${site.where(RECORD)} is the record of cluster ${found?.cluster ?? ''}, not of ${cluster ?? ''}. If that cluster is gone for good, ${site.reset}`,
    );
  // Settings without a record belong to a cluster that may already have run. Mark its id as adopted, so that init does
  // not create that cluster again on empty disks.
  const adopted = cluster ?? site.settings['SYNOD_CLUSTER'];
  if (adopted === undefined) return { cluster: `${name}-${randomBytes(8).toString('hex')}` };
  trustDomain(adopted);
  return { cluster: adopted, isAdopted: true };
}

/** Issues or renews the certificates of all holders of a site. */
export function certifySite(site: Site, record: ClusterRecord, report: (line: string) => void): Promise<void> {
  const { cluster, isFinished } = record;
  const [, domain = cluster] = /^spiffe:\/\/([^/{]+)\//.exec(site.settings['SYNOD_TLS_ID'] ?? '') ?? [];
  return provideCertificates(site, { cluster, holders: site.holders, liveDomain: isFinished && domain }, report);
}
