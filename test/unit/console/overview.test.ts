/** Goal: the overview blames the right member, and only for what lasts. Method: what members say is given, and so is the time. */
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import { expect, test } from '@jest/globals';
import type { Overview } from '../../../services/console/api/overview.ts';
import { rowOf } from '../../../services/console/server/members/rows.ts';
import { StatusPoller } from '../../../services/console/server/overview/poller.ts';
import { Live } from '../../../services/console/server/overview/live.ts';
import { recordedOverview } from '../../../services/console/server/overview/recorded.ts';
import type { Traced } from '#shared/client/trace-merge.ts';
import { withConfigured } from '#shared/ops/configured.ts';
import { cutOffAmong } from '#shared/ops/configuration/examine.ts';
import { Endpoints, findEndpoints } from '#shared/ops/endpoints.ts';
import type { RoleName } from '#shared/ops/endpoints.ts';
import { pollMember } from '#shared/ops/gather.ts';
import { ON_WIRE } from '#shared/ops/member.ts';
import type { Member, MemberResponse } from '#shared/ops/member.ts';
import { readLine } from '#shared/ops/trace/recording.ts';
import { areLearnersPartitioned } from '#shared/ops/diagnosis/links.ts';
import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import { AcceptorServiceService, AcceptorServiceStatusResponse } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import { codesOf } from '../../support/diagnosis.ts';

const ROLES: Readonly<Record<string, RoleName>> = { p: 'proposer', a: 'acceptor', l: 'learner' };
const NAMES = ['p1', 'p2', 'a1', 'a2', 'a3', 'l1', 'l2'];
const START_MS = 1e12;

interface World {
  /** Matches `p1>a2` where nothing has arrived that way for 9 s. */
  readonly silent?: RegExp;
  readonly slow?: RegExp;
  readonly setting?: string;
  /** Between members of one role. */
  readonly intervalMs?: number;
  /** Matches members that report no links. */
  readonly linkless?: RegExp;
  /** Matches members whose first request is under way. The others are not ready without them. */
  readonly pending?: RegExp;
  /** Of one log, by the learners' names. */
  readonly applied?: Readonly<Record<string, number>>;
  /** Further fields of their status, by the members' names. */
  readonly says?: Readonly<Record<string, object>>;
  /** What proposer 1 says of the same log. */
  readonly claim?: object;
}

function cluster(world: World): Member[] {
  const { silent, slow, setting = 'majority', applied = {}, intervalMs, linkless, pending } = world;
  const who = (name: string) => ({ role: ROLES[name.charAt(0)]!, id: Number(name.charAt(1)) });
  return NAMES.map((name) => {
    const { role, id } = who(name);
    const place = { role, id, address: name, listening: true };
    if (pending?.test(name)) return { place, id, response: 'no answer yet', absent: 'not asked', isPending: true };
    const links = NAMES.filter((other) => other !== name && !/^(l.p|a.a)/.test(name + other)).map((other) => ({
      role: ON_WIRE[who(other).role],
      id: who(other).id,
      address: other,
      connected: true,
      intervalMs: who(other).role === role ? intervalMs : undefined,
      heardMsAgo: silent?.test(`${other}>${name}`) ? 9_000 : 10,
      roundTripUs: role !== 'acceptor' ? (slow?.test(name + other) ? 300_000 : 500) : undefined,
    }));
    const process = {
      quorumSetting: setting,
      failedChecks: [],
      notReady: pending === undefined ? [] : ['acceptors: too few'],
    };
    const status = {
      process,
      links: linkless?.test(name) ? [] : links,
      led: 0,
      logs: 1,
      unappliedLogs: 0,
      speaks: true,
      zones: [],
      lost: [],
      lacking: [],
      stores: [],
      stalled: [],
      stoppedLogs: [],
      stopped: [],
      ...world.says?.[name],
    };
    const logs: object[] = [];
    if (name in applied) logs.push({ log: 'orders', applied: applied[name], seen: 0, waitsFor: '', stopped: '' });
    if (name === 'p1' && world.claim !== undefined)
      logs.push({ log: 'orders', watermark: 4, inFlight: 0, queued: 0, stopped: '', ...world.claim });
    return { place, id, response: { role, status, logs } as unknown as MemberResponse };
  });
}

