/** Turns findings into text: what is wrong, and what to do about it. */
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import { joinTexts, listText, logName, msText, nameOf, roleName, text, verbatim } from '../language.ts';
import type { Language, Text } from '../language.ts';
import { bytesText, countText, shellName, shellText, showLine } from '../text.ts';
import { ACCESS_WORDS } from './access.ts';
import type { Diagnosis } from './diagnose.ts';
import { LAG_MS, POLICIES, STATUS_WORDS } from './findings.ts';
import type { Finding, Reason, Votes } from './findings.ts';
import { describeZone } from './zones.ts';

export interface Words {
  /** Two or three words, for a badge or a headline. */
  readonly label: string;
  /** What is wrong: a clause that names the member, and has no full stop. */
  readonly title: string;
  /** Whole sentences on the consequences and the remedy. May be empty. */
  readonly advice: string;
  /** The original message from a member or the operating system, which is always in English. May be empty. */
  readonly quote: string;
}

/** Advice for after a start that has recreated the learners' data directories. */
export const KEEP_FOLDERS =
  "If a learner's directory was moved away, keep it: it may have the only copy. Keep the directory that has taken its place, too: it has what is written from now on";

type Rendered = Pick<Finding<Reason>, 'reason' | 'member' | 'storeNames'>;

export function render({ reason, member, storeNames }: Rendered, language: Language): Words {
  // The cast is needed because TypeScript cannot tell that each entry accepts the reason with its own code.
  const entry = (WORDS as Record<Reason['code'], unknown>)[reason.code] as Entry<Reason>;
  const nameLogs: NameLogs = (logs, count = logs.length) => describeLogs(logs[0] ?? '', count, storeNames);
  const [label, title, advice] = entry(reason, member === undefined ? verbatim('') : nameOf(member), nameLogs);
  const quote = 'why' in reason ? reason.why : 'error' in reason ? reason.error : '';
  return {
    label: label[language],
    title: showLine(title[language]),
    advice: showLine(advice?.[language] ?? ''),
    quote: showLine(quote),
  };
}

/** Formats a finding as one English line: the title, the member's message, any `causes`, and the advice. */
export function lineOf(finding: Rendered, ...causes: readonly string[]): string {
  const { title, quote, advice } = render(finding, 'en');
  const what = [quote === '' ? title : `${title}: ${quote}`, ...causes].join('; ');
  return advice === '' ? what : `${what.replace(/\.$/, '')}. ${advice}`;
}

const CHECK_BACKUP = text(
  'Check that synod backup runs, and read its log. If you have ended it for good, run synodctl backup forget.',
);

const SUMMARY_FINDINGS_MAX = 5;

/** Returns the first line of `synodctl status`, and the status word that starts it. */
export function summaryOf({ access, verdict, findings }: Diagnosis): {
  readonly code: string;
  readonly summary: string;
} {
  const word = STATUS_WORDS[verdict.reason.code];
  const flaws = findings
    .filter(
      ({ reason, severity }) =>
        POLICIES[reason.code].isInSummary &&
        (word === 'OK' || severity === 'error' || reason.code === 'faults-injected'),
    )
    .map((each) => render(each, 'en').title);
  if (flaws.length > SUMMARY_FINDINGS_MAX)
    flaws.splice(SUMMARY_FINDINGS_MAX, Infinity, `and ${flaws.length - SUMMARY_FINDINGS_MAX} more`);
  const although = flaws.length === 0 ? '' : `, although ${flaws.join('; ')}`;
  const summary = `${word}: ${ACCESS_WORDS[access].en}${word === 'OK' ? although : `, because ${lineOf(verdict, ...flaws)}`}`;
  const duplicate = findings.find(({ reason }) => reason.code === 'duplicate-id');
  if (duplicate === undefined) return { code: word, summary };
  return { code: 'SAME ID', summary: `SAME ID: ${lineOf(duplicate)} ${summary}` };
}

