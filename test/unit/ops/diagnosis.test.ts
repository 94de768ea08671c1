/**
 * Goal: the first line of synodctl status is true: whether values can be chosen, by the quorum system in force; and every configured
 * member has a row. Method: what members say is given, as pure data.
 */
import { describe, expect, test } from '@jest/globals';
import { prospectOfStandbys } from '../../../services/cli/commands/standbys.ts';
import { namedInStatus } from '../../../services/learner/grpc/status.ts';
import { withConfigured } from '#shared/ops/configured.ts';
import { gather } from '#shared/ops/gather.ts';
import type { Member, MemberResponse } from '#shared/ops/gather.ts';
import { markStandby } from '#shared/ops/latest-configuration.ts';
import { NoAnswer } from '#shared/host/discovery/directory.ts';
import { Endpoints, findEndpoints } from '#shared/ops/endpoints.ts';
import type { Place, RoleName } from '#shared/ops/endpoints.ts';
import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import { summaryOf } from '#shared/ops/diagnosis/render.ts';
import { explain, standbyRefusal } from '#shared/membership/refusals.ts';
import { writeConfiguration } from '#shared/wire/codec/configuration.ts';
import { successorOf } from '#shared/membership/configuration.ts';
import { codesOf } from '../../support/diagnosis.ts';
import { diskOf, firstOf, memberOf } from '../../support/configurations.ts';

/** What a learner names of 2,001 lost logs. */
const MANY = namedInStatus([...Array.from({ length: 2_000 }, (_, n) => `a${n}`), 'synod.machine.store.1']);

const ROLE_NUMBERS = { proposer: 1, acceptor: 2, learner: 3 } as const;
const UNANSWERED = 'acceptors: the last 3 probes were not answered by a quorum';

interface World {
  readonly acceptors?: number;
  readonly setting?: string;
  /** `a2`, `p1`: they answer nobody. */
  readonly down?: readonly string[];
  /** Logs that each proposer leads. */
  readonly led?: number;
  /** Those of them whose session tables it has. */
  readonly ledWithTable?: number;
  /** Members that no address here leads to. */
  readonly unnamed?: readonly string[];
  /** Acceptors whose journals take no votes, and learners that are not ready. */
  readonly waiting?: readonly string[];
  /** Why members are not ready, by their names. */
  readonly notReady?: Readonly<Record<string, string>>;
  /** Proposers hear no acceptor. */
  readonly cut?: boolean;
  /** Acceptors that answer the operator, but that no other member can reach. */
  readonly isolated?: readonly string[];
  /** Learners hear no acceptor. */
  readonly deaf?: boolean;
  /** Learners hear no other learner. */
  readonly apart?: boolean;
  /** Learners that can call no proposer. */
  readonly cutOff?: readonly string[];
  /** Logs of which a learner says that nobody can give what it lacks, by the names of the learners. */
  readonly lost?: Readonly<Record<string, readonly string[]>>;
  /** Logs of which a learner lacks what acceptors have dropped, likewise. */
  readonly lacking?: Readonly<Record<string, readonly string[]>>;
  readonly stalled?: Readonly<Record<string, readonly string[]>>;
  readonly stopped?: Readonly<Record<string, readonly string[]>>;
  /** Logs that have used their parts of the journals, by the names of the acceptors. */
  readonly refused?: Readonly<Record<string, readonly string[]>>;
  /** The names of the stores that have the alarm NOSPACE. */
  readonly full?: readonly string[];
  /** Learners that have not heard of the end of that alarm, because they hear no acceptor. */
  readonly stale?: readonly string[];
  /** The stores that a learner has failed to serve, by the names of the learners. */
  readonly unserved?: Readonly<Record<string, readonly string[]>>;
  /** How many learners hold the trimmed values, by the names of the acceptors that report it. Default 2. */
  readonly copies?: Readonly<Record<string, number>>;
}