/** The last of several looks, one a second. */
function after(...worlds: World[]): Overview {
  const live = new Live();
  return worlds.map((world, at) => live.look(cluster(world), new Map(), START_MS + at * 1_000).overview).at(-1)!;
}

const titles = ({ troubles }: Overview): string[] => troubles.shown.map(({ title }) => title.en);
const keys = ({ troubles }: Overview): string[] => troubles.shown.map(({ key }) => key);

test('a plan counts an acceptor as cut off that answers, and that no proposer hears', () => {
  expect([/a2>p./, /a2>p1/].map((silent) => cutOffAmong(cluster({ silent })))).toEqual([[2], []]);
});

test('a learner that can call no proposer is a trouble', () => {
  expect(keys(after({ says: { l2: { lacksProposer: true } } }))).toEqual(['cannot-write learner-2']);
});

test.each([/l.>l./, /l1>l2/])('learners are apart in the silence %s, although their connections stand', (silent) => {
  expect(codesOf(cluster({ silent }))).toEqual(['ok', 'learners-partitioned']);
  expect(codesOf(cluster({}))).toEqual(['ok']);
});

test('learners that have only heard of their logs have nothing to say to one another', () => {
  const says = { l1: { unappliedLogs: 1 }, l2: { unappliedLogs: 1 } };
  expect(areLearnersPartitioned(cluster({ silent: /l.>l./, says }))).toBe(false);
});

test('learners are not apart because a second process with the id of one of them hears nobody', () => {
  const second = cluster({ silent: /l.>l./ }).findLast(({ place }) => place.role === 'learner')!;
  expect(areLearnersPartitioned([...cluster({}), second])).toBe(false);
  expect(areLearnersPartitioned([second, second])).toBe(false);
  expect(areLearnersPartitioned([...cluster({ silent: /l.>l./ }), second])).toBe(true);
});

test('status names a proposer that reaches no quorum while another one does', () => {
  expect(codesOf(cluster({ silent: /a.>p1/ }))).toEqual(['ok', 'lacks-quorum p1']);
});

test('a quorum of acceptors that count too few learners is not hidden by one that counts all', () => {
  const journal = { hasRoom: true, refusedLogs: [], holders: 2 };
  const short = { journal, links: [] };
  const codesWith = (a2: object): string[] => codesOf(cluster({ says: { a1: short, a2, a3: { journal } } }));
  expect([codesWith(short), codesWith({ journal })]).toEqual([['ok', 'few-holders'], ['ok']]);
});

const HOLDERS = { journal: { hasRoom: true, refusedLogs: [], holders: 2 } };
test.each<[string, World, string[]]>([
  ['proposers miss one acceptor and learners another', { silent: /p.>a1|a3>l/ }, ['ok']],
  ['the acceptor still hears the proposers', { silent: /a1>p|a3>l/ }, ['ok']],
  ['all miss the same acceptor', { silent: /a1>/ }, ['ok']],
  ['proposers hear only a learner that is deaf', { silent: /l2>p|a.>l1/ }, ['no-proposer-ready']],
  [
    'two acceptors each miss a learner',
    { silent: /l1>a1|l2>a2/, says: { a1: HOLDERS, a2: HOLDERS } },
    ['ok', 'few-holders'],
  ],
  ['one learner has no phase-1 quorum', { silent: /a3>l2/, setting: 'sizes:3,1' }, ['ok', 'lacks-quorum l2']],
  ['one proposer does not hear the other', { silent: /p1>p2/ }, ['ok', 'proposers-partitioned']],
  [
    'proposers reach a phase-2 quorum only',
    { silent: /a3>p/, setting: 'sizes:3,1', says: { p1: { led: 1 } } },
    ['no-elections', 'lacks-quorum p1', 'lacks-quorum p2'],
  ],
  [
    'one acceptor is full, and proposers miss another',
    { silent: /a3>p/, says: { a1: { journal: { hasRoom: false, refusedLogs: [] } } } },
    ['no-room', 'disk-full a1'],
  ],
])('the verdict looks at what the quorums of members have in common: %s', (_, world, codes) => {
  expect(codesOf(cluster(world))).toEqual(codes);
});

