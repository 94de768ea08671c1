/**
 * The reasons why an acceptor neither promises nor votes (R5, R17). Programs use `kind`, which is also sent in the
 * acceptor's status. The messages are only for operators.
 */
import { assertNever } from '#shared/base/assert.ts';
import { isNamed } from './configuration.ts';
import type { Configuration } from './configuration.ts';
import { formatDisks } from './introduction.ts';
import type { Disks, Introduction } from './introduction.ts';

interface Own {
  readonly acceptor: number;
  readonly disk: string;
}

export type Refusal =
  // The acceptor is waiting, and may continue without intervention.
  | { readonly kind: 'starting'; readonly step: string }
  | { readonly kind: 'stopping' }
  /** `unconfirmed` lists the other acceptors that have not reported an empty disk too. */
  | { readonly kind: 'empty-disk'; readonly unconfirmed: readonly number[] }
  | { readonly kind: 'all-disks-empty' }
  | { readonly kind: 'too-few-learners'; readonly recorded: readonly number[]; readonly missing: readonly number[] }
  | { readonly kind: 'overtaken'; readonly learner: number; readonly theirs: number; readonly own: number }
  | { readonly kind: 'disk-stalled'; readonly ms: number }
  // The acceptor is a standby: it runs, but is not a member of the configuration with this disk.
  | { readonly kind: 'no-member'; readonly newest: Configuration | undefined }
  /** The cluster knows this acceptor's id by another disk. `evidence` names the source of that information. */
  | { readonly kind: 'lost-disk'; readonly evidence: string }
  /** Like `lost-disk`, but this disk was a member in an earlier configuration. */
  | { readonly kind: 'replaced-disk'; readonly evidence: string }
  // The acceptor's disk must not be used, and the process ends.
  | { readonly kind: 'wrong-acceptors'; readonly roster: Disks; readonly listed: readonly number[] }
  | { readonly kind: 'wrong-disk'; readonly roster: Disks }
  | { readonly kind: 'not-on-roster'; readonly by: number; readonly roster: Disks; readonly isPending: boolean }
  | { readonly kind: 'lost-roster'; readonly evidence: string }
  | { readonly kind: 'outdated-disk'; readonly who: string; readonly evidence: string }
  | { readonly kind: 'rosters-differ'; readonly by: Introduction; readonly mine: Disks; readonly theirs: Disks }
  | { readonly kind: 'outnumbered'; readonly others: readonly number[]; readonly mine: Disks };

export type RefusalKind = Refusal['kind'];

/** Whether the refusal code from an acceptor's status is one of `kinds`. */
export function isRefusal(code: string | undefined, ...kinds: RefusalKind[]): boolean {
  return kinds.some((kind) => kind === code);
}

/**
 * Classifies a standby by the refusal code in its status: `lost` if it stands in for a lost disk, and `unlisted` if its
 * id is not in the configuration. Undefined for other codes.
 */
export function standbyKind(code: string | undefined): 'lost' | 'unlisted' | undefined {
  if (isRefusal(code, 'lost-disk', 'replaced-disk')) return 'lost';
  return isRefusal(code, 'no-member') ? 'unlisted' : undefined;
}

/** Appends the refusal code to a readiness message, which is plain text. `codeInCheck` extracts it again. */
export function withCode(text: string, kind: RefusalKind): string {
  return `${text} [${kind}]`;
}

export function codeInCheck(check: string): string | undefined {
  return / \[([a-z-]+)\]$/.exec(check)?.[1];
}

/** Returns the refusal for an acceptor that is not in the newest configuration with this disk, and so is a standby. */
export function standbyRefusal({ acceptor, disk }: Own, history: readonly Configuration[]): Refusal {
  const newest = history.at(-1);
  const member = newest?.members.find((each) => each.acceptor === acceptor);
  if (newest === undefined || member === undefined) return { kind: 'no-member', newest };
  const evidence = `configuration ${newest.number} knows acceptor ${acceptor} by disk ${member.disk}`;
  return { kind: isNamed(disk, history) ? 'replaced-disk' : 'lost-disk', evidence };
}