/** A cluster with two proposers and two learners, as `gather` asked it. */
function cluster({
  acceptors = 3,
  setting = 'majority',
  down = [],
  led = 0,
  ledWithTable = led,
  unnamed = [],
  waiting = [],
  notReady = {},
  cut = false,
  isolated = [],
  deaf = false,
  apart = false,
  cutOff = [],
  lost = {},
  lacking = {},
  stalled = {},
  stopped = {},
  refused = {},
  full = [],
  stale = [],
  unserved = {},
  copies = {},
}: World): Member[] {
  const all = (
    [
      ['acceptor', acceptors],
      ['proposer', 2],
      ['learner', 2],
    ] as const
  ).flatMap(([role, count]) =>
    Array.from({ length: count }, (_, at) => ({ role, id: at + 1, name: `${role[0]!}${at + 1}` })),
  );
  const address = ({ role, id }: { role: RoleName; id: number }): string => `${role}-${id}:7000`;
  const asked = all
    .filter(({ name }) => !unnamed.includes(name))
    .map((each): Member => {
      const place = { role: each.role, id: each.id, address: address(each), listening: true };
      if (down.includes(each.name)) return { place, id: each.id, response: 'nobody answers' };
      const links = all
        .filter((other) => other !== each && (each.role === 'proposer' || other.role !== 'proposer'))
        .map((other) => ({
          role: ROLE_NUMBERS[other.role],
          id: other.id,
          address: address(other),
          heardMsAgo: 1,
          queuedBytes: 0,
          connected:
            !down.includes(other.name) &&
            !isolated.includes(other.name) &&
            !isolated.includes(each.name) &&
            !(other.role === 'acceptor' && stale.includes(each.name)) &&
            !(apart && each.role === 'learner' && other.role === 'learner') &&
            !(other.role === 'acceptor' && (each.role === 'learner' ? deaf : each.role === 'proposer' && cut)),
        }));
      const isWaiting = waiting.includes(each.name);
      const why = isWaiting ? 'disk: its disk is full' : notReady[each.name];
      const process = {
        quorum: '',
        quorumSetting: setting,
        failedChecks: why?.split(':', 1) ?? [],
        notReady: why === undefined ? [] : [why],
      };
      const journal = {
        hasRoom: !isWaiting,
        refusedLogs: refused[each.name] ?? [],
        learners: 2,
        copies: copies[each.name] ?? 2,
      };
      return {
        place,
        id: each.id,
        response: {
          role: each.role,
          status: {
            process,
            links,
            led,
            ledWithTable,
            speaks: true,
            zones: [],
            lacksProposer: cutOff.includes(each.name),
            journal,
            stalled: stalled[each.name] ?? [],
            stores: [
              {
                number: 2,
                name: 'shop',
                groups: ['default'],
                isFull: full.includes('shop') || stale.includes(each.name),
                url: '',
                failure: unserved[each.name]?.includes('shop') === true ? 'its port is in use' : '',
              },
            ],
            stoppedLogs: stopped[each.name] ?? [],
            lost: lost[each.name] ?? [],
            lacking: lacking[each.name] ?? [],
            stopped: (stopped[each.name] ?? []).map((log) => ({ log, reason: 'damaged' })),
          },
          logs: [],
        } as unknown as MemberResponse,
      };
    });
  return withConfigured(asked, { roles: ['acceptor', 'proposer', 'learner'], source: '--endpoints' });
}

