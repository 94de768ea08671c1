/** The record of a cluster, `init.json`. `synodctl init`, `npm start`, embedded clusters and restores all write this one form. */
import { join } from 'node:path';
import * as z from 'zod';
import { SynodError, messageOf } from '../../base/errors.ts';
import { ROLES, USUAL } from '../../client/local-ports.ts';
import { textIn } from '../cert/read.ts';

export const RECORD_FILE = 'init.json';

const member = z.object({
  role: z.enum(ROLES),
  id: z.int().positive(),
  address: z.string(),
  zone: z.string().optional(),
  /** The group of a learner that is not in the default group. */
  group: z.string().optional(),
  /** `host add` has written its directory, and has not finished yet. */
  isJoining: z.literal(true).optional(),
});

export const clusterRecord = z.object({
  // The first four fields are those of `InitRecord`, which shared/reconfiguration/init.ts explains.
  cluster: z.string().min(1, 'must not be empty'),
  isAdopted: z.literal(true).exactOptional(),
  disks: z.record(z.string(), z.string()).exactOptional(),
  isFinished: z.literal(true).exactOptional(),
  /** The lists that the cluster began with, in the form of the settings. They never change once disks are bound. */
  founders: z.object({ acceptors: z.string(), proposers: z.string(), learners: z.string() }).exactOptional(),
  /** The present members. */
  members: z.array(member).exactOptional(),
  /** The first quorum system, in a directory that holds the members' data. Other directories have it in `cluster.env`. */
  quorum: z.string().exactOptional(),
  /** The size of a cluster on this machine. Its members are numbered from 1, and get their addresses at each start. */
  local: z
    .object({ acceptors: z.int().positive(), learners: z.int().positive().default(USUAL.learner) })
    .exactOptional(),
});

export type ClusterRecord = z.output<typeof clusterRecord>;
export type Member = Readonly<z.output<typeof member>>;
export type Founders = NonNullable<ClusterRecord['founders']>;

/** Whether acceptors may hold data under this record. Until then, its id and its lists can be corrected. */
export function isBound(record: ClusterRecord | undefined): boolean {
  return record?.disks !== undefined || record?.isFinished === true;
}

export function formatRecord(record: ClusterRecord): string {
  return `${JSON.stringify(record, undefined, 2)}\n`;
}

/** Throws FAILED_PRECONDITION with `where`, the cause and `remedy`. `convert` turns the JSON of an older form into a record. */
export function parseRecord(
  text: string,
  where: string,
  remedy: string,
  convert = (json: unknown): unknown => json,
): ClusterRecord {
  try {
    return clusterRecord.parse(convert(JSON.parse(text)));
  } catch (error) {
    const issues = error instanceof z.ZodError ? error.issues : [{ path: [], message: messageOf(error) }];
    const why = issues.map(({ path, message }) => [...path, message].join(': ')).join('; ');
    throw new SynodError('FAILED_PRECONDITION', `${where} is damaged (${why}): ${remedy}`, 'none', error);
  }
}

/** The record in a directory; undefined if it has none. Throws as `parseRecord`. */
export function readRecord(dir: string, remedy: string): ClusterRecord | undefined {
  const text = textIn(join(dir, RECORD_FILE));
  return text === undefined ? undefined : parseRecord(text, join(dir, RECORD_FILE), remedy);
}
