/** Findings in words: what is wrong, and what to do about it. */
import { MACHINE_LOG_PREFIX } from '../../machine/machines.ts';
import { logName, msText, nameOf, ROLES_ZH, text } from '../language.ts';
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
  /** Whole sentences: what follows from it, and what to do. May be empty. */
  readonly advice: string;
  /** What a member or the system said itself, which is English in both languages. May be empty. */
  readonly quote: string;
}

/** For a start that has made the data directories of learners anew. */
export const KEEP_FOLDERS =
  "If a learner's folder was moved away, keep it: it may have the only copy. Keep the folder that has taken its place, too: it has what is written from now on";

type Rendered = Pick<Finding<Reason>, 'reason' | 'member' | 'storeNames'>;

export function render({ reason, member, storeNames }: Rendered, language: Language): Words {
  // The compiler cannot see that the entry of a code takes the reason of that code.
  const entry = (WORDS as Record<Reason['code'], unknown>)[reason.code] as Entry<Reason>;
  const nameLogs: NameLogs = (logs, count = logs.length) => describeLogs(logs[0] ?? '', count, storeNames);
  const [label, title, advice = ''] = entry(reason, member === undefined ? text('') : nameOf(member), nameLogs)[
    language
  ];
  const quote = 'why' in reason ? reason.why : 'error' in reason ? reason.error : '';
  return { label, title: showLine(title), advice: showLine(advice), quote: showLine(quote) };
}

/** One line in English: the title, the member's own words, and the advice. */
export function lineOf(finding: Rendered, ...causes: readonly string[]): string {
  const { title, quote, advice } = render(finding, 'en');
  const what = [quote === '' ? title : `${title}: ${quote}`, ...causes].join('; ');
  return advice === '' ? what : `${what.replace(/\.$/, '')}. ${advice}`;
}

const CHECK_BACKUP = text(
  'Check that synod backup runs, and read its log. If you have ended it for good, run synodctl backup forget.',
  '请检查备份进程是否在运行，并查看其日志。如果已有意停用备份，请运行 synodctl backup forget。',
);

const SUMMARY_FINDINGS_MAX = 5;

/** The first line of `synodctl status`, and the word with which it begins. */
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

/** `1 of 3 acceptors can vote, and it takes 2` */
export function votesText({ voting, acceptors, needed }: Votes, isQuorum: boolean): Text {
  const takes =
    needed === null
      ? text(`that is ${isQuorum ? 'a' : 'not a'} quorum`, `${isQuorum ? '' : '不'}构成法定人数`)
      : text(`it takes ${needed}`, `需要 ${needed} 个`);
  return text(
    `${voting} of ${acceptors} acceptors can vote, and ${takes.en}`,
    `${acceptors} 个接受者中有 ${voting} 个可以投票，${takes.zh}`,
  );
}

/** `log orders`, `log orders and 2 more`, `store shop`. Commands take the name of a store's log, so that is given too. */
function describeLogs(first: string, count: number, storeNames: Rendered['storeNames']): Text {
  const [name, store] = [logName(first), storeNames?.get(first)];
  const { en, zh } =
    store === undefined
      ? text(`log ${name}`, `日志 ${name} `)
      : text(`store ${store} (log ${name})`, `存储 ${store}（日志 ${name}）`);
  return count > 1 ? text(`${en} and ${count - 1} more`, `${zh}等 ${count} 个日志`) : text(en, zh);
}

function storesText(stores: readonly string[]): string {
  return `${stores.length === 1 ? 'store' : 'stores'} ${stores.join(', ')}`;
}

function statusOf([log = '']: readonly string[]): string {
  return `synodctl status --log ${shellName(log)}`;
}

type Wording = Readonly<Record<Language, readonly [label: string, title: string, advice?: string]>>;

type NameLogs = (logs: readonly string[], count?: number) => Text;
type Entry<R extends Reason> = (reason: R, who: Text, nameLogs: NameLogs) => Wording;