describe('the first line of status', () => {
  test.each<[string, World, boolean | null, string[]]>([
    ['all are there', {}, true, ['ok']],
    ['a learner is not asked', { unnamed: ['l2'] }, true, ['ok', 'not-asked']],
    ['only acceptors are asked', { unnamed: ['p1', 'p2', 'l1', 'l2'] }, true, ['ok', 'not-asked']],
    [
      'only acceptors are asked, and one is down',
      { unnamed: ['p1', 'p2', 'l1', 'l2'], down: ['a3'] },
      true,
      ['ok', 'unreachable a3', 'not-asked'],
    ],
    [
      'only one acceptor is asked',
      { unnamed: ['a2', 'a3', 'p1', 'p2', 'l1', 'l2'] },
      null,
      ['too-few-asked', 'not-asked'],
    ],
    ['a minority is down', { down: ['a3'] }, true, ['ok', 'unreachable a3']],
    ['a majority is down', { down: ['a2', 'a3'], led: 1 }, false, ['no-quorum', 'unreachable a2', 'unreachable a3']],
    [
      'a majority would be too few',
      { acceptors: 4, down: ['a1', 'a2'], led: 1 },
      false,
      ['no-quorum', 'unreachable a1', 'unreachable a2'],
    ],
    ['no proposer answers', { down: ['p1', 'p2'] }, false, ['no-proposer', 'unreachable p1', 'unreachable p2']],
    ['no learner answers', { down: ['l1', 'l2'] }, false, ['no-learner', 'unreachable l1', 'unreachable l2']],
    [
      'no learner has space on its disk',
      { waiting: ['l1', 'l2'] },
      false,
      ['learners-blocked', 'not-ready l1', 'not-ready l2'],
    ],
    ['one learner has no space on its disk', { waiting: ['l1'] }, true, ['ok', 'not-ready l1']],
    [
      'the only learner that runs has no space',
      { waiting: ['l1'], down: ['l2'] },
      false,
      ['learners-blocked', 'unreachable l2', 'not-ready l1'],
    ],
    [
      'a learner that was not asked may have space',
      { waiting: ['l1'], unnamed: ['l2'] },
      true,
      ['ok', 'not-ready l1', 'not-asked'],
    ],
    [
      'no learner can call a proposer',
      { cutOff: ['l1', 'l2'] },
      false,
      ['learners-blocked', 'cannot-write l1', 'cannot-write l2'],
    ],
    [
      'one learner hears no acceptor and one is gone',
      { waiting: ['l1'], deaf: true, down: ['l2'] },
      false,
      ['no-learner', 'unreachable l2', 'not-ready l1'],
    ],
    ['learners are ready, and hear no acceptor', { deaf: true }, false, ['no-learner']],
    [
      'leaders were elected while no learner ran',
      { down: ['l1', 'l2'], led: 1, ledWithTable: 0 },
      false,
      ['no-learner', 'unreachable l1', 'unreachable l2'],
    ],
    [
      'some leaders are from before the learners stopped',
      { down: ['l1', 'l2'], led: 3, ledWithTable: 1 },
      false,
      ['no-learner', 'unreachable l1', 'unreachable l2'],
    ],
    ['learners are partitioned', { apart: true }, true, ['ok', 'learners-partitioned']],
    [
      'learners are partitioned, and a proposer is down',
      { apart: true, down: ['p2'] },
      true,
      ['ok', 'unreachable p2', 'learners-partitioned'],
    ],
    ['one proposer reaches no learner', { notReady: { p1: 'learners: none answers' } }, true, ['ok', 'not-ready p1']],
    [
      'the only proposer that is asked is cut off',
      { cut: true, unnamed: ['p2'] },
      null,
      ['too-few-asked', 'lacks-quorum p1'],
    ],
    ['a learner can call no proposer', { cutOff: ['l2'] }, true, ['ok', 'cannot-write l2']],
    ['one acceptor is full', { waiting: ['a1'] }, true, ['ok', 'disk-full a1', 'not-ready a1']],
    [
      'one acceptor is full and another is down',
      { waiting: ['a3'], down: ['a1'] },
      false,
      ['no-room', 'unreachable a1', 'disk-full a3', 'not-ready a3'],
    ],
    [
      'too many acceptors are full',
      { waiting: ['a1', 'a3'], led: 1 },
      false,
      ['no-room', 'disk-full a1', 'disk-full a3', 'not-ready a1', 'not-ready a3'],
    ],
    [
      'too many acceptors refuse a log',
      { refused: { a1: ['x', 'y'], a2: ['y'] } },
      false,
      ['logs-refused', 'log-refused a1', 'log-refused a2'],
    ],
    [
      'one that a quorum needs refuses a log',
      { refused: { a1: ['x'] }, down: ['a2'] },
      false,
      ['logs-refused', 'unreachable a2', 'log-refused a1'],
    ],
    ['the others take a log that one refuses', { refused: { a1: ['x'] } }, true, ['ok', 'log-refused a1']],
    [
      'no learner has what was dropped',
      { lost: { l1: ['x'], l2: ['x'] } },
      false,
      ['values-missing', 'log-unavailable', 'log-incomplete l1', 'log-incomplete l2'],
    ],
    [
      'only probes are lost',
      { lost: { l1: ['synod.probe.1'], l2: ['synod.probe.1'] } },
      true,
      ['ok', 'log-unavailable', 'log-incomplete l1', 'log-incomplete l2'],
    ],
    [
      'one learner has not noticed that the other has it again',
      { lost: { l1: ['x'] } },
      true,
      ['ok', 'log-incomplete l1'],
    ],
    [
      'the learner that may have it is down',
      { lacking: { l1: ['x'] }, down: ['l2'] },
      false,
      ['values-missing', 'unreachable l2', 'log-incomplete l1'],
    ],
    [
      'a learner names it only as lost, and the other is down',
      { lost: { l1: ['x'] }, down: ['l2'] },
      false,
      ['values-missing', 'unreachable l2', 'log-incomplete l1'],
    ],
    [
      'all lack it, and wait for a learner that is not listed',
      { lacking: { l1: ['x'], l2: ['x'] } },
      false,
      ['values-missing', 'log-unavailable', 'log-incomplete l1', 'log-incomplete l2'],
    ],
    [
      'one learner has lost a log that the other has stopped',
      { lost: { l1: ['x'] }, stopped: { l2: ['x'] } },
      false,
      ['values-missing', 'log-unavailable', 'log-stopped l2', 'log-incomplete l1'],
    ],
    [
      'each learner copies another log',
      { lacking: { l1: ['x'], l2: ['y'] } },
      true,
      ['ok', 'log-incomplete l1', 'log-incomplete l2'],
    ],
    [
      'a log is stopped at all learners',
      { stopped: { l1: ['x', 'y'], l2: ['y'] } },
      false,
      ['logs-stopped', 'log-unavailable', 'log-stopped l1', 'log-stopped l2'],
    ],
    [
      'one learner lacks a log that the other has, and has stopped',
      { stopped: { l1: ['x'] }, lacking: { l2: ['x'] } },
      false,
      ['logs-stopped', 'log-unavailable', 'log-stopped l1', 'log-incomplete l2'],
    ],
    ['a log is stopped at a proposer, and no other leads it', { stopped: { p1: ['x'] } }, false, ['logs-stopped']],
    [
      'a log is stopped at the only learner that runs',
      { stopped: { l1: ['x'] }, down: ['l2'] },
      false,
      ['logs-stopped', 'unreachable l2', 'log-stopped l1'],
    ],
    ['a log is stalled at one learner', { stalled: { l1: ['x'] } }, true, ['ok']],
    ['a log is stalled at every learner', { stalled: { l1: ['x'], l2: ['x'] } }, false, ['logs-stopped']],
    ['a store is full', { full: ['shop'] }, false, ['stores-full']],
    ['a learner that is cut off still has an old alarm', { stale: ['l2'] }, true, ['ok']],
    ['one learner does not serve a store', { unserved: { l1: ['shop'] } }, true, ['ok']],
    ['no learner serves a store', { unserved: { l1: ['shop'], l2: ['shop'] } }, false, ['stores-unserved']],
    ['five acceptors have only two learners', { acceptors: 5 }, true, ['ok', 'few-copies']],
    ['one learner lacks trimmed values', { copies: { a1: 1 } }, true, ['ok', 'few-copies']],
    ['a log is stopped at one learner', { stopped: { l1: ['x'] } }, true, ['ok', 'log-stopped l1']],
    [
      'the list of stores is stopped at one learner',
      { stopped: { l1: ['synod.machine.stores'] } },
      true,
      ['ok', 'store-list-stopped l1', 'log-stopped l1'],
    ],
    [
      'the list of stores is lost at one learner',
      { lost: { l1: ['synod.machine.stores'] } },
      true,
      ['ok', 'store-list-stopped l1', 'log-incomplete l1'],
    ],
    [
      'a log is copied from a learner that was not asked',
      { lacking: { l1: ['x'] }, unnamed: ['l2'] },
      true,
      ['ok', 'log-incomplete l1', 'not-asked'],
    ],
    ['proposers hear no acceptor', { cut: true }, false, ['no-quorum', 'lacks-quorum p1', 'lacks-quorum p2']],
    [
      'connected acceptors answer no proposer',
      { notReady: { p1: UNANSWERED, p2: UNANSWERED }, led: 1 },
      false,
      ['no-votes', 'not-ready p1', 'not-ready p2'],
    ],
    [
      'they do not answer the proposer that is left',
      { notReady: { p1: UNANSWERED }, down: ['p2'] },
      false,
      ['no-votes', 'unreachable p2', 'not-ready p1'],
    ],
    ['they answer one of two proposers', { notReady: { p1: UNANSWERED } }, true, ['ok', 'not-ready p1']],
    [
      'no proposer is ready, for other reasons',
      { notReady: { p1: 'learners: no learner answers', p2: 'running: it is stopping' } },
      null,
      ['no-proposer-ready', 'not-ready p1', 'not-ready p2'],
    ],
  ])('%s', (_, world, canDecide, codes) => {
    const members = cluster(world);
    expect([diagnose({ members }).canDecide, codesOf(members)]).toEqual([canDecide, codes]);
  });

  test('names the store or log that cannot be written', () => {
    const summary = (world: World): string => summaryOf(diagnose({ members: cluster(world) })).summary;
    expect(summary({ full: ['shop'] })).toMatch(/^STORE FULL: .*store shop/);
    expect(summary({ stopped: { l1: ['orders'], l2: ['orders'] } })).toMatch(/^LOGS STOPPED: .*log orders/);
    expect(summary({ unserved: { l1: ['shop'], l2: ['shop'] } })).toMatch(/^STORE NOT SERVED: .*store shop/);
  });

  test.each<[World, string]>([
    [{ down: ['l1', 'l2'] }, 'NO LEARNER: clients cannot read or write, because no learner is up'],
    [{ down: ['l1', 'l2'], led: 1 }, 'NO LEARNER: clients cannot read, and cannot write to any store, because'],
    [{ down: ['p1', 'p2'] }, 'NO PROPOSER: clients can read, but cannot write, because no proposer answers'],
    [{ down: ['p1', 'p2', 'l1', 'l2'] }, 'NO PROPOSER: clients cannot read or write, because'],
    [{ down: ['p1', 'p2'], unnamed: ['l1', 'l2'] }, 'NO PROPOSER: clients cannot write, because'],
    [{ cut: true }, 'NO QUORUM: clients can read, but cannot write, because'],
    [{ waiting: ['a1', 'a2'] }, 'NO ROOM: clients can read, but cannot write, because'],
    [{ full: ['shop'] }, 'STORE FULL: some writes fail, because'],
    [
      { acceptors: 4, setting: 'sizes:3,2', down: ['a1', 'a2'], led: 1 },
      'NO ELECTIONS: clients cannot read, and some writes fail, because',
    ],
    [
      { stopped: { l1: ['synod.machine.store.2'], l2: ['synod.machine.store.2'] } },
      'LOGS STOPPED: some reads and writes fail, because store shop (log synod.machine.store.2)',
    ],
    [{ setting: '' }, 'UNKNOWN: it is not known whether clients can read and write, because'],
  ])('says what clients can do, and then why: %j', (world, beginning) => {
    expect(summaryOf(diagnose({ members: cluster(world) })).summary.slice(0, beginning.length)).toBe(beginning);
  });

  test('does not say that losing no machine loses data', () => {
    const { summary } = summaryOf(diagnose({ members: cluster({ copies: { a1: 0 } }) }));
    expect(summary).toMatch(/although no running learner is known to hold all trimmed values$/);
  });

  test.each<[World, number | null]>([
    [{}, 1],
    [{ down: ['a1'] }, 0],
    [{ isolated: ['a1'] }, 0],
    [{ waiting: ['a1'] }, 0],
    [{ down: ['l1'] }, 0],
    [{ down: ['a1', 'a2'] }, null],
    [{ cut: true }, null],
    [{ acceptors: 5 }, 1],
    [{ copies: { a2: 1 } }, 0],
  ])('with %j, the cluster survives %s more losses', (world, losses) => {
    expect(diagnose({ members: cluster(world) }).survives).toBe(losses);
  });

  test.each<[string, World, boolean, string]>([
    ['a leader goes on', { led: 1 }, true, 'no-elections'],
    ['a leader goes on, but a store is full', { led: 1, full: ['shop'] }, false, 'stores-full'],
    ['nobody leads', {}, false, 'no-leaders'],
    [
      'the leader waits for a learner',
      { down: ['a1', 'a2', 'l1', 'l2'], led: 1, ledWithTable: 0 },
      false,
      'no-learner',
    ],
  ])('two acceptors choose, three elect, and two are left: %s', (_, world, canDecide, code) => {
    const members = cluster({ acceptors: 4, setting: 'sizes:3,2', down: ['a1', 'a2'], ...world });
    expect(diagnose({ members })).toMatchObject({ canDecide, verdict: { reason: { code } } });
  });

  test.each<[World, object]>([
    [{ down: ['a2', 'a3'] }, { voting: 1, acceptors: 3, needed: 2 }],
    [
      { down: ['l1', 'l2'], led: 3, ledWithTable: 1 },
      { led: 6, writable: 2 },
    ],
    [{ refused: { a1: ['x', 'y'], a2: ['y'] } }, { logs: ['y'] }],
    [
      { lacking: { l1: ['x'] }, down: ['l2'] },
      { logs: ['x'], isCut: false, holders: [{ role: 'learner', id: 2 }] },
    ],
    [{ lost: { l1: MANY, l2: MANY } }, { isCut: true, logs: expect.arrayContaining(['synod.machine.store.1']) }],
  ])('has the facts of its verdict (%#)', (world, facts) => {
    expect(diagnose({ members: cluster(world) }).verdict.reason).toMatchObject(facts);
  });

  test.each<[World, RegExp]>([
    [{}, /^OK: clients can read and write$/],
    [{ down: ['a3'] }, /^OK: clients can read and write, although acceptor 3 /],
    [{ down: ['a2', 'a3'] }, /^NO QUORUM: clients cannot read or write, because 1 of 3 .*; acceptor 2 .*; acceptor 3 /],
    [{ acceptors: 13, down: ['a1', 'a2', 'a3', 'a4', 'a5', 'a6'] }, /; acceptor 5 [^;]*; and 1 more$/],
  ])('begins with a fixed word, and names the members in trouble: %j', (world, line) => {
    expect(summaryOf(diagnose({ members: cluster(world) })).summary).toMatch(line);
  });

  test.each([
    [[], '', ['disk-empty a1', 'disk-empty a2', 'disk-empty a3']],
    [['a2', 'a3'], '2, 3', ['unreachable a2', 'unreachable a3', 'disk-empty a1']],
  ])('tells acceptors with empty disks from unreachable ones: %j are down', (down, others, codes) => {
    const members = cluster({ down }).map((member): Member => {
      const { response } = member;
      if (typeof response === 'string' || response.role !== 'acceptor') return member;
      const status = { ...response.status, speaks: false, refusal: others === '' ? 'all-disks-empty' : 'empty-disk' };
      return { ...member, response: { ...response, status } };
    });
    expect(codesOf(members)).toEqual(['no-quorum', ...codes]);
  });

  test('tells an acceptor that has lost its disk from an unreachable one', () => {
    const summary = (world: World): string[] =>
      codesOf(
        cluster(world).map((member): Member => {
          if (member.place.address !== 'acceptor-3:7000') return member;
          const response = member.response as MemberResponse;
          return {
            ...member,
            standby: 'lost',
            response: { ...response, status: { ...response.status, refusal: 'lost-disk' } } as MemberResponse,
          };
        }),
      );
    expect(summary({})).toEqual(['ok', 'disk-lost a3']);
    expect(summary({ down: ['a1'] })).toEqual(['no-quorum', 'unreachable a1', 'disk-lost a3']);
  });

  test.each([
    ['a retired acceptor whose id is used elsewhere is no lost disk', 'elsewhere:1', 'unreachable a3', 4],
    ['control: another disk at the address of the member is one', 'acceptor-3:7000', 'disk-lost a3', 3],
  ])('%s', (_, address, trouble, rows) => {
    const members = [memberOf(1), memberOf(2), { ...memberOf(3, 33), address, isPinned: true }];
    const later = successorOf(firstOf(), { ...firstOf(), members });
    const asked = cluster({}).flatMap(({ place, id, response }) => {
      if (place.role !== 'acceptor') return [];
      const third = { acceptor: 3, disk: diskOf(3) };
      const refusal = standbyRefusal(third, [later]);
      const status = {
        ...(response as MemberResponse).status,
        links: [],
        introduction: { disk: Buffer.from(diskOf(id), 'hex') },
        process: { notReady: [], failedChecks: [], configuration: writeConfiguration(later) },
        speaks: id !== 3,
        silentBecause: id === 3 ? explain(third, refusal) : '',
        refusal: id === 3 ? refusal.kind : undefined,
      };
      return markStandby(
        { place, id, response: { role: 'acceptor', status, logs: [] } as unknown as MemberResponse },
        later,
      );
    });
    const all = withConfigured(asked, { roles: ['acceptor'], source: '--endpoints' });
    expect(codesOf(all)).toContain(trouble);
    expect(all).toHaveLength(rows);
    expect(all.at(-1)?.place.address).toBe(address);
    expect(JSON.stringify(all).includes('acceptor replace 3')).toBe(rows === 3);
  });

  test('a spare that answers at two addresses has one row, and has not moved', async () => {
    const members = [memberOf(1), memberOf(2), { ...memberOf(3, 33), address: 'its-name:7000', isPinned: true }];
    const later = successorOf(firstOf(), { ...firstOf(), members });
    const acceptors = cluster({}).filter(({ place }) => place.role === 'acceptor');
    const ask = (place: Place): Promise<Member> => {
      const status = {
        ...(acceptors[place.id - 1]!.response as MemberResponse).status,
        links: [],
        introduction: { disk: Buffer.from(diskOf(place.id), 'hex') },
        process: { notReady: [], failedChecks: [], configuration: writeConfiguration(later) },
      };
      return Promise.resolve({
        place,
        id: place.id,
        response: { role: 'acceptor', status, logs: [] } as unknown as MemberResponse,
      });
    };
    const endpoints = new Endpoints(
      acceptors.map(({ place }) => place),
      '--endpoints',
    );
    const all = await gather({ endpoints, timeoutMs: 1 }, { all: false, logsMax: 0 }, ask);
    expect(all.filter(({ id }) => id === 3)).toMatchObject([{ place: { address: 'its-name:7000' }, standby: 'lost' }]);
  });

  test('an acceptor that is added between two rounds of questions has one row', async () => {
    const before = successorOf(firstOf(), { ...firstOf(), members: [1, 2, 3].map((id) => memberOf(id)) });
    const after = successorOf(before, { ...before, members: [1, 2, 3, 4].map((id) => memberOf(id)) });
    const ask = (place: Place): Promise<Member> => {
      const status = {
        links: [],
        introduction: { disk: Buffer.from(diskOf(place.id), 'hex') },
        // Acceptor 3 is not among the endpoints, so it is asked later.
        process: { notReady: [], failedChecks: [], configuration: writeConfiguration(place.id === 3 ? after : before) },
      };
      return Promise.resolve({
        place,
        id: place.id,
        response: { role: 'acceptor', status, logs: [] } as unknown as MemberResponse,
      });
    };
    const places = [1, 2, 4].map((id): Place => ({ role: 'acceptor', id, address: `ip-${id}:1`, listening: true }));
    const all = await gather(
      { endpoints: new Endpoints(places, 'DNS'), timeoutMs: 1 },
      { all: false, logsMax: 0 },
      ask,
    );
    expect(all.filter(({ id }) => id === 4).map(({ standby, absent }) => standby ?? absent)).toEqual([undefined]);
  });

  test('says that it is not known where nobody tells of quorums', () => {
    expect(diagnose({ members: cluster({ setting: '' }) })).toMatchObject({ canDecide: null });
    expect(codesOf([])[0]).toBe('no-answer');
  });
});