/** Describes the vote count, such as `1 of 3 acceptors can vote, and it takes 2`. */
export function votesText({ voting, acceptors, needed }: Votes, isQuorum: boolean): Text {
  const takes =
    needed === null
      ? isQuorum
        ? text('that is a quorum')
        : text('that is not a quorum')
      : text('it takes {needed}', { needed });
  return text('{voting} of {acceptors} acceptors can vote, and {takes}', { voting, acceptors, takes });
}

/**
 * Names logs: `log orders`, or `log orders and 2 more`. A store is shown with both its name and its log's name, because
 * commands take the latter.
 */
function describeLogs(first: string, count: number, storeNames: Rendered['storeNames']): Text {
  const [name, store] = [logName(first), storeNames?.get(first)];
  const log = store === undefined ? text('log {name}', { name }) : text('store {store} (log {name})', { store, name });
  const others = count - 1;
  return count > 1 ? text('{log} and {others} more', { log, others, count }) : log;
}

function listClusters(clusters: readonly (readonly [id: string, addresses: readonly string[]])[]): Text {
  const parts = clusters.map(([id, at]) => text('cluster {id} answers at {at}', { id, at: listText(at) }));
  return joinTexts(parts, text('; '));
}

function statusOf([log = '']: readonly string[]): string {
  return `synodctl status --log ${shellName(log)}`;
}

type Wording = readonly [label: Text, title: Text, advice?: Text];

type NameLogs = (logs: readonly string[], count?: number) => Text;
type Entry<R extends Reason> = (reason: R, who: Text, nameLogs: NameLogs) => Wording;