test('a proposer with another quorum system does not hide that the acceptors are no quorum', () => {
  const p1 = { process: { quorumSetting: 'sizes:3,1', notReady: [], failedChecks: [] } };
  const verdictWith = (speaks: boolean): object =>
    diagnose({ members: cluster({ says: { p1, a1: { speaks }, a2: { speaks } } }) });
  expect(verdictWith(false)).toMatchObject({ verdict: { reason: { code: 'quorums-differ' } }, canDecide: false });
  expect(verdictWith(true)).toMatchObject({ verdict: { reason: { code: 'quorums-differ' } }, canDecide: null });
  // No proposer agrees with the acceptors.
  expect(diagnose({ members: cluster({ says: { p1, p2: p1 } }) }).canDecide).toBe(false);
});

test('two acceptors that are cut off on purpose are one story, without its symptoms', () => {
  const process = { quorumSetting: 'majority', failedChecks: [], notReady: [], faults: ['drop all'] };
  const [cut, stalled] = [{ ...HOLDERS, process }, { stalled: ['orders'] }];
  const says = { a1: HOLDERS, a2: cut, a3: cut, l1: stalled, l2: stalled };
  const world = { silent: /a[23]/, says, applied: { l1: 4, l2: 4 } };
  const overview = after(world, world, world);
  expect(overview.verdict).toMatchObject({
    title: { en: 'Clients cannot read or write: no quorum' },
    why: {
      en: expect.stringMatching(/cut off from them\. Faults are injected on purpose\. Look at acceptors 2, 3\.$/),
    },
  });
  expect(keys(overview)).toEqual(['faults-injected', 'partition acceptor-2', 'partition acceptor-3']);
  expect(overview.logs.shown).toMatchObject([{ health: 'bad', note: { en: 'no quorum' } }]);
  expect(overview.members[0]).toMatchObject({ role: 'proposer', word: { en: 'waiting' } });
  expect(JSON.stringify(overview)).not.toContain('keeps up');
  expect(JSON.stringify(after({ applied: world.applied }))).toContain('keeps up');
});

test('nobody is told to start learners that run', () => {
  const { troubles } = after({ silent: /l1>a1|l2>a2/, says: { a1: HOLDERS, a2: HOLDERS } });
  expect(troubles.shown.find(({ kind }) => kind === 'few-holders')?.detail.en).toContain('Enough learners run');
});

test('a healthy cluster has no trouble', () => {
  expect(after({}, {}, {})).toMatchObject({ verdict: { health: 'good' }, troubles: { total: 0 } });
});

test.each([
  [/p1>a3/, 'acceptor 3 does not hear proposer 1', true],
  [/a3>/, 'acceptor 3 is not heard by proposers 1, 2 and learners 1, 2', true],
  [/a2/, 'acceptor 2 is cut off from proposers 1, 2 and learners 1, 2', false],
])('the silence %s is blamed on one member, since its last message', (silent, title, isOneWay) => {
  const overview = after({ silent });
  expect(titles(overview)).toEqual([title]);
  expect(overview.troubles.shown[0]!.sinceMs).toBe(START_MS - 9_000);
  expect(overview.troubles.shown[0]!.detail.en.includes('one-way')).toBe(isOneWay);
});