describe('members that others are configured with', () => {
  const states = (members: readonly Member[]): string[] =>
    members
      .filter(({ place }) => place.role === 'acceptor')
      .map(({ id, response, absent }) => `${id} ${absent ?? (typeof response === 'string' ? 'down' : 'answers')}`);

  test('have a row where no address leads to them, and count as unreachable', () => {
    const members = cluster({ unnamed: ['a2'], down: ['a2', 'a3'] });
    expect(states(members)).toEqual(['1 answers', '2 missing', '3 down']);
    expect(codesOf(members)).toEqual(['no-quorum', 'unreachable a2', 'unreachable a3']);
  });

  test('are not called missing where another member hears them', () => {
    const members = cluster({ unnamed: ['a2'], down: ['a3'] });
    expect(states(members)).toEqual(['1 answers', '2 not asked', '3 down']);
    expect(diagnose({ members }).canDecide).toBe(true);
  });

  test.each([
    ['DNS', 'acceptor-2.synod:7101', ['1 ok', '2 ok', '3 down']],
    ['a list', undefined, ['1 ok', '2 ok', '2 stray', '3 down']],
  ])('an old address of one acceptor in %s does not take the id of another that is down', (_, lasting, expected) => {
    const members = cluster({ down: ['a3'] });
    const place = {
      role: 'acceptor',
      id: 2,
      address: '10.0.0.9:7101',
      listening: true,
      ...(lasting && { lasting }),
    } as const;
    const all = withConfigured([{ place, id: 2, response: 'down' }, ...members], { roles: ['acceptor'], source: '' });
    const rows = all.flatMap(({ place: { role }, id, response, standby }) =>
      role === 'acceptor' ? `${id} ${standby ? 'stray' : typeof response === 'string' ? 'down' : 'ok'}` : [],
    );
    expect(rows.sort()).toEqual(expected);
  });

  test('a port that was only guessed has no row where nobody is configured there', () => {
    const members = cluster({});
    const place = { role: 'acceptor', id: 4, address: '127.0.0.1:7104', listening: false } as const;
    const guessed: Member = { place, id: 4, response: 'down: nothing listens there' };
    const roles = ['acceptor', 'proposer', 'learner'] as const;
    expect(states(withConfigured([...members, guessed], { roles, source: '' }))).toHaveLength(3);
    // Control: where nobody answers, it may belong to somebody.
    expect(states(withConfigured([guessed], { roles, source: '' }))).toEqual(['4 down']);
  });
});

