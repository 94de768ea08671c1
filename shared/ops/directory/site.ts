/** Where `synodctl init` keeps what it makes: a directory (directory.ts), or Secrets of Kubernetes (services/cli/secrets.ts). */
import { randomBytes } from 'node:crypto';
import { SynodError } from '../../base/errors.ts';
import type { Holder, Keys } from '../cert/keys.ts';
import { trustDomain } from '../cert/names.ts';
import { provideCertificates } from '../cert/provide.ts';
import { isBound } from './record.ts';
import type { ClusterRecord } from './record.ts';

/** Variables, such as SYNOD_CLUSTER. */
export type Settings = Readonly<Record<string, string>>;

/** The name of the record, for `Site.where`. */
export const RECORD = 'record';
/** The holder whose certificate init itself shows. */
export const OPERATOR = 'operator';
export const RECORD_REMEDY = 'delete it and run this again, which keeps the id and the keys';

export interface Site extends Keys {
  readonly record: ClusterRecord | undefined;
  /** The addresses of the first acceptors. */
  readonly acceptors: ReadonlyMap<number, string>;
  /** The number of learners, unless they are found by DNS. */
  readonly learners?: number;
  /** Empty for a cluster on loopback, which has a secret instead of certificates. */
  readonly holders: readonly Holder[];
  /** The settings that an earlier run, or the operator, has left. */
  readonly settings: Settings;
  /** What a person does to make init begin anew. */
  readonly reset: string;
  /** Makes the record durable. Fails if another process has changed it since this one read it. */
  save(record: ClusterRecord): void | Promise<void>;
  /** Gives these settings to all members, which can start from then on. Returns the secret of a cluster on loopback. */
  publish(settings: Settings): string | undefined | Promise<undefined>;
  /** How clients connect, a line each. */
  usage(): string[];
}

/**
 * The record of the cluster that init works for: the stored one, or a new one, which the caller must save. `cluster` is
 * the id of data that exists. Throws FAILED_PRECONDITION if the stored record binds another id.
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
  // Settings without a record are of a cluster that may have run, so their id must not be given to empty disks.
  const adopted = cluster ?? site.settings['SYNOD_CLUSTER'];
  if (adopted === undefined) return { cluster: `${name}-${randomBytes(8).toString('hex')}` };
  trustDomain(adopted);
  return { cluster: adopted, isAdopted: true };
}

/** Provides the certificates of all holders of a site. */
export function certifySite(site: Site, record: ClusterRecord, report: (line: string) => void): Promise<void> {
  const { cluster, isFinished } = record;
  const [, domain = cluster] = /^spiffe:\/\/([^/{]+)\//.exec(site.settings['SYNOD_TLS_ID'] ?? '') ?? [];
  return provideCertificates(site, { cluster, holders: site.holders, liveDomain: isFinished && domain }, report);
}
