/** The public interface of this module. */
export type { JournalOptions } from './options.ts';
export { JOURNAL_DEFAULTS } from './options.ts';
export type { OpenedJournal } from './open.ts';
export { lostJournalError, openJournal } from './open.ts';
export {
  isObsolete,
  isDamagedUnusedJournal,
  journalsOn,
  partOf,
  removeBlanks,
  removePart,
  withFileNames,
} from './parts.ts';
export type { RestoredAcceptor } from './restored.ts';
export { writeRestored } from './restored.ts';
export {
  lostConfigurationsError,
  markRefused,
  readConfigurations,
  readRoster,
  requireUnrefused,
  writeConfigurations,
  writeRoster,
} from './state-files.ts';
export { sameIdentity } from './scan.ts';
export type { JournalIdentity } from './segment.ts';
export type { DiskIdentity, DiskOwner } from './disk-identity.ts';
export {
  INCOMPLETE,
  checkDiskIdentity,
  hasChanged,
  lostIdentityError,
  markBegun,
  markChanged,
  openDiskIdentity,
  readDiskIdentity,
} from './disk-identity.ts';
export type { Damage, Refusal, Verdict } from './verdict.ts';
export { refusalError } from './verdict.ts';
export type { DumpItem, JournalReport, SegmentReport } from './verify.ts';
export { dumpJournal, verifyJournal } from './verify.ts';