test.each([
  ['proposer', (byte: number) => ({ header: { incarnation: Buffer.alloc(8, byte) } })],
  ['learner', (byte: number) => ({ disk: Buffer.alloc(16), header: { incarnation: Buffer.alloc(8, byte) } })],
  ['acceptor', (byte: number) => ({ introduction: { disk: Buffer.alloc(16, byte) } })],
])('two %ss with one id are named, and one that answers at two addresses is not', (role, identity) => {
  const members = cluster({});
  const first = members.find(({ place }) => place.role === role)!;
  const response = first.response as MemberResponse;
  const at = (address: string, byte: number): Member => ({
    ...first,
    place: { ...first.place, address },
    response: { ...response, status: { ...response.status, ...identity(byte) } } as unknown as MemberResponse,
  });
  const others = members.filter((member) => member !== first);
  const twice = diagnose({ members: [...others, at('a:1', 1), at('b:1', 2)] });
  expect(twice).toMatchObject({
    canDecide: true,
    findings: [{ reason: { code: 'duplicate-id', addresses: ['a:1', 'b:1'] } }],
  });
  expect(summaryOf(twice).summary).toMatch(/^SAME ID: .* OK: clients can read and write$/);
  expect(diagnose({ members: [...others, at('a:1', 1), at('b:1', 1)] }).findings).toEqual([]);
});

