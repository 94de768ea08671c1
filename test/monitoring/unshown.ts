/**
 * Metrics that no panel shows, each with the reason. A test fails for a metric that is neither shown nor here, and for one that is
 * here and shown, or gone.
 */
export const UNSHOWN: Readonly<Record<string, string>> = {
  synod_proposer_stopped_logs:
    'the alert SynodLogStopped reports it, and the log of the proposer names the logs and the reasons',
  synod_acceptor_refused_logs: 'the alert SynodJournalFull reports it, and synodctl status names the logs',
  synod_acceptor_zone_may_fail: 'the alert SynodZoneNeeded reports it, and synodctl status gives the reason',
  synod_learner_disk_nearly_full: 'the alert SynodLearnerDiskNearlyFull reports it',
  synod_learner_backup_expected: 'the alert SynodBackupOld depends on it, and synodctl status names a missing backup',
  synod_learner_backup_failing: 'the alert SynodBackupFailing reports it, and synodctl status shows the cause',
  synod_learner_backup_timestamp_seconds: 'the alert SynodBackupOld reports it, and synodctl status shows the age',
  synod_learner_backup_bytes: 'it is not on a disk of the cluster, and synodctl status shows it',
  synod_acceptor_journal_segments: 'says the same as synod_acceptor_journal_bytes, in files of journal.segment.bytes',
  ...Object.fromEntries(
    ['acceptor', 'proposer', 'learner'].map((role) => [
      `synod_${role}_log_lines_dropped_total`,
      'the log itself notes how many lines were dropped, and where',
    ]),
  ),
};
