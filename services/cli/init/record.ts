/** Which cluster init works for: the one of its record, or a new one. */
import { randomBytes } from 'node:crypto';
import { SynodError } from '../../../shared/base/errors.ts';
import { initRecord } from '../../../shared/ops/init.ts';
import type { InitRecord } from '../../../shared/ops/init.ts';
import { domainOf } from '../../../shared/ops/cert/names.ts';
import { RECORD } from './site.ts';
import type { Site } from './site.ts';

const FILE = 'init.json';

/** `cluster`: the id of data that exists. Rejects with FAILED_PRECONDITION if the record is damaged, or binds another id. */
export async function recordOf(
  site: Site,
  { name, cluster }: { readonly name: string; readonly cluster: string | undefined },
): Promise<InitRecord> {
  const found = await readRecord(site);
  if (found !== undefined && (cluster === undefined || cluster === found.cluster)) return found;
  // An id that no disk is bound to can be corrected, as when the id of existing data was forgotten.
  if (found?.disks !== undefined || found?.isFinished === true)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${site.where(RECORD)} is the record of cluster ${found.cluster}, not of ${cluster ?? ''}. If that cluster is gone for good, ${site.reset}`,
    );
  // Settings without a record are of a cluster that may have run, so their id must not be given to empty disks.
  const adopted = cluster ?? site.settings['SYNOD_CLUSTER'];
  const record: InitRecord =
    adopted === undefined
      ? { cluster: `${name}-${randomBytes(8).toString('hex')}` }
      : { cluster: adopted, isAdopted: true };
  domainOf(record.cluster);
  await saveRecord(site, record);
  return record;
}

export function saveRecord(site: Site, record: InitRecord): Promise<void> {
  return site.write(RECORD, { [FILE]: `${JSON.stringify(record, undefined, 2)}\n` });
}

async function readRecord(site: Site): Promise<InitRecord | undefined> {
  const text = (await site.read(RECORD))[FILE];
  if (text === undefined) return undefined;
  try {
    return initRecord.parse(JSON.parse(text));
  } catch (error) {
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${site.where(RECORD)} is damaged: delete it and run this again, which keeps the id and the keys`,
      'none',
      error,
    );
  }
}
