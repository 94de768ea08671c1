/**
 * `npm run links` updates the links from docs/learn to the source lines that implement each rule. A page uses a
 * reference link such as `[R8]` or `[some words][promise]`. This program looks the label up in PLACES and writes the
 * link's definition, with line numbers, at the end of the page. test/tidy/links.test.ts fails if a link is stale.
 */
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';

/**
 * A range of source lines: the file, a text that occurs only in the range's first line, and a text in its last line.
 * Without `last`, the range is the function that begins on the first line. A doc comment just above is included.
 */
export type Place = readonly [file: string, first: string, last?: string];

const ACCEPTOR = 'shared/paxos/acceptor/acceptor.ts';

export const PLACES: Readonly<Record<string, Place>> = {
  R1: [ACCEPTOR, '// R1: the owner of the promised ballot', "return refuse('ballot')"],
  R2: [ACCEPTOR, '// R2: a vote must be at or above the promise', "'conflict'"],
  R3: ['services/acceptor/node.ts', 'this.#held.push({ position', 'this.#ports.send('],
  R4: ['shared/journal/journal.ts', '#fail(cause: unknown)'],
  R5: ['shared/membership/roster.ts', '#object(who: string'],
  R6: ['shared/journal/verdict.ts', 'function judgeTail('],
  R7: ['shared/paxos/quorum/quorum.ts', 'function refuseMisses('],
  R8: ['shared/paxos/phase1.ts', 'function merge('],
  R9: ['shared/paxos/learner.ts', 'const mine = tallies.find(', 'const next: Tally'],
  R10: ['shared/paxos/phase1.ts', 'let quorum = 0;', "'R10'"],
  R11: ['shared/paxos/learner.ts', '#deliver(log: LearnerLog)'],
  R12: ['shared/machine/sessions.ts', '#command(slot: number'],
  R13: ['services/learner/read-index.ts', 'onTip(acceptor: number'],
  R14: ['shared/rpc/server/admission.ts', 'tryAdmit(bytes: number)'],
  R15: ['shared/paxos/proposer/proposals.ts', 'function judged('],
  R16: ['shared/replica/check.ts', 'function* checkLog('],
  R17: [ACCEPTOR, '// R17: a closed configuration ignores requests', 'this.#isClosed'],
  R18: ['services/acceptor/members/removal.ts', 'export function excuse('],
  R19: ['services/learner/placement.ts', '  #isHeldElsewhere(log: string'],
  'ballot-order': ['shared/paxos/ballot.ts', 'function compareBallots('],
  'next-round': ['shared/paxos/proposer/rounds.ts', 'next(log: string, above: number)'],
  promise: [ACCEPTOR, '#onPrepare(event: FromProposer'],
  report: [ACCEPTOR, '  #report('],
  reject: ['shared/paxos/acceptor/output.ts', '  reject(to: string'],
  vote: [ACCEPTOR, '#vote(log: LogRecord'],
  'own-value': ['shared/paxos/proposer/round.ts', '#fill(from: number'],
  chosen: ['shared/paxos/tally.ts', 'function isChosen('],
  backoff: ['shared/paxos/proposer/context.ts', 'function backoffMs('],
  grace: [ACCEPTOR, '#hasLiveLeader(log: LogRecord'],
  ask: [ACCEPTOR, 'if (prepare.ask) {'],
  'lead-prepare': ['shared/paxos/proposer/campaign.ts', 'function leadPrepare('],
  'take-over': ['shared/paxos/proposer/flights.ts', 'export function* portionsOf('],
  'free-slot': ['shared/paxos/proposer/flights.ts', '/** Gives the next free slots to a batch.', 'return flight'],
  'in-order': ['shared/paxos/proposer/flights.ts', 'takeChosen():'],
  floor: ['shared/paxos/acceptor/trimming.ts', '#raiseFloor(log: LogRecord'],
  'first-value': [ACCEPTOR, 'if (!value.batch.equals('],
  'fast-open': ['shared/paxos/acceptor/log.ts', 'function notFast('],
  any: [ACCEPTOR, '#onAny(from: string'],
  'fast-bound': ['shared/paxos/quorum/quorum.ts', '// Any acceptor that did not reply may have voted', 'couldBeFast'],
  'fast-pick': ['shared/paxos/phase1.ts', '#pick(ballot: Ballot'],
  coordinated: ['shared/paxos/fast/opener.ts', '#recover(first: number'],
  collisions: ['shared/paxos/fast/log.ts', '#tooManyCollided(): boolean'],
};

const NOTICE = '<!-- npm run links writes the lines below. -->';
const CODE = /```[^]*?```|`[^`\n]*`/g;
/**
 * Matches a rule name such as R8 in plain text. Code, links and headings are matched too, so that rule names in them
 * are skipped.
 */
const BARE_RULE = new RegExp(String.raw`${CODE.source}|\[[^\]\n]*\](?:\([^)]*\))?|^#.*|\b(R\d+)\b`, 'gm');
const LABEL = /\[(R\d+)\](?![([])|\]\[([\w-]+)\]/g;

/** Reads a file by its path in the repository. */
export type Read = (path: string) => string;

/**
 * Returns the first and last line number of a place, counted from 1. Throws if its first line is missing or ambiguous.
 */
export function linesOf([file, first, last]: Place, read: Read): [number, number] {
  const lines = read(file).split('\n');
  const mend = 'mend PLACES in scripts/links.ts';
  const [line, ...others] = lines.filter((each) => each.includes(first));
  if (line === undefined || others.length > 0)
    throw new Error(`${file} does not have exactly one line with "${first}"; ${mend}`);
  const start = lines.indexOf(line);
  const closing = `${' '.repeat(line.search(/\S/))}}`;
  const isLast = (each: string): boolean => (last === undefined ? each === closing : each.includes(last));
  const end = lines.findIndex((each, i) => i >= start && isLast(each));
  if (end < 0) throw new Error(`${file} has no "${last ?? '}'}" after "${first}"; ${mend}`);
  const above = lines.findLastIndex((each, i) => i < start && !/^ *(\/\*)?\*/.test(each));
  return [above + 2, end + 1];
}

/** Returns the page with each rule name turned into a link, and with current line numbers in the link definitions. */
export function withLinks(page: string, read: Read): string {
  const [written = ''] = page.split(`\n${NOTICE}`);
  const text = written.replace(BARE_RULE, (match, rule?: string) => (rule === undefined ? match : `[${rule}]`));
  const labels = new Set([...text.replace(CODE, '').matchAll(LABEL)].map(([, rule, label]) => rule ?? label ?? ''));
  const definitions = [...labels].map((label) => {
    const place = PLACES[label];
    if (place === undefined) throw new Error(`the label ${label} is not among the PLACES of scripts/links.ts`);
    const [first, last] = linesOf(place, read);
    return `[${label}]: ../../../${place[0]}#L${first}-L${last}\n`;
  });
  return labels.size === 0 ? text : `${text}\n${NOTICE}\n\n${definitions.join('')}`;
}

function main(): void {
  const read: Read = (path) => readFileSync(path, 'utf8');
  const pages = ['docs/learn/en', 'docs/learn/zh-CN'].flatMap((directory) =>
    readdirSync(directory).map((name) => `${directory}/${name}`),
  );
  const stale = pages.filter((path) => withLinks(read(path), read) !== read(path));
  for (const path of stale) writeFileSync(path, withLinks(read(path), read));
  process.stdout.write(`The links of ${pages.length} pages are current; ${stale.length} had to be written.\n`);
}

if (import.meta.main) main();