test.each([
  ['proposer', false, 'no-proposer'],
  ['learner', null, 'no-learner'],
] as const)('all is not well if the name of the %ss leads to none', (role, canDecide, code) => {
  const members = cluster({}).filter(({ place }) => place.role !== role);
  const notFound = new Map([[role, new Error('no record')]]);
  expect(diagnose({ members, notFound })).toMatchObject({
    canDecide,
    verdict: { reason: { code, error: 'no record' } },
  });
  expect(diagnose({ members }).canDecide).toBe(true);
});

test.each(['proposer', 'learner'] as const)(
  'a DNS that does not answer does not show that there is no %s',
  async (role) => {
    const members = cluster({}).filter(({ place }) => place.role !== role);
    const lookup = { find: () => Promise.reject(new NoAnswer('UNAVAILABLE', 'DNS is silent')) };
    const io = { env: {}, listens: () => Promise.resolve(false), lookup };
    const { notFound } = await findEndpoints({ endpoints: `${role}=dns:members.test:1` }, io);
    expect(diagnose({ members, notFound })).toMatchObject({
      canDecide: null,
      verdict: { reason: { code: 'dns-unreachable' } },
    });
  },
);

test('members of two clusters are not taken for one', () => {
  const members = cluster({}).map((member) => {
    const response = member.response as MemberResponse;
    const header = { cluster: member.place.role === 'learner' ? 'b' : 'a' };
    return { ...member, response: { ...response, status: { ...response.status, header } } as MemberResponse };
  });
  expect(diagnose({ members })).toMatchObject({
    canDecide: null,
    verdict: {
      reason: {
        code: 'clusters-differ',
        clusters: [
          ['a', expect.any(Array)],
          ['b', ['learner-1:7000', 'learner-2:7000']],
        ],
      },
    },
  });
});