const WORDS: { readonly [R in Reason as R['code']]: Entry<R> } = {
  ok: () => ({ en: ['ready', ACCESS_WORDS.full.en], zh: ['就绪', ACCESS_WORDS.full.zh] }),
  pending: ({ members }) => ({
    en: ['no answer yet', `no answer yet from ${nameOf(...members).en}`],
    zh: ['尚未应答', `${nameOf(...members).zh} 尚未应答`],
  }),
  'no-answer': () => ({
    en: ['no answer', 'no member answers', 'Check the endpoints.'],
    zh: ['没有应答', '没有成员应答', '请检查成员的地址。'],
  }),
  'no-access': () => ({
    en: ['no access', 'the members that answer refuse this caller', 'Check its certificate or secret.'],
    zh: ['无权访问', '应答的成员拒绝此调用方', '请检查其证书或密钥。'],
  }),
  'quorum-unknown': () => ({
    en: ['quorum not known', 'the members that answer do not tell whether there is a quorum'],
    zh: ['法定人数未知', '应答的成员没有给出法定人数'],
  }),
  'too-few-asked': ({ role }) => ({
    en: ['too few were asked', `it depends on ${role}s that were not asked`, 'Name all of them in the endpoints.'],
    zh: ['询问的成员太少', `这取决于未被询问的${ROLES_ZH[role]}`, '请给出它们全部的地址。'],
  }),
  'dns-unreachable': ({ role }) => ({
    en: ['no answer from DNS', `the ${role}s cannot be looked up`, 'Check the name server.'],
    zh: ['DNS 没有应答', `无法查到${ROLES_ZH[role]}`, '请检查域名服务器。'],
  }),
  'clusters-differ': ({ clusters }) => ({
    en: [
      'the members belong to different clusters',
      clusters.map(([id, at]) => `cluster ${id} answers at ${at.join(', ')}`).join('; '),
      'Check the endpoints, and --cluster of these members.',
    ],
    zh: [
      '成员属于不同的集群',
      clusters.map(([id, at]) => `集群 ${id} 在 ${at.join('、')} 应答`).join('；'),
      '请检查地址，以及这些成员的 --cluster。',
    ],
  }),
  'quorums-differ': () => ({
    en: [
      'quorum systems differ',
      'members with different quorum systems refuse one another',
      'Give all the same --quorum.',
    ],
    zh: ['法定人数的设置不一致', '法定人数设置不同的成员互相拒绝', '请给所有成员相同的 --quorum。'],
  }),
  'no-quorum': ({ isPartition, ...votes }) => {
    const { en, zh } = votesText(votes, false);
    const advice = isPartition
      ? text(
          'Enough acceptors run, but the proposers are cut off from them.',
          '运行中的接受者足够，但提议者联系不到它们。',
        )
      : text(
          'Start the other acceptors, or repair the network to them. If their disks are lost for good, restore the cluster.',
          '请启动其余的接受者，或修复通往它们的网络。如果它们的磁盘已永久丢失，请恢复集群。',
        );
    return { en: ['no quorum', en, advice.en], zh: ['达不到法定人数', zh, advice.zh] };
  },
  'no-room': (votes) => ({
    en: ['journals are full', votesText(votes, false).en, 'Make room at the acceptors that are full.'],
    zh: ['磁盘日志已写满', votesText(votes, false).zh, '请为已写满的接受者腾出空间。'],
  }),
  'no-votes': () => ({
    en: ['no quorum', 'no proposer gets answers from enough acceptors', "Check the acceptors' disks and the network."],
    zh: ['达不到法定人数', '没有提议者得到足够多接受者的应答', '请检查接受者的磁盘和网络。'],
  }),
  'no-leaders': () => ({
    en: ['no quorum', 'no log has a leader, and too few acceptors are reached to elect one', 'Bring the others back.'],
    zh: ['达不到法定人数', '所有日志都没有领导者，能联系到的接受者也不足以选举', '请恢复其余的接受者。'],
  }),
  'no-elections': () => ({
    en: [
      'no new leader can be elected',
      'too few acceptors are reached to elect a leader',
      'Logs that have one go on. Restart no proposer until the other acceptors are back.',
    ],
    zh: [
      '无法选出新的领导者',
      '能联系到的接受者不足以选出领导者',
      '已有领导者的日志照常运行。其余接受者恢复之前，不要重启提议者。',
    ],
  }),
  'no-proposer': () => ({
    en: ['no proposer', 'no proposer answers', 'Start a proposer.'],
    zh: ['没有提议者', '没有提议者应答', '请启动一个提议者。'],
  }),
  'no-learner': ({ writable }) => {
    const native =
      writable === 0
        ? text('')
        : text(
            ' Until then, only logs that keep their leader take proposals.',
            '在此之前，只有领导者不变的日志还接收提案。',
          );
    return {
      en: [
        'no learner',
        'no learner is up and connected to a quorum of acceptors',
        `Learners serve all reads and every store. Start one, or repair its network to the acceptors.${native.en}`,
      ],
      zh: [
        '没有学习者',
        '没有连接到法定人数接受者的学习者在运行',
        `所有读取和存储都由学习者提供。请启动一个，或修复它通往接受者的网络。${native.zh}`,
      ],
    };
  },
  'values-missing': ({ logs, isCut, holders }, _, nameLogs) => {
    // The log of a state machine is named, because the remedy depends on it.
    const { en, zh } = nameLogs([logs.find((log) => log.startsWith(MACHINE_LOG_PREFIX)) ?? logs[0] ?? ''], logs.length);
    const whom = holders.length === 0 ? text('a learner that had them', '曾持有它们的学习者') : nameOf(...holders);
    return {
      en: [
        'values are missing',
        `no learner that answers has the dropped or damaged values of ${isCut ? 'at least ' : ''}${en}`,
        `They cannot be read, and nothing can be written there. Start ${whom.en} with its data directory, or see docs/run/maintain.md#when-every-copy-is-damaged.`,
      ],
      zh: [
        '有值缺失',
        `应答的学习者都没有${isCut ? '至少' : ''}${zh}中已丢弃或损坏的值`,
        `这些值无法读取，那里也无法写入。请用原来的数据目录启动${whom.zh}，或参见 docs/run/maintain.md#when-every-copy-is-damaged。`,
      ],
    };
  },
  'no-proposer-ready': () => ({
    en: [
      'proposals may fail',
      'no proposer is ready and reaches both a quorum and a learner',
      'Look at the proposers.',
    ],
    zh: ['提案可能失败', '没有提议者既已就绪，又能联系到法定人数和学习者', '请查看各提议者。'],
  }),
  'logs-refused': ({ logs }, _, nameLogs) => ({
    en: [
      'some logs take no new values',
      `too many acceptors have no room for ${nameLogs(logs).en}`,
      'Other logs go on. There is room again once enough learners hold the old values.',
    ],
    zh: [
      '部分日志不接收新值',
      `太多接受者没有空间留给${nameLogs(logs).zh}`,
      '其他日志照常运行。足够多的学习者持有旧值后，空间就会释放。',
    ],
  }),
  'logs-stopped': ({ logs }, _, nameLogs) => ({
    en: ['some logs are stopped', `${nameLogs(logs).en} cannot go on`, `Other logs go on. See ${statusOf(logs)}`],
    zh: ['部分日志已停止', `${nameLogs(logs).zh}无法继续`, `其他日志照常运行。参见 ${statusOf(logs)}`],
  }),
  'learners-blocked': () => ({
    en: [
      'no store can be written',
      'every running learner has a full or hanging disk, or can call no proposer',
      'Writes to stores and state machines fail until one of them works again.',
    ],
    zh: [
      '所有存储都无法写入',
      '每个运行中的学习者都存在磁盘已满、磁盘无响应或无法连接提议者的问题',
      '在其中之一恢复之前，写入存储和状态机都会失败。',
    ],
  }),
  'stores-unserved': ({ stores }) => ({
    en: ['a store is not served', `no running learner serves ${storesText(stores)}`, 'See synodctl store list.'],
    zh: ['有存储未提供服务', `没有运行中的学习者为存储 ${stores.join('、')} 提供服务`, '参见 synodctl store list。'],
  }),
  'stores-full': ({ stores }) => ({
    en: [
      'a store is full',
      `the alarm NOSPACE refuses new data in ${storesText(stores)}`,
      'Reads and deletions still work. See docs/run/alerts.md#synodstorefull',
    ],
    zh: [
      '有存储已写满',
      `存储 ${stores.join('、')} 触发了 NOSPACE 告警，拒绝新数据`,
      '读取和删除不受影响。参见 docs/run/alerts.md#synodstorefull',
    ],
  }),

  'faults-injected': () => ({
    en: [
      'faults injected',
      'faults are injected on purpose',
      'List them with synodctl fault list, and end them with synodctl fault heal.',
    ],
    zh: ['已注入故障', '有人为注入的故障', '可用 synodctl fault list 查看，用 synodctl fault heal 结束。'],
  }),
  'duplicate-id': ({ addresses }, who) => ({
    en: ['same id', `${who.en} runs at ${addresses.join(' and at ')}`, 'Stop the second, or give it its own --id.'],
    zh: ['id 重复', `${who.zh} 同时运行于 ${addresses.join('、')}`, '请停止第二个，或给它单独的 --id。'],
  }),
  unreachable: (_, who) => ({ en: ['down', `${who.en} does not answer`], zh: ['无应答', `${who.zh} 没有应答`] }),
  'access-denied': (_, who) => ({
    en: ['denies access', `${who.en} denies access`, "Check the caller's certificate or secret."],
    zh: ['拒绝访问', `${who.zh} 拒绝访问`, '请检查调用方的证书或密钥。'],
  }),
  'disk-lost': (_, who) => ({
    en: ['lost its disk', `${who.en} has lost its disk`],
    zh: ['磁盘已丢失', `${who.zh} 的磁盘已丢失`],
  }),
  'disk-empty': (_, who) => ({
    en: ['empty disk', `${who.en} has an empty disk`],
    zh: ['磁盘为空', `${who.zh} 的磁盘是空的`],
  }),
  'disk-hangs': ({ syncMs }, who) => ({
    en: ['disk hangs', `${who.en} has a disk that hangs`, `A sync has taken ${msText(syncMs)}, so it does not vote.`],
    zh: ['磁盘卡住', `${who.zh} 的磁盘卡住了`, `一次落盘已用时 ${msText(syncMs)}，因此它不再投票。`],
  }),
  'disk-full': (_, who) => ({
    en: [
      'full',
      `${who.en} has a journal that cannot grow`,
      'Its disk is full, or it has too many files open: see its log.',
    ],
    zh: ['已写满', `${who.zh} 的磁盘日志无法增长`, '磁盘已满，或打开的文件过多：请查看它的运行日志。'],
  }),
  'journal-full': ({ bytesMax }, who) => ({
    en: [
      'full',
      `${who.en} has a full journal`,
      `It votes in no new slot. Let the learners catch up, or raise journal.bytes.max (${bytesText(bytesMax)}).`,
    ],
    zh: [
      '已写满',
      `${who.zh} 的磁盘日志已写满`,
      `它不再为新槽位投票。请让学习者赶上，或调高 journal.bytes.max（${bytesText(bytesMax)}）。`,
    ],
  }),
  'store-list-stopped': (_, who) => ({
    en: [
      'stores not served',
      `${who.en} has stopped or lost the list of stores`,
      'Created stores may not be served there. See docs/run/alerts.md#synodlogstopped.',
    ],
    zh: [
      '存储未提供服务',
      `${who.zh} 停止或丢失了存储列表`,
      '已创建的存储在那里可能无法使用。参见 docs/run/alerts.md#synodlogstopped。',
    ],
  }),
  'log-stopped': ({ logs, count }, who, nameLogs) => ({
    en: ['log stopped', `${who.en} has STOPPED ${nameLogs(logs, count).en}`, 'See docs/run/alerts.md#synodlogstopped.'],
    zh: ['日志已停止', `${who.zh} 停止了${nameLogs(logs, count).zh}`, '参见 docs/run/alerts.md#synodlogstopped。'],
  }),
  partition: ({ peers, direction, isOneWay }, who) => {
    const { en, zh } = nameOf(...peers);
    const title = {
      in: text(`does not hear ${en}`, `听不到${zh}`),
      out: text(`is not heard by ${en}`, `的消息到不了${zh}`),
      both: text(`is cut off from ${en}`, `与${zh} 失去联系`),
    }[direction];
    const how = isOneWay
      ? text('A one-way partition: messages in the other direction arrive.', '单向中断：反方向的消息仍能到达。')
      : text('They run, but messages between them do not arrive.', '它们都在运行，但彼此之间的消息无法到达。');
    return {
      en: ['partitioned', `${who.en} ${title.en}`, `${how.en} Check the network.`],
      zh: ['链路中断', `${who.zh} ${title.zh}`, `${how.zh}请检查网络。`],
    };
  },
  'cannot-write': (_, who) => ({
    en: [
      'cannot write',
      `${who.en} can call no proposer`,
      'Writes to stores and state machines fail there. Check its --proposers, and firewalls.',
    ],
    zh: [
      '无法写入',
      `${who.zh} 无法连接任何提议者`,
      '在那里写入存储和状态机都会失败。请检查它的 --proposers 和防火墙。',
    ],
  }),
  'log-refused': ({ logs }, who, nameLogs) => ({
    en: [
      'refuses values',
      `${who.en} refuses new values for ${nameLogs(logs).en}`,
      'A log gets a part of the journal. It is freed once enough learners hold the values.',
    ],
    zh: [
      '拒绝新值',
      `${who.zh} 拒绝${nameLogs(logs).zh}的新值`,
      '每个日志只能使用磁盘日志的一部分。足够多的学习者持有这些值后才会释放。',
    ],
  }),
  'store-full': ({ store, url }, who) => {
    const endpoint = url === '' ? 'HOST:PORT' : shellText(url.replace(/^https?:\/\//, ''));
    const command = `synodctl kv alarm --off --endpoint ${endpoint}`;
    return {
      en: [
        'refuses values',
        `${who.en} has a store that refuses new data`,
        `Store ${store} has the alarm NOSPACE. Make room, then run: ${command}`,
      ],
      zh: [
        '拒绝新值',
        `${who.zh} 有存储拒绝新数据`,
        `存储 ${store} 触发了 NOSPACE 告警。请先腾出空间，再运行：${command}`,
      ],
    };
  },
  'leader-lost': ({ logs }, who, nameLogs) => ({
    en: [
      'no leader',
      `no leader for ${nameLogs(logs).en}: ${who.en} was the last`,
      'No other proposer has taken over.',
    ],
    zh: ['没有领导者', `${nameLogs(logs).zh}没有领导者：${who.zh} 是上一任`, '没有别的提议者接任。'],
  }),
  'not-elected': ({ logs }, who, nameLogs) => ({
    en: [
      'no leader',
      `no leader for ${nameLogs(logs).en}: ${who.en} is not elected yet`,
      'A new leader needs promises from a quorum, and a learner.',
    ],
    zh: [
      '没有领导者',
      `${nameLogs(logs).zh}没有领导者：${who.zh} 尚未当选`,
      '新的领导者需要法定人数的承诺，以及一个学习者。',
    ],
  }),
  'log-unavailable': ({ logs }, _, nameLogs) => ({
    en: ['log not served', `no learner serves ${nameLogs(logs).en}`, `Replace no disk. See ${statusOf(logs)}`],
    zh: ['日志不可用', `没有学习者提供${nameLogs(logs).zh}`, `不要更换任何磁盘。参见 ${statusOf(logs)}`],
  }),
  'log-incomplete': ({ logs }, who, nameLogs) => ({
    en: [
      'lacks values',
      `${who.en} does not serve ${nameLogs(logs).en}`,
      'It must copy values from another learner first.',
    ],
    zh: ['缺少值', `${who.zh} 未提供${nameLogs(logs).zh}`, '它要先从其他学习者复制值。'],
  }),
  'log-stalled': ({ logs }, who, nameLogs) => ({
    en: ['stalled', `${who.en} has STALLED in ${nameLogs(logs).en}`, `See ${statusOf(logs)}`],
    zh: ['停滞', `${who.zh} 在${nameLogs(logs).zh}中停滞不前`, `参见 ${statusOf(logs)}`],
  }),
  'store-unserved': (_, who) => ({
    en: ['store not served', `${who.en} does not serve a store`, 'See synodctl store list.'],
    zh: ['存储未提供服务', `${who.zh} 未提供某个存储的服务`, '参见 synodctl store list。'],
  }),
  'slow-disk': ({ syncMs }, who) => ({
    en: ['slow disk', `${who.en} has a slow disk`, `A sync takes ${msText(syncMs)}, and each vote waits for one.`],
    zh: ['磁盘慢', `${who.zh} 的磁盘很慢`, `一次落盘需要 ${msText(syncMs)}，而每次投票都要等一次。`],
  }),
  'slow-link': ({ peers, roundTripMs }, who) => ({
    en: [
      'slow link',
      `${who.en} has a slow link to ${nameOf(...peers).en}`,
      `A round trip takes up to ${msText(roundTripMs)}: the network is slow, or a process is overloaded.`,
    ],
    zh: [
      '链路慢',
      `${who.zh} 到${nameOf(...peers).zh} 的链路很慢`,
      `一次往返最多需要 ${msText(roundTripMs)}：网络慢，或者进程过载。`,
    ],
  }),
  lag: ({ slots, log }, who) => ({
    en: [
      'lags',
      `${who.en} lags by ${countText(slots, 'slot')}`,
      `It lacks what was chosen ${LAG_MS / 1_000} s ago, most of it in the log ${logName(log)}. Reads from it wait, or are old.`,
    ],
    zh: [
      '落后',
      `${who.zh} 落后 ${slots} 个槽位`,
      `它缺少 ${LAG_MS / 1_000} 秒前已选定的值，大多在日志 ${logName(log)} 中。从它读取会等待，或读到旧值。`,
    ],
  }),
  'lacks-quorum': ({ phase }, who) => ({
    en: ['no quorum', `${who.en} reaches no phase-${phase} quorum of acceptors`],
    zh: ['达不到法定人数', `${who.zh} 联系到的接受者达不到第 ${phase} 阶段的法定人数`],
  }),
  'proposers-partitioned': () => ({
    en: [
      'partitioned',
      'not all proposers hear one another',
      'Some proposals may time out. Check --proposers and firewalls.',
    ],
    zh: ['链路中断', '提议者之间不能全部互通', '部分提案可能超时。请检查 --proposers 和防火墙。'],
  }),
  'learners-partitioned': () => ({
    en: [
      'partitioned',
      'too few learners can call one another',
      'They cannot compare their logs, so journals can fill. Check --learners and firewalls.',
    ],
    zh: ['链路中断', '能互相连接的学习者太少', '它们无法比对日志，磁盘日志可能被写满。请检查 --learners 和防火墙。'],
  }),
  'few-holders': ({ needed, running }) => {
    const advice =
      running < needed
        ? text('Start the missing learners.', '请启动缺少的学习者。')
        : text(
            'Enough learners run: check their network to the acceptors.',
            '运行中的学习者足够：请检查它们通往接受者的网络。',
          );
    return {
      en: [
        'too few learners',
        `acceptors hear fewer than the ${needed} learners that must hold a value before it is trimmed`,
        `The journals grow, and no log can be ended. ${advice.en}`,
      ],
      zh: [
        '学习者太少',
        `一个值须由 ${needed} 个学习者持有才能裁剪，而接受者听到的学习者不足此数`,
        `磁盘日志会不断增长，日志也无法结束。${advice.zh}`,
      ],
    };
  },
  'few-copies': ({ losses, copies, learners }) => {
    const more = losses + 2 - learners;
    const advice =
      learners > losses
        ? text('Wait until the other learners have caught up.', '请等待其他学习者追上。')
        : text(`Add ${countText(more, 'learner')}.`, `请增加 ${more} 个学习者。`);
    if (copies === 0)
      return {
        en: [
          'too few copies',
          'no running learner is known to hold all trimmed values',
          'Keep the disk of every learner.',
        ],
        zh: ['副本太少', '没有哪个运行中的学习者已知持有全部已裁剪的值', '请保留每个学习者的磁盘。'],
      };
    return {
      en: [
        'too few copies',
        `trimmed values are on only ${countText(copies, 'learner')}, so losing ${countText(copies, 'machine')} can lose data`,
        `The acceptors would survive that. ${advice.en}`,
      ],
      zh: [
        '副本太少',
        `已裁剪的值只在 ${copies} 个学习者上，失去 ${copies} 台机器就可能丢失数据`,
        `接受者本可以容忍这样的失效。${advice.zh}`,
      ],
    };
  },
  'zone-needed': ({ zone }) => ({
    en: ['zone may not fail', describeZone(zone).en, 'See docs/run/zones.md.'],
    zh: ['可用区不能失效', describeZone(zone).zh, '参见 docs/run/zones.md。'],
  }),
  'backup-silent': () => ({
    en: ['no backup', 'a backup is expected, but none has reported since the learners started', CHECK_BACKUP.en],
    zh: ['没有备份', '集群应有备份，但学习者启动后没有收到任何备份的报告', CHECK_BACKUP.zh],
  }),
  'backup-failing': () => ({
    en: ['backup fails', 'the backup fails', CHECK_BACKUP.en],
    zh: ['备份失败', '备份失败', CHECK_BACKUP.zh],
  }),
  'backup-empty': () => ({
    en: ['backup is empty', 'the backup has no complete snapshot yet', 'Nothing can be restored until it has one.'],
    zh: ['备份为空', '备份还没有完整的快照', '在此之前无法恢复任何数据。'],
  }),
  'backup-old': ({ minutes }) => ({
    en: ['backup is old', `the backup lacks the last ${minutes} minutes`, CHECK_BACKUP.en],
    zh: ['备份过旧', `备份缺少最近 ${minutes} 分钟的数据`, CHECK_BACKUP.zh],
  }),
  'backup-incomplete': () => ({
    en: ['backup lacks a file', 'the backup has lost a file', 'synodctl backup list shows what can be restored.'],
    zh: ['备份缺少文件', '备份丢失了文件', 'synodctl backup list 会列出可以恢复的时段。'],
  }),
  'not-ready': (_, who) => ({ en: ['not ready', `${who.en} is not ready`], zh: ['未就绪', `${who.zh} 未就绪`] }),
  'not-asked': ({ role }) => ({
    en: [
      'not asked',
      role === 'learner' ? 'not all learners were asked' : `no ${role} was asked`,
      'The verdict holds only if they are healthy.',
    ],
    zh: [
      '未询问',
      `没有询问${role === 'learner' ? '所有' : '任何'}${ROLES_ZH[role]}`,
      '只有它们都正常，这个结论才成立。',
    ],
  }),
  'peers-unheard': ({ peers }, who) => ({
    en: ['does not hear', `${who.en} does not hear ${nameOf(...peers).en}`],
    zh: ['听不到', `${who.zh} 听不到${nameOf(...peers).zh}`],
  }),
  'journal-filling': (_, who) => ({
    en: ['nearly full', `${who.en} has a nearly full journal`, 'See docs/run/alerts.md#synodjournalfull.'],
    zh: ['将满', `${who.zh} 的磁盘日志将满`, '参见 docs/run/alerts.md#synodjournalfull。'],
  }),
  'protocols-differ': ({ protocols }) => ({
    en: [
      'protocols differ',
      `members with the protocols ${protocols.join(' and ')} refuse one another`,
      'Stop all members, and then start them all with the newer build.',
    ],
    zh: ['协议不同', `协议号为 ${protocols.join('、')} 的成员互相拒绝`, '请停止所有成员，再全部用较新的版本启动。'],
  }),
  'versions-differ': ({ versions }) => ({
    en: ['versions differ', `members run different versions: ${versions.join(', ')}`],
    zh: ['版本不同', `成员的版本不同：${versions.join('、')}`],
  }),
};
