/** Finds problems with the backup, from what `synod backup` has reported to the learners. */
import type { BackupReport } from '#shared/wire/gen/synod/v1/learner.ts';
import { answering } from '../member.ts';
import type { Member } from '../member.ts';
import type { Finding, Problem } from './findings.ts';

/** A backup counts as old after this time, the same threshold as in the alert SynodBackupOld. */
export const BACKUP_OLD_MS = 5 * 60_000;

/** Returns the freshest backup report. A learner that the backup process cannot reach has an old report, or none. */
export function backupOf(members: readonly Member[]): BackupReport | undefined {
  const reports = answering('learner', members).flatMap(({ response }) => response.status.backup ?? []);
  return reports.sort((a, b) => a.ageMs - b.ageMs)[0];
}

export function* backupProblems(members: readonly Member[]): Generator<Problem> {
  const backup = backupOf(members);
  if (backup === undefined) {
    if (answering('learner', members).some(({ response }) => response.status.backupExpected))
      yield { code: 'backup-silent' };
    return;
  }
  const { failure, spans, ageMs, missing } = backup;
  if (failure !== '') yield { code: 'backup-failing', why: failure };
  else if (spans.length === 0) yield { code: 'backup-empty' };
  if (spans.length > 0 && ageMs > BACKUP_OLD_MS) yield { code: 'backup-old', minutes: Math.floor(ageMs / 60_000) };
  if (missing !== '') yield { code: 'backup-incomplete', why: missing };
}

export function isAboutBackup({ reason }: Finding): boolean {
  return reason.code.startsWith('backup-');
}