describe('a member that does not answer', () => {
  const ALL = { roles: ['acceptor', 'proposer', 'learner'], source: '--endpoints' } as const;

  test.each<[World, string[]]>([
    [{ down: ['a3'] }, ['ok', 'unreachable a3']],
    [{ unnamed: ['a3'] }, ['ok']],
  ])('has not lost its disk just because a standby with its id runs at another address: %j', (world, codes) => {
    const members = cluster(world).filter(({ absent }) => absent === undefined);
    const place = { role: 'acceptor', id: 4, address: 'elsewhere:7000', listening: true } as const;
    const sound = members[0]!.response as MemberResponse;
    const status = { ...sound.status, speaks: false, refusal: 'lost-disk' };
    const all = withConfigured(
      [...members, { place, id: 3, response: { ...sound, status } as MemberResponse, standby: 'lost' }],
      ALL,
    );
    expect(all.find((each) => each.place.address === 'acceptor-3:7000')?.standby).toBeUndefined();
    expect(codesOf(all)).toEqual(codes);
  });

  test.each([
    [1, 'not asked'],
    [60_000, 'missing'],
  ])('and was last heard %i ms ago, on connections that stand, is %s', (heardMsAgo, absent) => {
    const members = cluster({ unnamed: ['l2'] }).filter(({ response }) => typeof response !== 'string');
    for (const { response } of members) {
      const { status } = response as MemberResponse;
      Object.assign(status, {
        logs: 1,
        unappliedLogs: 0,
        links: status.links.map((link) => ({ ...link, heardMsAgo })),
      });
    }
    expect(withConfigured(members, ALL).at(-1)).toMatchObject({ id: 2, absent });
  });
});

