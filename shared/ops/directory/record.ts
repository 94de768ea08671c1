/**
 * The cluster record, `init.json`. `synodctl init`, `npm start`, embedded clusters and restores all use this format.
 */
import { join } from 'node:path';
import * as z from 'zod';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { ROLES, USUAL } from '#shared/client/local-ports.ts';
import { textIn } from '../cert/read.ts';

export const RECORD_FILE = 'init.json';

const member = z.object({
  role: z.enum(ROLES),
  id: z.int().positive(),
  address: z.string(),
  zone: z.string().optional(),
  /** The group of a learner that is not in the default group. */
  group: z.string().optional(),
  /** Set while `host add` has written the member's directory but has not finished adding it. */
  isJoining: z.literal(true).optional(),
});

export const clusterRecord = z.object({
  // The first four fields are those of `InitRecord`, which shared/reconfiguration/init.ts explains.
  cluster: z.string().min(1, 'must not be empty'),
  isAdopted: z.literal(true).exactOptional(),
  disks: z.record(z.string(), z.string()).exactOptional(),
  isFinished: z.literal(true).exactOptional(),
  /**
   * The members that the cluster was created with, in the format of the settings. These lists never change once `disks`
   * is set.
   */
  founders: z.object({ acceptors: z.string(), proposers: z.string(), learners: z.string() }).exactOptional(),
  /** The current members. */
  members: z.array(member).exactOptional(),
  /**
   * The initial quorum system. Set only in a directory that also holds the members' data; other directories keep it in
   * `cluster.env`.
   */
  quorum: z.string().exactOptional(),
  /**
   * The size of a cluster that runs entirely on this machine. Its members are numbered from 1, and their addresses are
   * computed at each start.
   */
  local: z
    .object({ acceptors: z.int().positive(), learners: z.int().positive().default(USUAL.learner) })
    .exactOptional(),
});

export type ClusterRecord = z.output<typeof clusterRecord>;
export type Member = Readonly<z.output<typeof member>>;
export type Founders = NonNullable<ClusterRecord['founders']>;

/**
 * Whether acceptors may already hold data for this record. Until then, its cluster id and its lists of members can
 * still be changed.
 */
export function isBound(record: ClusterRecord | undefined): boolean {
  return record?.disks !== undefined || record?.isFinished === true;
}

export function formatRecord(record: ClusterRecord): string {
  return `${JSON.stringify(record, undefined, 2)}\n`;
}

/**
 * Parses a record. If it is invalid, throws FAILED_PRECONDITION with a message made of `where`, the cause and `remedy`.
 * `convert` maps the JSON of an older format to the current one.
 */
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

/**
 * Reads the record in a directory, or returns undefined if there is none. Throws FAILED_PRECONDITION if it is invalid.
 */
export function readRecord(dir: string, remedy: string): ClusterRecord | undefined {
  const text = textIn(join(dir, RECORD_FILE));
  return text === undefined ? undefined : parseRecord(text, join(dir, RECORD_FILE), remedy);
}
