/**
 * Turns the Paxos core's causes and notes into text: the error messages of refused proposals, and the lines of the
 * process log.
 */
import { LIMITS, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import type { Log } from '#shared/base/log.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import type { Note } from '#shared/paxos/notes.ts';
import type { Refused } from '#shared/paxos/peers.ts';
import type { Cause, Wait } from '#shared/paxos/proposer/causes.ts';

const WAITS: Readonly<Record<Wait, string>> = {
  'decree-quorum': 'no quorum of acceptors answered, or other proposers kept asking with higher ballots',
  'decree-value': 'the decree was decided before, and no learner has sent its value; see synodctl status',
  'session-table':
    "this proposer leads, but no learner has sent the log's sessions: none is reachable, or none has applied the log far enough",
  votes: 'no quorum of acceptors voted for it',
  pipeline: 'this proposer leads, but its pipeline was full',
  promises: 'no quorum of acceptors answered',
  'leader-answer': 'the leader did not answer, reaches no quorum of acceptors, or waits for a learner',
  'leader-unreachable': 'acceptors say that another proposer leads, and the proposal could not be passed on to it',
  election: 'no leader could be found or elected',
};

export function explain(log: string, cause: Cause): string {
  switch (cause.kind) {
    case 'late': {
      const late = `not chosen within ${Math.round(cause.ms)} ms: ${WAITS[cause.wait]}`;
      if (!cause.sawFullDisk) return late;
      return `${late}. Meanwhile an acceptor refused this log or another for lack of space (synodctl status says which)`;
    }
    case 'draining':
      return 'this proposer is shutting down; use another one';
    case 'log-stopped':
      return `log "${log}" is stopped: ${cause.why}. What is chosen in it can still be read. Other logs go on: write to another one`;
    case 'log-ended':
      return `log "${log}" was ended: it takes no more values, and no log can have its name again`;
    case 'too-many-logs':
      return log.startsWith(RESERVED_LOG_PREFIX)
        ? `the cluster has ${LIMITS.ownLogsMax} logs whose names begin with "${RESERVED_LOG_PREFIX}" (the limit) and takes no new one; synodctl logs --all lists them. synodctl log end --empty ends those whose names Synod could not have made`
        : 'the cluster has as many logs and decrees as its acceptors take (logs.max); use a log that exists, or end some (synodctl log end). A limit below 100,000 can be raised, with the heaps of acceptors and learners';
    case 'no-space':
      return 'the journals of too many acceptors are full (journal.bytes.max, or no space on the disk), or this log has used its part of them: learners hold too little of it, or it is stopped there (synodctl status says which)';
    case 'led-elsewhere':
      return `proposer ${cause.proposer} leads log "${log}"`;
    case 'not-a-decree':
      return `log "${log}" is a sequence, and its slot 0 holds no decree, or not any more; a decree needs a log of its own`;
    case 'decree-in-led-log':
      return `log "${log}" is led by proposer ${cause.proposer} under Multi-Paxos; a decree needs a log of its own`;
    case 'decree-unreadable':
      return `slot 0 of log "${log}" is chosen, and no learner could be reached that has its value; try again, and see synodctl status if this lasts`;
    case 'move-to-unreachable':
      return `proposer ${cause.proposer} is not known to be alive`;
    case 'move-at-follower':
      return `log "${log}" is led by proposer ${cause.proposer}; ask it`;
    case 'move-in-progress':
      return `log "${log}" is being moved to proposer ${cause.proposer} already`;
    case 'move-late':
      return `proposer ${cause.proposer} has not taken over log "${log}" in time; synodctl status says whether that proposer reaches enough acceptors. If not, the next proposal elects another leader`;
    case 'no-successor':
      return `no new leader could be elected for log "${log}": too few acceptors answer. This proposer still leads it; see synodctl status`;
    case 'lost-before-move':
      return `this proposer lost log "${log}" before it could hand it over; see who leads it now`;
  }
}

/**
 * Builds the refusal for a decree whose slot 0 holds another kind of entry. R15: the outcome is unknown if `retry`
 * shows that it was sent before.
 */
export function noDecree(log: string, retry: boolean): Refused {
  return {
    kind: 'refused',
    code: 'FAILED_PRECONDITION',
    message: `slot 0 of log "${log}" holds no decree: the log is a sequence; a decree needs a log of its own`,
    outcome: retry ? 'unknown' : 'none',
    reason: 'not-a-decree',
    leader: undefined,
  };
}

/** Writes a log line for a note. Frequent kinds of notes are not logged. */
export function logNote(log: Log, note: Note): void {
  switch (note.kind) {
    case 'leader': {
      const { change, why } = note;
      log.info({ log: note.log, ballot: formatBallot(note.ballot), change, why }, `leadership ${change}`);
      return;
    }
    case 'campaign': {
      const { override, why } = note;
      log.info({ log: note.log, ballot: formatBallot(note.ballot), override, why }, 'campaign');
      return;
    }
    case 'opened':
      log.info({ log: note.log, ballot: formatBallot(note.ballot), from: note.from }, 'opened for fast voting');
      return;
    case 'closed':
      log.info({ log: note.log, ballot: formatBallot(note.ballot), why: note.why }, 'closed for fast voting');
      return;
    case 'left':
      log.info({ log: note.log, why: note.why }, 'FAST proposals now go to a leader');
      return;
    case 'peer':
      log.info({ proposer: note.proposer, change: note.change }, 'another proposer');
      return;
    case 'unfound':
      log.warn(
        { log: note.log, from: note.from, to: note.to },
        'no values are found for slots below a watermark: answers are late, an acceptor is away, or the watermark is false',
      );
      return;
    case 'large-promise':
      log.warn(
        { log: note.log, bytesAtLeast: note.bytes, bytesMax: note.bytesMax },
        'the promise of an acceptor is above the limit and does not count. If the log gets no leader, start all acceptors that are away, or continue in another log',
      );
      return;
    case 'table-dropped':
      log.warn(
        { log: note.log, bytes: note.bytes },
        'the session tables of busy logs do not fit into their share of the memory, so these logs are slow: raise the setting memory, or add proposers',
      );
      return;
    case 'stopped':
      log.error({ log: note.log, reason: note.why }, 'a log is stopped at this proposer; all others go on');
      return;
    case 'pause':
      log.warn({ ms: Math.round(note.ms) }, 'this process stood still');
      return;
    default:
  }
}