/** Advice for an operator whose acceptor has a lost or unusable disk (R17). */
export const REPLACE_DISK =
  'The others go on while they hold a quorum. To replace the disk, move this data directory away and keep it, ' +
  'start the acceptor with an empty one, and run synodctl acceptor replace with its id.';

/**
 * Advice for a configuration without a quorum. A chosen configuration cannot be undone, and only its own acceptors can
 * choose the next one (R17).
 */
export const WAY_OUT = 'Start them with their disks. If too many are lost for good, run synodctl cluster restore.';

const BEGIN_ANEW =
  'Nothing was chosen yet: stop all members, empty their disks, and make a cluster with a new id ' +
  '(synodctl init, or synodctl cluster restore if it comes from a restore).';

interface Words {
  /** Set if the cause concerns this disk, so that the message should include the disk's id. */
  readonly ofDisk?: true;
  /** What the acceptor has found. Refused callers get only this, without the advice. */
  readonly cause: string;
  /** What the operator of this acceptor can do. */
  readonly advice?: string;
}

function wordsFor(own: Own, refusal: Refusal): Words {
  const id = own.acceptor;
  const replace = `If that disk is lost, run synodctl acceptor replace ${id}`;
  const empty =
    'A new cluster needs synodctl init. Otherwise check that the volumes are mounted. Replace a lost disk with ' +
    'synodctl acceptor replace; if most are lost, run synodctl cluster restore';
  switch (refusal.kind) {
    case 'starting':
      return { cause: refusal.step };
    case 'stopping':
      return { cause: 'it is stopping' };
    case 'empty-disk':
      return {
        cause: `its disk is empty, and acceptors ${list(refusal.unconfirmed)} have not told it of a cluster`,
        advice: empty,
      };
    case 'all-disks-empty':
      return { cause: 'all first acceptors have empty disks', advice: empty };
    case 'too-few-learners':
      return {
        cause: `waiting until a majority of its learners (${list(refusal.recorded)}) confirms that this disk is no older copy. Missing: ${list(refusal.missing)}`,
        advice: `Start such a learner, on an empty disk if need be, or run synodctl learner forget ${list(refusal.missing.slice(0, 1))}; for a whole zone, synodctl zone lost`,
      };
    case 'overtaken':
      return {
        cause: `learner ${refusal.learner} is in configuration ${refusal.theirs}, and this acceptor in ${refusal.own}`,
        advice: `Start the members of the later configuration. If this disk is an older copy, bring back its latest state or replace it`,
      };
    case 'disk-stalled':
      return { cause: `its disk has not completed a sync for ${(refusal.ms / 1_000).toFixed(0)} s` };
    case 'no-member': {
      const { newest } = refusal;
      if (newest === undefined)
        return { ofDisk: true, cause: `it is not among --acceptors`, advice: 'It waits to be added' };
      return {
        ofDisk: true,
        cause: `configuration ${newest.number} has acceptors ${list(newest.members.map(({ acceptor }) => acceptor))}`,
        advice: `To make it a member: synodctl acceptor add ${id} --address HOST:PORT`,
      };
    }
    case 'lost-disk':
      return {
        ofDisk: true,
        cause: refusal.evidence,
        advice: `Check that the right volume is mounted. ${replace}`,
      };
    case 'replaced-disk':
      return {
        ofDisk: true,
        cause: `it was replaced, and ${refusal.evidence}`,
        advice: `Start it with that disk. ${replace}`,
      };
    case 'wrong-acceptors':
      return {
        ofDisk: true,
        cause: `it belongs to a cluster of acceptors ${list([...refusal.roster.keys()])}, and the configuration names ${list(refusal.listed)}`,
        advice: 'Correct --acceptors. Members are changed with synodctl acceptor add and remove.',
      };
    case 'wrong-disk': {
      const owner = [...refusal.roster].find(([, each]) => each === own.disk)?.[0];
      const whose = owner === undefined ? 'is not on the roster that it holds' : `is that of acceptor ${owner}`;
      return {
        ofDisk: true,
        cause: `this disk ${whose} (${formatDisks(refusal.roster)})`,
        advice: 'Start each acceptor with its own data directory.',
      };
    }
    case 'not-on-roster':
      return {
        ofDisk: true,
        cause: rosterEvidence(id, refusal),
        advice: `Check that the right volume is mounted.${refusal.isPending ? ` If that disk is lost: ${BEGIN_ANEW}` : ''}`,
      };
    case 'lost-roster':
      return {
        ofDisk: true,
        cause: `${refusal.evidence}, but this data directory is empty or outdated`,
        advice: `Bring back its latest state if you have it. ${REPLACE_DISK}`,
      };
    case 'outdated-disk':
      return {
        ofDisk: true,
        cause: `${refusal.who} ${refusal.evidence}. The disk was restored or copied, or a second process runs on a copy`,
        advice:
          `Stop that process, or bring back the latest state. ${REPLACE_DISK} If several acceptors say this of ${refusal.who}, ` +
          'its own data may be the copy. Only if that is certain, repair it, and remove the file refused from their data directories.',
      };
    case 'rosters-differ':
      return {
        ofDisk: true,
        cause: `it holds a pending roster (${formatDisks(refusal.mine)}), and acceptor ${refusal.by.acceptor} holds another (${formatDisks(refusal.theirs)})`,
        advice:
          refusal.by.roster.kind === 'complete'
            ? `After a restore, two clusters may have this id: delete nothing until you know which one clients have used. ${REPLACE_DISK}`
            : `Start each acceptor with the disk that it had first. ${BEGIN_ANEW}`,
      };
    case 'outnumbered':
      return {
        ofDisk: true,
        cause: `acceptors ${list(refusal.others)} have another roster than this disk (${formatDisks(refusal.mine)})`,
        advice:
          'One side belongs to another cluster, and the logs of the learners say which. Delete nothing; mount the right volumes.',
      };
    default:
      return assertNever(refusal);
  }
}

