/** How old the backup is, by what `synod backup` has told the learners. */
import type { BackupReport } from '../../wire/gen/synod/v1/learner.ts';
import { answering } from '../member.ts';
import type { Member } from '../member.ts';
import type { Problem } from './findings.ts';

/** As in the alert SynodBackupOld. */
export const BACKUP_OLD_MS = 5 * 60_000;

/** The report with the newest point: a learner that the backup does not reach has an old one, or none. */
export function backupOf(members: readonly Member[]): BackupReport | undefined {
  const reports = answering('learner', members).flatMap(({ said }) => said.status.backup ?? []);
  return reports.sort((a, b) => a.ageMs - b.ageMs)[0];
}

export function backupProblems(backup: BackupReport | undefined): Problem[] {
  if (backup === undefined || backup.ageMs <= BACKUP_OLD_MS) return [];
  return [{ code: 'backup-old', minutes: Math.floor(backup.ageMs / 60_000) }];
}