test.each([/p.>a[12]/, /a[12]>p/])('status and the console see no quorum in the silence %s', (silent) => {
  expect(codesOf(cluster({ silent }))[0]).toBe('no-quorum');
  expect(after({ silent })).toMatchObject({ verdict: { canDecide: false }, quorum: { voting: 1, needed: 2 } });
});

test.each<World>([{}, { silent: /a[12]/ }, { silent: /a.>l/ }, { silent: /l.>l./ }, { pending: /a1/ }])(
  'the banner is whole in Chinese (%#)',
  (world) => {
    const { title, why } = after(world).verdict;
    expect(title.zh + why.zh).toMatch(/^(?!.*[a-z]{2} [a-z]{2}).*。$/i);
  },
);

test('it does not suffice that one proposer reaches the acceptors, and another the learners', () => {
  expect(codesOf(cluster({ silent: /l.>p1|a.>p2/ }))[0]).toBe('no-proposer-ready');
  expect(codesOf(cluster({ silent: /l.>p2|a.>p2/ }))[0]).toBe('ok');
});

test('what a member says itself is kept apart from the sentences, which are whole in Chinese', () => {
  const silent = { speaks: false, silentBecause: 'a cause' };
  const [trouble] = after({ says: { a2: silent } }).troubles.shown;
  expect(trouble).toMatchObject({ quote: 'a cause.', title: { zh: '接受者 2 未就绪' }, detail: { zh: '' } });
});

test('the backup is the newest that a learner knows of, with its latest spans first, and is amber when old', () => {
  const spans = [1, 2, 3, 4, 5, 6].map((at) => ({ fromMs: 10 * at, toMs: 10 * at + 5 }));
  const aged = (ageMs: number): object => ({
    backup: { target: 's3://b/prod', bytes: 7, ageMs, spans, failure: '', missing: '' },
  });
  const { backup } = after({ says: { l1: aged(900_000), l2: aged(2_000) } });
  expect(backup).toMatchObject({ health: 'good', target: 's3://b/prod', ageMs: 2_000, spans: { total: 6 } });
  expect(backup?.spans.shown.map(({ fromMs }) => fromMs)).toEqual([60, 50, 40, 30, 20]);
  expect([after({ says: { l1: aged(900_000) } }).backup?.health, after({}).backup]).toEqual(['warn', undefined]);
});

test('a backup that is expected and silent, or that fails, is amber and a trouble', () => {
  const silent = after({ says: { l1: { backupExpected: true } } });
  expect(silent.backup).toMatchObject({ health: 'warn', target: '', spans: { total: 0 } });
  expect(silent.troubles.shown.map(({ kind }) => kind)).toEqual(['backup-silent']);
  const spans = [{ fromMs: 1, toMs: 2 }];
  const report = { target: '/backup', bytes: 7, ageMs: 0, spans, failure: 'the disk is full', missing: '' };
  const failing = after({ says: { l1: { backupExpected: true, backup: report } } });
  expect(failing.backup).toMatchObject({ health: 'warn', problems: [{ quote: 'the disk is full', isWarning: true }] });
  expect(failing.troubles.shown.map(({ kind }) => kind)).toEqual(['backup-failing']);
});

test('a proposer that reaches fewer acceptors than another is named', () => {
  expect(after({ silent: /p1>a3/ }).quorum.words.en).toMatch(/^3 of 3 .* Proposer 1 reaches 2 of them\.$/);
});

test.each([
  [2, 'good', ['ok']],
  [3, 'warn', ['ok', 'few-holders']],
])('with two learners where %i must hold a value, the verdict is %s', (holders, health, codes) => {
  // Acceptor 3 is content, but it is no quorum.
  const journal = { hasRoom: true, refusedLogs: [], holders };
  const says = { a1: { journal }, a2: { journal } };
  expect(codesOf(cluster({ says }))).toEqual(codes);
  expect(after({ says }).verdict.health).toBe(health);
});