const WORDS: { readonly [R in Reason as R['code']]: Entry<R> } = {
  ok: () => [text('ready'), ACCESS_WORDS.full],
  pending: ({ members }) => [
    text('no answer yet'),
    text('no answer yet from {members}', { members: nameOf(...members) }),
  ],
  'no-answer': () => [text('no answer'), text('no member answers'), text('Check the endpoints.')],
  'no-access': () => [
    text('no access'),
    text('the members that answer refuse this caller'),
    text('Check its certificate or secret.'),
  ],
  'quorum-unknown': () => [
    text('quorum not known'),
    text('the members that answer do not tell whether there is a quorum'),
  ],
  'too-few-asked': ({ role }) => [
    text('too few were asked'),
    text('it depends on {role}s that were not asked', { role: roleName(role) }),
    text('Name all of them in the endpoints.'),
  ],
  'dns-unreachable': ({ role }) => [
    text('no answer from DNS'),
    text('the {role}s cannot be looked up', { role: roleName(role) }),
    text('Check the name server.'),
  ],
  'clusters-differ': ({ clusters }) => [
    text('the members belong to different clusters'),
    listClusters(clusters),
    text('Check the endpoints, and --cluster of these members.'),
  ],
  'quorums-differ': () => [
    text('quorum systems differ'),
    text('members with different quorum systems refuse one another'),
    text('Give all the same --quorum.'),
  ],
  'no-quorum': ({ isPartition, ...votes }) => {
    const counts = votesText(votes, false);
    const advice = isPartition
      ? text('Enough acceptors run, but the proposers are cut off from them.')
      : text(
          'Start the other acceptors, or repair the network to them. If their disks are lost for good, restore the cluster.',
        );
    return [text('no quorum'), counts, advice];
  },
  'no-room': (votes) => [
    text('journals are full'),
    votesText(votes, false),
    text('Make room at the acceptors that are full.'),
  ],
  'no-votes': () => [
    text('no quorum'),
    text('no proposer gets answers from enough acceptors'),
    text("Check the acceptors' disks and the network."),
  ],
  'no-leaders': () => [
    text('no quorum'),
    text('no log has a leader, and too few acceptors are reached to elect one'),
    text('Bring the others back.'),
  ],
  'no-elections': () => [
    text('no new leader can be elected'),
    text('too few acceptors are reached to elect a leader'),
    text('Logs that have one go on. Restart no proposer until the other acceptors are back.'),
  ],
  'no-proposer': () => [text('no proposer'), text('no proposer answers'), text('Start a proposer.')],
  'no-learner': ({ writable }) => {
    const native =
      writable === 0 ? verbatim('') : text(' Until then, only logs that keep their leader take proposals.');
    return [
      text('no learner'),
      text('no learner is up and connected to a quorum of acceptors'),
      text('Learners serve all reads and every store. Start one, or repair its network to the acceptors.{native}', {
        native,
      }),
    ];
  },
  'values-missing': ({ logs, isCut, holders }, _, nameLogs) => {
    // Prefer to name a state machine's log, because the remedy differs for those.
    const affected = nameLogs([logs.find((log) => log.startsWith(MACHINE_LOG_PREFIX)) ?? logs[0] ?? ''], logs.length);
    const whom = holders.length === 0 ? text('a learner that had them') : nameOf(...holders);
    return [
      text('values are missing'),
      isCut
        ? text('no learner that answers has the dropped or damaged values of at least {affected}', { affected })
        : text('no learner that answers has the dropped or damaged values of {affected}', { affected }),
      text(
        'They cannot be read, and nothing can be written there. Start {whom} with the same data as before, or see docs/run/maintain.md#when-every-copy-is-damaged.',
        { whom },
      ),
    ];
  },
  'no-proposer-ready': () => [
    text('proposals may fail'),
    text('no proposer is ready and reaches both a quorum and a learner'),
    text('Look at the proposers.'),
  ],
  'logs-refused': ({ logs }, _, nameLogs) => [
    text('some logs take no new values'),
    text('too many acceptors have no room for {logs}', { logs: nameLogs(logs) }),
    text('Other logs go on. There is room again once enough learners hold the old values.'),
  ],
  'logs-stopped': ({ logs }, _, nameLogs) => [
    text('some logs are stopped'),
    text('{logs} cannot go on', { logs: nameLogs(logs) }),
    text('Other logs go on. See {command}', { command: statusOf(logs) }),
  ],
  'learners-blocked': () => [
    text('no store can be written'),
    text('every running learner has a full or hanging disk, or can call no proposer'),
    text('Writes to stores and state machines fail until one of them works again.'),
  ],
  'stores-unserved': ({ stores }) => [
    text('a store is not served'),
    stores.length === 1
      ? text('no running learner serves store {stores}', { stores: listText(stores) })
      : text('no running learner serves stores {stores}', { stores: listText(stores) }),
    text('See synodctl store list.'),
  ],
  'stores-full': ({ stores }) => [
    text('a store is full'),
    stores.length === 1
      ? text('the alarm NOSPACE refuses new data in store {stores}', { stores: listText(stores) })
      : text('the alarm NOSPACE refuses new data in stores {stores}', { stores: listText(stores) }),
    text('Reads and deletions still work. See docs/run/alerts.md#synodstorefull'),
  ],

  'faults-injected': () => [
    text('faults injected'),
    text('faults are injected on purpose'),
    text('List them with synodctl fault list, and end them with synodctl fault heal.'),
  ],
  'duplicate-id': ({ addresses }, who) => [
    text('same id'),
    text('{who} runs at {addresses}', {
      who,
      addresses: addresses.join(' and at '),
      addressesList: listText(addresses),
    }),
    text('Stop the second, or give it its own --id.'),
  ],
  unreachable: (_, who) => [text('down'), text('{who} does not answer', { who })],
  'access-denied': (_, who) => [
    text('denies access'),
    text('{who} denies access', { who }),
    text("Check the caller's certificate or secret."),
  ],
  'disk-lost': (_, who) => [text('lost its disk'), text('{who} has lost its disk', { who })],
  'disk-empty': (_, who) => [text('empty disk'), text('{who} has an empty disk', { who })],
  'disk-hangs': ({ syncMs }, who) => [
    text('disk hangs'),
    text('{who} has a disk that hangs', { who }),
    text('A sync has taken {duration}, so it does not vote.', { duration: msText(syncMs) }),
  ],
  'disk-full': (_, who) => [
    text('full'),
    text('{who} has a journal that cannot grow', { who }),
    text('Its disk is full, or it has too many files open: see its log.'),
  ],
  'journal-full': ({ bytesMax }, who) => [
    text('full'),
    text('{who} has a full journal', { who }),
    text('It votes in no new slot. Let the learners catch up, or raise journal.bytes.max ({bytesMax}).', {
      bytesMax: bytesText(bytesMax),
    }),
  ],
  'store-list-stopped': (_, who) => [
    text('stores not served'),
    text('{who} has stopped or lost the list of stores', { who }),
    text('Created stores may not be served there. See docs/run/alerts.md#synodlogstopped.'),
  ],
  'log-stopped': ({ logs, count }, who, nameLogs) => [
    text('log stopped'),
    text('{who} has STOPPED {logs}', { who, logs: nameLogs(logs, count) }),
    text('See docs/run/alerts.md#synodlogstopped.'),
  ],
  partition: ({ peers, direction, isOneWay }, who) => {
    const others = nameOf(...peers);
    const title = {
      in: text('does not hear {others}', { others }),
      out: text('is not heard by {others}', { others }),
      both: text('is cut off from {others}', { others }),
    }[direction];
    const how = isOneWay
      ? text('A one-way partition: messages in the other direction arrive.')
      : text('They run, but messages between them do not arrive.');
    return [text('partitioned'), text('{who} {title}', { who, title }), text('{how} Check the network.', { how })];
  },
  'cannot-write': (_, who) => [
    text('cannot write'),
    text('{who} can call no proposer', { who }),
    text('Writes to stores and state machines fail there. Check its --proposers, and firewalls.'),
  ],
  'log-refused': ({ logs }, who, nameLogs) => [
    text('refuses values'),
    text('{who} refuses new values for {logs}', { who, logs: nameLogs(logs) }),
    text('A log gets a part of the journal. It is freed once enough learners hold the values.'),
  ],
  'store-full': ({ store, url }, who) => {
    const endpoint = url === '' ? 'HOST:PORT' : shellText(url.replace(/^https?:\/\//, ''));
    const command = `synodctl kv alarm --off --endpoint ${endpoint}`;
    return [
      text('refuses values'),
      text('{who} has a store that refuses new data', { who }),
      text('Store {store} has the alarm NOSPACE. Make room, then run: {command}', { store, command }),
    ];
  },
  'leader-lost': ({ logs }, who, nameLogs) => [
    text('no leader'),
    text('no leader for {logs}: {who} was the last', { logs: nameLogs(logs), who }),
    text('No other proposer has taken over.'),
  ],
  'not-elected': ({ logs }, who, nameLogs) => [
    text('no leader'),
    text('no leader for {logs}: {who} is not elected yet', { logs: nameLogs(logs), who }),
    text('A new leader needs promises from a quorum, and a learner.'),
  ],
  'log-unavailable': ({ logs }, _, nameLogs) => [
    text('log not served'),
    text('no learner serves {logs}', { logs: nameLogs(logs) }),
    text('Replace no disk. See {command}', { command: statusOf(logs) }),
  ],
  'log-incomplete': ({ logs }, who, nameLogs) => [
    text('lacks values'),
    text('{who} does not serve {logs}', { who, logs: nameLogs(logs) }),
    text('It must copy values from another learner first.'),
  ],
  'log-stalled': ({ logs }, who, nameLogs) => [
    text('stalled'),
    text('{who} has STALLED in {logs}', { who, logs: nameLogs(logs) }),
    text('See {command}', { command: statusOf(logs) }),
  ],
  'store-unserved': (_, who) => [
    text('store not served'),
    text('{who} does not serve a store', { who }),
    text('See synodctl store list.'),
  ],
  'slow-disk': ({ syncMs }, who) => [
    text('slow disk'),
    text('{who} has a slow disk', { who }),
    text('A sync takes {duration}, and each vote waits for one.', { duration: msText(syncMs) }),
  ],
  'slow-link': ({ peers, roundTripMs }, who) => [
    text('slow link'),
    text('{who} has a slow link to {peers}', { who, peers: nameOf(...peers) }),
    text('A round trip takes up to {duration}: the network is slow, or a process is overloaded.', {
      duration: msText(roundTripMs),
    }),
  ],
  lag: ({ slots, log }, who) => [
    text('lags'),
    text('{who} lags by {slots}', { who, slots: countText(slots, 'slot'), count: slots }),
    text('It lacks what was chosen {seconds} s ago, most of it in the log {log}. Reads from it wait, or are old.', {
      seconds: LAG_MS / 1_000,
      log: logName(log),
    }),
  ],
  'lacks-quorum': ({ phase }, who) => [
    text('no quorum'),
    text('{who} reaches no phase-{phase} quorum of acceptors', { who, phase }),
  ],
  'proposers-partitioned': () => [
    text('partitioned'),
    text('not all proposers hear one another'),
    text('Some proposals may time out. Check --proposers and firewalls.'),
  ],
  'learners-partitioned': () => [
    text('partitioned'),
    text('too few learners can call one another'),
    text('They cannot compare their logs, so journals can fill. Check --learners and firewalls.'),
  ],
  'few-holders': ({ needed, running }) => {
    const advice =
      running < needed
        ? text('Start the missing learners.')
        : text('Enough learners run: check their network to the acceptors.');
    return [
      text('too few learners'),
      text('acceptors hear fewer than the {needed} learners that must hold a value before it is trimmed', { needed }),
      text('The journals grow, and no log can be ended. {advice}', { advice }),
    ];
  },
  'few-copies': ({ losses, copies, learners }) => {
    const more = losses + 2 - learners;
    const advice =
      learners > losses
        ? text('Wait until the other learners have caught up.')
        : text('Add {learners}.', { learners: countText(more, 'learner'), more });
    if (copies === 0)
      return [
        text('too few copies'),
        text('no running learner is known to hold all trimmed values'),
        text('Keep the disk of every learner.'),
      ];
    return [
      text('too few copies'),
      text('trimmed values are on only {learners}, so losing {machines} can lose data', {
        learners: countText(copies, 'learner'),
        machines: countText(copies, 'machine'),
        copies,
      }),
      text('The acceptors would survive that. {advice}', { advice }),
    ];
  },
  'zone-needed': ({ zone }) => [text('zone may not fail'), describeZone(zone), text('See docs/run/zones.md.')],
  'backup-silent': () => [
    text('no backup'),
    text('a backup is expected, but none has reported since the learners started'),
    CHECK_BACKUP,
  ],
  'backup-failing': () => [text('backup fails'), text('the backup fails'), CHECK_BACKUP],
  'backup-empty': () => [
    text('backup is empty'),
    text('the backup has no complete snapshot yet'),
    text('Nothing can be restored until it has one.'),
  ],
  'backup-old': ({ minutes }) => [
    text('backup is old'),
    text('the backup lacks the last {minutes} minutes', { minutes }),
    CHECK_BACKUP,
  ],
  'backup-incomplete': () => [
    text('backup lacks a file'),
    text('the backup has lost a file'),
    text('synodctl backup list shows what can be restored.'),
  ],
  'not-ready': (_, who) => [text('not ready'), text('{who} is not ready', { who })],
  'not-asked': ({ role }) => [
    text('not asked'),
    role === 'learner'
      ? text('not all learners were asked', { role: roleName(role) })
      : text('no {role} was asked', { role: roleName(role) }),
    text('The verdict holds only if they are healthy.'),
  ],
  'peers-unheard': ({ peers }, who) => [
    text('does not hear'),
    text('{who} does not hear {peers}', { who, peers: nameOf(...peers) }),
  ],
  'journal-filling': (_, who) => [
    text('nearly full'),
    text('{who} has a nearly full journal', { who }),
    text('See docs/run/alerts.md#synodjournalfull.'),
  ],
  'protocols-differ': ({ protocols }) => [
    text('protocols differ'),
    text('members with the protocols {protocols} refuse one another', {
      protocols: protocols.join(' and '),
      protocolsList: listText(protocols),
    }),
    text('Stop all members, and then start them all with the newer build.'),
  ],
  'versions-differ': ({ versions }) => [
    text('versions differ'),
    text('members run different versions: {versions}', { versions: listText(versions) }),
  ],
};