test('only acceptors know that they are full, so an OK says if none was asked', () => {
  const members = cluster({ waiting: ['a1', 'a2'] }).filter(({ place }) => place.role !== 'acceptor');
  expect(codesOf(members)).toEqual(['ok', 'not-asked']);
});

test('an acceptor that is down is named also if none was asked', () => {
  const members = cluster({ down: ['a3'] }).filter(({ place }) => place.role !== 'acceptor');
  expect(codesOf(members)).toEqual(['ok', 'unreachable a3', 'not-asked']);
});

test.each([
  [true, 'UNKNOWN'],
  [false, 'NO PROPOSER'],
])('the only proposer that is named is down; an acceptor hears another: %s', (connected, code) => {
  const members = cluster({ unnamed: ['p2'], down: ['p1'] });
  const { links } = (members[0]!.response as MemberResponse).status;
  links.push({ ...links[0]!, role: ROLE_NUMBERS.proposer, id: 2, connected });
  expect(summaryOf(diagnose({ members })).code).toBe(code);
});

test.each<[string, World, string, string | undefined]>([
  ['only proposers are cut off', { cut: true }, 'NO QUORUM', 'can join'],
  ['all proposers are down', { down: ['p1', 'p2'] }, 'NO PROPOSER', 'can join'],
  ['two of three are down', { down: ['a1', 'a2'] }, 'NO QUORUM', 'no quorum'],
  [
    'only a leader goes on',
    { acceptors: 4, setting: 'sizes:3,2', down: ['a1', 'a2'], led: 1 },
    'NO ELECTIONS',
    'no quorum',
  ],
  ['journals are full', { waiting: ['a1', 'a2'] }, 'NO ROOM', undefined],
])('what status says of standbys if %s', (_, world, code, prospect) => {
  const members = cluster(world);
  const diagnosis = diagnose({ members });
  expect([summaryOf(diagnosis).code, prospectOfStandbys(diagnosis)]).toEqual([code, prospect]);
});

describe('the backup', () => {
  const sound = {
    target: '/backup',
    ageMs: 2_000,
    bytes: 1,
    spans: [{ fromMs: 1, toMs: 2 }],
    failure: '',
    missing: '',
  };
  const empty = { spans: [], ageMs: Date.parse('2027-01-05') };

  test.each<[string, boolean, (Partial<typeof sound> | undefined)[], string[]]>([
    ['none is expected', false, [], []],
    ['one learner has an old report', true, [{ ageMs: 3_600_000 }, {}], []],
    ['the only report is old', true, [undefined, { ageMs: 420_000 }], ['backup-old']],
    ['no learner has a report', true, [], ['backup-silent']],
    ['it has no snapshot yet', true, [empty], ['backup-empty']],
    ['it has never worked', true, [{ ...empty, failure: 'denied' }], ['backup-failing']],
    ['snapshots fail while segments go on', true, [{ failure: 'the disk is full' }], ['backup-failing']],
    ['it has got over the loss of a file', true, [{ missing: '1.snapshot is missing' }], []],
  ])('is in the first line only if it does not work: %s', (_, isExpected, reports, codes) => {
    const members = cluster({});
    for (const { id, response } of members) {
      if (typeof response === 'string' || response.role !== 'learner') continue;
      const report = reports[id - 1];
      response.status.backupExpected = isExpected;
      response.status.backup = report && { ...sound, ...report };
    }
    expect(codesOf(members)).toEqual(['ok', ...codes]);
  });
});