test("a member's row has the name that outlasts its pod, which a change of acceptors must be given", () => {
  const place = {
    role: 'acceptor',
    id: 4,
    address: '10.0.0.9:7101',
    lasting: 'acceptor-4.synod:7101',
    listening: true,
  } as const;
  const row = rowOf({ place, id: 4, response: 'down' }, new Live().look([], new Map(), START_MS));
  expect(row.lasting).toBe('acceptor-4.synod:7101');
});

test('the verdict is not green if it holds only on a condition', () => {
  const response = (members: Member[]) => new Live().look(members, new Map(), START_MS).overview.verdict;
  expect(response(cluster({})).health).toBe('good');
  const { health, why } = response(cluster({}).filter(({ place }) => place.role !== 'proposer'));
  expect([health, why.en]).toEqual(['warn', expect.stringContaining('No proposer was asked')]);
});

test.each([
  [{ isFull: true, failure: '' }, ['store-full learner-1']],
  [{ isFull: false, failure: 'its port is in use' }, ['store-unserved learner-1']],
  [{ isFull: false, failure: '' }, []],
])('a store with %j has these troubles: %j', (store, expected) => {
  const world = { says: { l1: { stores: [{ number: 1, name: 'default', url: '', groups: ['default'], ...store }] } } };
  expect(keys(after(world, world, world))).toEqual(expected);
});

test('an amber headline names the only problem', () => {
  const title = { en: 'Clients can read and write, but acceptor 3 does not hear proposer 1' };
  expect(after({ silent: /p1>a3/ }).verdict).toMatchObject({ health: 'warn', title });
});

test('members of one role that are set to talk rarely are silent only after three intervals', () => {
  const silent = /p.>p|l.>l/;
  expect(titles(after({ silent, intervalMs: 5_000 }))).toEqual([]);
  expect(titles(after({ silent, intervalMs: 2_000 }))).toHaveLength(2);
});

test('an acceptor that reports no links is not taken for deaf while it answers', () => {
  const linkless = { linkless: /a1/ };
  expect(after(linkless, linkless, linkless)).toMatchObject({ verdict: { health: 'good' }, quorum: { voting: 3 } });
  expect(titles(after({ ...linkless, silent: /a1/ }))).toEqual([expect.stringMatching(/^acceptor 1 is cut off/)]);
});

test('an acceptor that tells its status and no logs answers', async () => {
  const server = new Server();
  server.addService(AcceptorServiceService, {
    status: (_call: unknown, answer: sendUnaryData<AcceptorServiceStatusResponse>) => {
      answer(null, { ...AcceptorServiceStatusResponse.decode(new Uint8Array()), speaks: true });
    },
  });
  const port = await new Promise<number>((resolve) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => {
      resolve(bound);
    });
  });
  const place = { role: 'acceptor', id: 1, address: `127.0.0.1:${port}`, listening: true } as const;
  const reach = { endpoints: new Endpoints([place], 'a test'), timeoutMs: 240_000 };
  const ask = (role: RoleName): Promise<Member> => pollMember({ ...place, role }, { all: true, logsMax: 10 }, reach);
  const [acceptor, learner] = [await ask('acceptor'), await ask('learner')];
  server.forceShutdown();
  expect(acceptor.response).toMatchObject({ status: { speaks: true }, logs: [] });
  expect(learner.isOther).toBe(true);
});

test.each([
  [/p/, 'proposers 1, 2', { voting: 3 }],
  [/a[12]/, 'acceptors 1, 2', { voting: 1, health: 'unknown' }],
])('while %s have not answered yet, there is no verdict, and nobody is blamed', (pending, names, quorum) => {
  const verdict = { health: 'unknown', canDecide: null, why: { en: `No answer yet from ${names}.` } };
  expect(after({ pending })).toMatchObject({ verdict, quorum, troubles: { total: 0 } });
});

