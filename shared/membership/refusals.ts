/** Why an acceptor refuses to take part (R5), for operators: what was found, and what to do. It has promised and voted nothing. */
import { isNamed } from './configuration.ts';
import type { Configuration } from './configuration.ts';
import { changeText } from './differences.ts';
import type { Disks, Introduction } from './introduction.ts';
import { formatDisks } from './introduction.ts';

interface Own {
  readonly acceptor: number;
  readonly disk: string;
}

/** The way back from a disk that is lost or cannot be used (R17). */
export const REPLACE_DISK =
  'The others go on while they hold a quorum. To replace the disk, move this data folder away, start the acceptor with an empty one, ' +
  'and run synodctl acceptor replace with its id. Keep the old folder until that is done.';

const BEGIN_ANEW =
  'A roster that cannot be completed has chosen nothing. Stop all members, empty their disks, and make a cluster with a new id: ' +
  'with synodctl init, or if this one comes from a restore, with synodctl cluster restore.';

export function wrongConfiguration(own: Own, disks: Disks, acceptors: readonly number[]): string {
  return (
    `${name(own)}: its disk belongs to a cluster of acceptors ${list([...disks.keys()])}, and the configuration names ` +
    `${list(acceptors)}. Correct the list of acceptors: the members of a cluster are not changed by editing it, but with synodctl acceptor add and remove.`
  );
}

export function otherAcceptorsDisk(own: Own, disks: Disks): string {
  const owner = [...disks].find(([, disk]) => disk === own.disk)?.[0];
  const whose = owner === undefined ? 'is not on the roster that it holds' : `is that of acceptor ${owner}`;
  return `${name(own)}: this disk ${whose} (${formatDisks(disks)}). Start each acceptor with its own data folder.`;
}

export function notOnRoster(own: Own, by: Introduction, disks: Disks): string {
  const known = disks.get(own.acceptor);
  const wanted =
    known === undefined
      ? `has no acceptor ${own.acceptor} on its roster`
      : `knows acceptor ${own.acceptor} by disk ${known}`;
  const pending =
    by.roster.kind === 'pending'
      ? ` The roster there is still pending: if that disk is lost, ${lower(BEGIN_ANEW)}`
      : '';
  return (
    `${name(own)}: acceptor ${by.acceptor} ${wanted}. Start it with the data folder that carries that disk. ` +
    `An empty or foreign disk cannot take its place, for it does not hold what this acceptor promised and voted.${pending}`
  );
}

/** `start`: the recorded start of this acceptor; undefined if only the roster is known. */
export function lostRoster(own: Own, who: string, start: number | undefined): string {
  const known = start === undefined ? 'knows this disk by' : `remembers start ${start} of it, which held`;
  return (
    `${name(own)}: ${who} ${known} the roster of the cluster, and it held none when this start began. ` +
    `It is empty, foreign or older than it once was, and cannot take the place of the right one. ` +
    `Bring back its latest state if you have it. ${REPLACE_DISK}`
  );
}

export function olderThanItWas(own: Own, who: string, why: string): string {
  return (
    `${name(own)}: ${who} ${why}. The disk was restored or copied, or a second process runs on a copy of it. ` +
    `Stop the other process, or bring back the latest state of the disk. ${REPLACE_DISK} ` +
    `If several acceptors say this of ${who}, its own data may be the copy, which went on in another cluster: put that right instead. ` +
    'Only if its data was certainly the copy, and no acceptor was rolled back, also remove the file refused from their data folders.'
  );
}

/** Why a restarted acceptor waits. `missing`: those of the `recorded` learners that have not answered. */
export function tooFewLearners(recorded: readonly number[], missing: readonly number[]): string {
  return (
    `waiting until a majority of its learners (${list(recorded)}) has answered, for only they can tell whether this disk is an older copy. ` +
    `Missing: ${list(missing)}. Start such a learner, with an empty data folder if its disk is lost, ` +
    `or go on without it: synodctl learner forget ${String(missing[0])}`
  );
}

const RESTORE_AGAIN =
  "If the cluster comes from a restore and has never been ready, keep the learner's folder and restore it again with another id";
const REPLACE_SPARE = 'If that disk is lost, make this one a member in its place: synodctl acceptor replace';

/**
 * Why an acceptor waits outside of the configuration (R17). `newest`: undefined while none is known. `refusal`: why its empty disk was
 * refused a place in the first one.
 */
export function whySpare(own: Own, newest: Configuration | undefined, refusal?: string): string {
  const id = String(own.acceptor);
  const replace = `${REPLACE_SPARE} ${id}`;
  if (newest === undefined && refusal !== undefined)
    return `${refusal.replace(` ${REPLACE_DISK}`, '')} ${replace}. ${RESTORE_AGAIN}`;
  if (newest === undefined)
    return `${name(own)}: it is not among --acceptors, and none of those has named a configuration yet. It waits to be added`;
  const known = newest.members.find(({ acceptor }) => acceptor === own.acceptor)?.disk;
  const which = `configuration ${newest.number}`;
  return known === undefined
    ? `${name(own)}: ${which} has acceptors ${list(newest.members.map(({ acceptor }) => acceptor))}. To make it a member: synodctl acceptor add ${id} --address HOST:PORT`
    : `${name(own)}: ${which} knows acceptor ${id} by disk ${known}. Start it with the data folder that carries that disk. ${replace}`;
}

export const WAS_REPLACED = 'which was replaced and does not become a member again by itself';

