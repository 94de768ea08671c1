/**
 * For the injected bugs that take longest to find, the seed that last found each. The search starts there, and
 * continues with the following seeds if that one misses it.
 */
export const FIRST_SEEDS: Readonly<Record<string, number>> = {
  'a ballot without its incarnation: every start of a proposer draws the same': 389,
  'the value choice takes the lowest ballot': 48,
  'an acceptor that was away keeps an ended log': 243,
  'a torn tail is cut one record early': 390,
  'change 3: a phase-1 quorum of closed acceptors is enough to inherit': 1204,
  'want of a file for the next segment of the journal ends the acceptor': 17,
  'a phase-2 quorum of a grid that is a row, and nobody looks whether they meet': 12,
  'weighted acceptors are counted as one each, and nobody looks whether they meet': 33,
  'an ended log is forgotten with the segments that spoke of it': 16,
  'a copy lacks the rows of the state machine': 18,
  'entries are dropped that the learner needs to load the log': 25,
  'plurality choice: the value with the most votes, whatever their ballots': 48,
  'change 12: a successor is proposed although its members do not answer': 15,
  'change: phase 1 on the successor ignores the votes that it finds': 87,
  'change 1: a member that is not complete hands over what it has closed': 130,
  'Any is sent where it is not free: slots above are voted, and not known to be chosen': 207,
  'history (b): a recovery of one slot is taken for a licence for the next': 60,
  'a command that is chosen twice is executed twice': 88,
  'a proposer takes an answer to its earlier start for its own': 18,
  'the last write is kept without being written again (R6)': 18,
  'a read joins a question that was on its way before it came': 22,
  'a session that expired is opened again under its client id': 21,
  'a learner that loads a log forgets its request ids': 30,
  'a request id expires as soon as its slot is chosen': 30,
  'an ordered session takes a value before the earlier ones': 30,
  'a recovery takes any fast vote, not the one that may be chosen': 33,
};