test('a slow link is a trouble only if it lasts', () => {
  const slow = { slow: /a2/ };
  expect(titles(after(slow, {}, slow))).toEqual([]);
  expect(titles(after(slow, slow, slow))).toEqual(['acceptor 2 has a slow link to proposers 1, 2 and learners 1, 2']);
});

test('a learner that is always a moment behind does not lag; one that stands still does', () => {
  const seconds = [1, 2, 3, 4, 5];
  expect(titles(after(...seconds.map((n) => ({ applied: { l1: n * 900, l2: n * 900 - 800 } }))))).toEqual([]);
  expect(titles(after(...seconds.map((n) => ({ applied: { l1: n, l2: 1 } }))))).toEqual(['learner 2 lags by 4 slots']);
});

test('a new leader is shown with the one before; one without a quorum, or without an answer yet, is not green', () => {
  const live = new Live();
  const lineWith = (leader: number, world: World = {}): unknown => {
    const members = cluster(world).map((member) => {
      if (member.place.address !== `p${leader}` || typeof member.response === 'string') return member;
      const logs = [
        { log: 'orders', leading: Leading.LEADING_LEADS, watermark: 0, inFlight: 0, queued: 0, stopped: '' },
      ];
      return { ...member, response: { ...member.response, logs } as unknown as MemberResponse };
    });
    return live.look(members, new Map(), START_MS).overview.logs.shown[0];
  };
  expect(lineWith(1)).toMatchObject({ health: 'good', leader: 1, note: { en: '' } });
  expect(lineWith(2)).toMatchObject({ health: 'good', leader: 2, note: { en: 'took over from proposer 1' } });
  expect(lineWith(2, { silent: /a.>p2/ })).toMatchObject({ health: 'bad', leader: 2, note: { en: 'no quorum' } });
  expect(lineWith(2, { silent: /l.>p2/ })).toMatchObject({ health: 'warn', leader: 2, note: { en: 'no learner' } });
  expect(lineWith(2, { pending: /p/, applied: { l1: 1 } })).toMatchObject({ health: 'unknown', leader: 2 });
});

const LED = { claim: { leading: Leading.LEADING_LEADS }, applied: { l1: 4, l2: 4 } };

test('a log that has ended, and that a proposer still lists, is not green', () => {
  expect(after(LED).logs.shown).toMatchObject([{ health: 'good' }]);
  expect(after({ ...LED, applied: {} }).logs.shown).toMatchObject([{ health: 'unknown' }]);
});

test.each([
  [true, 'bad'],
  [false, 'warn'],
])('the log of a leader that hears no learner, and lacks its session table (%s), is %s', (lacksTable, health) => {
  const world = { ...LED, silent: /l.>p/, claim: { ...LED.claim, lacksTable } };
  expect(after(world).logs.shown).toMatchObject([{ health, note: { en: 'no learner' } }]);
});

test('acceptors at which a log has used its part are named, and the log is red if the others are no quorum', () => {
  const keptBy = (hasUsedItsPart: boolean): object => {
    return { journal: { hasRoom: true, keptBecause: '', refusedLogs: hasUsedItsPart ? ['orders'] : [] } };
  };
  const one = { ...LED, says: { a1: keptBy(true), a2: keptBy(false) } };
  expect(keys(after(one, one))).toEqual(['log-refused acceptor-1']);
  expect(after(one, one).logs.shown).toMatchObject([{ health: 'good' }]);
  const two = { ...LED, says: { a1: keptBy(true), a2: keptBy(true) } };
  expect(after(two, two).logs.shown).toMatchObject([{ health: 'bad', note: { en: 'no room' } }]);
  expect(after(two, two).verdict.title.en).toBe('Some writes fail: some logs take no new values');
});