/** Formats the message for a refused caller: which acceptor refuses, and why. */
export function forCaller(own: Own, refusal: Refusal): string {
  const { ofDisk, cause } = wordsFor(own, refusal);
  return `acceptor ${own.acceptor} does not take part${ofDisk ? ` with disk ${own.disk}` : ''}: ${cause}`;
}

/** Formats the message for the acceptor's own log and status: the cause, followed by the advice. */
export function explain(own: Own, refusal: Refusal): string {
  const { ofDisk, cause, advice } = wordsFor(own, refusal);
  return `${ofDisk ? forCaller(own, refusal) : cause}${advice === undefined ? '' : `. ${advice}`}`;
}

/**
 * Converts the refusal of an empty disk that is not on the first roster into the refusal that the acceptor reports as a
 * standby.
 */
export function asStandby({ acceptor }: Own, refusal: Refusal): Refusal {
  if (refusal.kind === 'not-on-roster') return { kind: 'lost-disk', evidence: rosterEvidence(acceptor, refusal) };
  return refusal.kind === 'lost-roster' ? { kind: 'lost-disk', evidence: refusal.evidence } : refusal;
}

function rosterEvidence(id: number, { by, roster }: Refusal & { kind: 'not-on-roster' }): string {
  const known = roster.get(id);
  return `acceptor ${by} ${known === undefined ? `has no acceptor ${id} on its roster` : `knows acceptor ${id} by disk ${known}`}`;
}

export const NO_ROSTER =
  'this disk has logs but no roster: that row is damaged, or an earlier version wrote the disk. The learner takes the roster of the first acceptor that accepts it';

/**
 * Formats the message for a learner whose data comes from acceptors with other disks. The learner is refused, and the
 * acceptor continues.
 */
export function foreignLearner(theirs: Disks, mine: Disks): string {
  return (
    `the learner's disk has learned from acceptors with other disks (${formatDisks(theirs)}) than these have (${formatDisks(mine)}). ` +
    'Check that the right volumes are mounted. Keep its data directory: it may hold the only copy of its logs.'
  );
}

function list(ids: readonly number[]): string {
  return ids.join(', ');
}