/** `whySpare`, with a remark if another disk has taken the place of this one. */
export function whyNoMember(own: Own, history: readonly Configuration[], refusal?: string): string {
  const why = whySpare(own, history.at(-1), refusal);
  const isReplaced = spareKind(why) === 'lost' && isNamed(own.disk, history);
  return isReplaced ? why.replace(name(own), `${name(own)}, ${WAS_REPLACED}`) : why;
}

/** Removes the advice of `whySpare` from the error of a change, where it would name the command that has just failed. */
export function withoutReplaceAdvice(text: string): string {
  return text.replaceAll(new RegExp(String.raw`\.? ${REPLACE_SPARE} \d+`, 'g'), '');
}

export const NO_ROSTER =
  'this disk has logs but no roster: that row is damaged, or an earlier version wrote the disk. The learner takes the roster of the first acceptor that accepts it';

const ALL_EMPTY = 'all first acceptors have empty disks';
const EMPTY_ADVICE = '. If the cluster is new, it waits for synodctl init.';

/** Why an acceptor without a roster waits. `others`: those that are not known to have none either; may be empty. */
export function emptyDisk(others: string): string {
  const found = others === '' ? ALL_EMPTY : `its disk is empty, and acceptors ${others} have not told it of a cluster`;
  return (
    `${found}${EMPTY_ADVICE} If the cluster has run, start the acceptors with their data folders ` +
    '(are the volumes mounted?), or those that have replaced them. A quorum of them can replace a lost disk (synodctl acceptor replace); ' +
    'with fewer, restore from a learner or a backup (synodctl cluster restore)'
  );
}

/** Whether a text has `emptyDisk` in it. */
export function isEmptyDisk(text: string): boolean {
  return text.includes(EMPTY_ADVICE);
}

/** Ends a text before the advice of `emptyDisk`, which every link to that acceptor would repeat. */
export function withoutEmptyAdvice(text: string): string {
  return text.split(EMPTY_ADVICE)[0] ?? text;
}

/** Whether a text with `emptyDisk` in it says that no first acceptor has data. In a cluster that has run, all have lost it. */
export function areAllEmpty(text: string): boolean {
  return text.includes(ALL_EMPTY);
}

/** What a text with `whySpare` in it says: the acceptor stands in for a lost disk, or it has no place. Undefined for other texts. */
export function spareKind(text: string): 'lost' | 'unlisted' | undefined {
  if (text.includes('make this one a member in its place')) return 'lost';
  return /It waits to be added|To make it a member: /.test(text) ? 'unlisted' : undefined;
}

/** For the learner, which is refused while the acceptor goes on. */
export function foreignLearner(theirs: Disks, mine: Disks): string {
  return (
    `the learner's disk has learned from acceptors with other disks (${formatDisks(theirs)}) than these have (${formatDisks(mine)}). ` +
    'Its cluster id was used twice. Stop the learner and give it an empty data folder, but keep the old one: it may hold the only copy of its logs.'
  );
}

export function rostersDiffer(own: Own, by: Introduction, mine: Disks, theirs: Disks): string {
  const found =
    `${name(own)}: it holds a pending roster (${formatDisks(mine)}), and acceptor ${by.acceptor} holds another ` +
    `(${formatDisks(theirs)})`;
  return by.roster.kind === 'complete'
    ? `${found}, which is complete. If this disk comes from a restore, two clusters have this id: delete nothing until you know which one clients have used. Otherwise start this acceptor with the disk that it has in that roster, or replace its disk. ${REPLACE_DISK}`
    : `${found}. Disks were exchanged or wiped while the cluster was new; start each acceptor with the disk it had first. ${BEGIN_ANEW}`;
}

export function outnumbered(own: Own, others: readonly number[], mine: Disks): string {
  return (
    `${name(own)}: acceptors ${list(others)} have named another roster than that of this disk (${formatDisks(mine)}). ` +
    'Either this disk belongs to another or an earlier cluster, or theirs do, so delete none yet. The logs of the learners say which acceptors ' +
    'have other disks than they have learned from. Start each acceptor with the disk that it has in this cluster.'
  );
}

function name(own: Own): string {
  return `acceptor ${own.acceptor} does not take part with disk ${own.disk}`;
}

function list(ids: readonly number[]): string {
  return ids.join(', ');
}

function notAnswering(ids: readonly number[]): string {
  return ids.length === 1
    ? `acceptor ${list(ids)} does not answer on its disk`
    : `acceptors ${list(ids)} do not answer on their disks`;
}

function lower(sentence: string): string {
  return sentence.charAt(0).toLowerCase() + sentence.slice(1);
}

/** A configuration that is chosen cannot be taken back, and only its own acceptors can choose the next one (R17). */
export const WAY_OUT =
  "Start them with their disks. If too many disks are lost for good, make a new cluster from a learner's folder: synodctl cluster restore.";

/** `silent`: the members that do not answer on their disks. */
export function withoutQuorum(
  history: readonly Configuration[],
  newest: Configuration,
  silent: readonly number[],
): string {
  return (
    `configuration ${newest.number} (${changeText(history, newest)}) has no quorum, and the one before is closed for good: ` +
    `${notAnswering(silent)}. ${WAY_OUT}`
  );
}

export function overtakenByLearner(learner: number, theirs: number, own: number): string {
  return (
    `learner ${learner} is in configuration ${theirs}, and this acceptor in ${own}, so it neither promises nor votes. ` +
    'It goes on when an acceptor has told it of the change: start the members of the later configuration. ' +
    `If its disk is a copy from before the change, bring back the latest state. ${REPLACE_DISK}`
  );
}