test.each([
  [40_000_000, 'bad'],
  [500, 'warn'],
])(
  'silent acceptors whose sync takes %i µs are named, and the proposer that they do not elect is not',
  (syncUs, health) => {
    const silent = {
      speaks: false,
      silentBecause: 'a cause',
      journal: { hasRoom: true, keptBecause: '', refusedLogs: [], syncUs },
    };
    const world = { claim: { leading: Leading.LEADING_CANDIDATE }, says: { a2: silent, a3: silent } };
    const { verdict, troubles } = after(world, world, world);
    expect(verdict.why.en).toMatch(/Look at acceptors 2, 3\.$/);
    expect(troubles.shown).toMatchObject([{ health }, { health }]);
  },
);

test('those that are not ready for lack of silent acceptors are not blamed', () => {
  const silent = { speaks: false, silentBecause: 'a cause' };
  const lacking = {
    process: { quorumSetting: 'majority', notReady: ['acceptors: too few'], failedChecks: ['acceptors'] },
  };
  const says = { a2: silent, a3: silent, p1: lacking, l1: lacking };
  expect(keys(after({ says }))).toEqual(['not-ready acceptor-2', 'not-ready acceptor-3']);
});

test('something silent at the port of a further acceptor does not count in the quorum', () => {
  const place = { role: 'acceptor', id: 4, address: 'a4', listening: true } as const;
  const members = withConfigured([...cluster({}), { place, id: 4, response: 'timed out' }], {
    roles: ['acceptor'],
    source: '',
  });
  expect(new Live().look(members, new Map(), START_MS).overview.quorum).toMatchObject({ acceptors: 3, needed: 2 });
});

test('a stray open port makes no members of the ports below it', async () => {
  const listens = (address: string): Promise<boolean> => Promise.resolve(/:7(204|220)$/.test(address));
  const endpoints = await findEndpoints({}, { env: {}, listens });
  expect(endpoints.of('proposer').map(({ id }) => id)).toEqual([1, 2, 3, 4, 20]);
});

test('the mark of the quorum follows the quorum system', () => {
  expect(after({ setting: 'sizes:1,3' }).quorum.needed).toBe(3);
});

test('a member that hangs holds up no look, and is asked only once', async () => {
  const members = cluster({});
  const asked: string[] = [];
  const asker = new StatusPoller(({ address }) => {
    asked.push(address);
    if (address === 'a2') return new Promise(() => undefined);
    return Promise.resolve(members.find(({ place }) => place.address === address)!);
  });
  const reach = {
    endpoints: new Endpoints(
      members.map(({ place }) => place),
      'a test',
    ),
    timeoutMs: 1,
  };
  await asker.gather(reach);
  const silent = (await asker.gather(reach)).filter(({ response }) => typeof response === 'string');
  expect(silent).toMatchObject([{ id: 2, response: 'no answer yet' }]);
  expect(asked.filter((name) => name.startsWith('a'))).toEqual(['a1', 'a2', 'a3', 'a1', 'a3']);
});

test('in a recording, messages that do not arrive are a silence from then on', () => {
  const event = (ms: number, kind: string, member: string, peer: string): Traced => {
    const about = { message: 'accept', log: 'orders', ballot: '1.p1.00000000', first: 0, count: 1 };
    return readLine(JSON.stringify({ wallMs: ms, atMs: ms, sequence: 1, kind, member, peer, ...about })) as Traced;
  };
  const events = [0, 1_000, 2_000, 3_000].flatMap((ms) => [
    event(ms, 'sent', 'proposer 1', 'acceptors'),
    ...(ms === 0 ? [1, 2] : [1]).map((id) => event(ms, 'received', `acceptor ${id}`, 'proposer 1')),
  ]);
  const recording = { events, remarks: [], dropped: 0, skipped: 0 };
  expect(titles(recordedOverview(recording, 500))).toEqual([]);
  expect(titles(recordedOverview(recording))).toEqual(['acceptor 2 does not hear proposer 1']);
});
