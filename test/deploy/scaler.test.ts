/** What the scaler decides, without a cluster. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { Acceptors } from '../../services/scaler/acceptors.ts';
import { GoneNodes } from '../../services/scaler/deleted-nodes.ts';
import { PAUSE_MS, waitToStop } from '../../services/scaler/hook.ts';
import type { Answer, Api } from '#shared/process/kubernetes.ts';
import { addressOf, isPodOf, mayStop, nextStep } from '../../services/scaler/decisions.ts';
import type { Pod, Pods, Step, View } from '../../services/scaler/decisions.ts';
import { Scaler } from '../../services/scaler/scaler.ts';
import { firstConfiguration, successorOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { writeConfiguration } from '#shared/wire/codec/configuration.ts';
import { writeStanding } from '#shared/wire/codec/succession.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';
import { ManualClock } from '../support/manual-clock.ts';
import { freePorts } from '../support/ports.ts';
import { silentLog } from '../support/silent-log.ts';

const pods = (replicas: number): Pods => ({ name: 'set', service: 'all', namespace: 'here', port: 7101, replicas });
const diskOf = (id: number): string => String(id).repeat(32);
const digits = (ids: string): number[] => Array.from(ids, Number);

/** Acceptor 9 runs outside of Kubernetes. */
function configuration(ids: string, quorum = 'majority'): Configuration {
  const addresses = new Map(digits(ids).map((id) => [id, id === 9 ? 'elsewhere:7101' : addressOf(pods(0), id)]));
  return firstConfiguration('0'.repeat(16), quorum, addresses, new Map(digits(ids).map((id) => [id, diskOf(id)])));
}

/** Each but `quorum` is a list of ids, such as '123'. */
type State = Partial<Record<'before' | 'next' | 'down' | 'copying' | 'empty' | 'unready' | 'quorum', string>>;

function view(ids: string, state: State = {}): View {
  const { before, next, down = '', copying = '', empty = '', unready = '', quorum } = state;
  const standings = [...new Set(digits(ids + (before ?? '')))]
    .filter((id) => !digits(down).includes(id))
    .map((acceptor): Standing => {
      const isEmpty = digits(empty).includes(acceptor);
      const isMember = digits(ids).includes(acceptor) && !isEmpty;
      return {
        ...{ acceptor, disk: diskOf(isEmpty ? 0 : acceptor), number: 1, isMember, speaks: isMember },
        isComplete: isMember && !digits(copying).includes(acceptor),
        ...{
          copied: 0,
          logs: 0,
          holdsPrevious: false,
          lacksSpace: false,
          trouble: '',
          memberList: 0,
          zone: '',
          unwanted: [],
        },
      };
    });
  const present = configuration(ids, quorum);
  const change = { quorum: 'majority', by: '', change: '', atMs: 0 };
  const proposed =
    next === undefined ? undefined : successorOf(present, { ...change, members: configuration(next).members });
  const previous = before === undefined ? undefined : configuration(before);
  return { present, proposed, previous, standings, unready: digits(unready) };
}

describe('the next change', () => {
  test.each<[string, string, number, object | undefined]>([
    ['is none if the pods are the members', '123', 3, undefined],
    ['adds all new pods at once', '123', 5, { add: [4, 5], remove: [] }],
    ['removes all that leave at once', '1234567', 3, { add: [], remove: [4, 5, 6, 7] }],
    ['removes before it adds', '1235', 4, { add: [], remove: [5] }],
    ['does both if too few would be left', '124', 3, { add: [3], remove: [4] }],
    ['leaves three members', '12345', 2, { add: [], remove: [4, 5] }],
    ['is none for a cluster that is stopped', '12345', 0, undefined],
    ['leaves a member alone that is no pod', '1239', 3, undefined],
  ])('%s', (_, ids, replicas, step) => {
    expect(nextStep(pods(replicas), view(ids))).toEqual(step);
  });
});

test.each([
  ['set-4.all:7101', true],
  ['set-4.all.here:7101', true],
  ['set-4.all.here.svc.cluster.local:7101', true],
  ['set-4.all.there:7101', false],
  ['set-4.all.there.svc.cluster.local:7101', false],
  ['set-4.example.com:7101', false],
])('whether the member at %s is a pod of this StatefulSet: %s', (address, isOwn) => {
  expect(isPodOf(pods(3), { acceptor: 4, address, disk: diskOf(4), isPinned: false })).toBe(isOwn);
});

describe('a pod', () => {
  test.each<[string, string, number, number, View]>([
    ['go', 'if all is well', 3, 3, view('123')],
    ['stay', 'while another of three is down', 3, 3, view('123', { down: '1' })],
    ['go', 'while another of five is down', 5, 5, view('12345', { down: '1' })],
    ['stay', 'while another of five is a spare', 5, 5, view('12345', { empty: '1' })],
    ['stay', 'while another of five copies logs', 5, 5, view('12345', { copying: '1' })],
    ['go', 'if it is a spare itself', 1, 3, view('123', { empty: '1', down: '2' })],
    ['go', 'if it was never added', 4, 3, view('123', { down: '2' })],
    ['stay', 'if a proposed change adds it', 4, 3, view('123', { next: '1234567' })],
    ['go', 'if a proposed change adds only others', 5, 3, view('123', { next: '1234' })],
    ['stay', 'until it is removed', 5, 3, view('12345')],
    ['stay', 'until the others have copied its logs', 5, 3, view('123', { before: '12345', copying: '123' })],
    ['go', 'once they have', 5, 3, view('123', { before: '12345', down: '2' })],
    ['stay', 'if those that would remain are no quorum', 5, 3, view('12345', { down: '12' })],
    ['stay', 'if the members after a scale-down need it', 3, 3, view('12345', { down: '1' })],
    ['go', 'if they do not', 3, 3, view('12345')],
    ['go', 'while new pods are still to come', 3, 7, view('123')],
    ['go', 'if the next change does not fit the quorum system', 3, 3, view('1234', { quorum: 'grid:2x2' })],
    ['go', 'if the next change is refused', 3, 4, view('12345', { quorum: 'sizes:4,2' })],
    ['stay', 'while another of three is not ready', 3, 3, view('123', { unready: '1' })],
    ['go', 'while another of five is not ready', 5, 5, view('12345', { unready: '1' })],
    ['go', 'if it is not ready either', 3, 3, view('123', { unready: '13' })],
    ['unknown', 'if there is no quorum with it either', 3, 3, view('123', { down: '12' })],
  ])('is told %s %s', (kind, _, id, replicas, seen) => {
    expect(mayStop(id, pods(replicas), seen, { stopping: [], adding: [] }).kind).toBe(kind);
  });
});

describe('the hook of a pod', () => {
  /** The pauses between questions pass at once. */
  // scaler-port.test.ts has the handshake.
  const secure = (socket: Socket): Promise<Socket> => Promise.resolve(socket);

  class HastyClock extends ManualClock {
    override after(ms: number, callback: () => void): () => void {
      if (ms === PAUSE_MS) setImmediate(() => this.advance(ms));
      return super.after(ms, callback);
    }
  }

  /** An answer, and the time that the scaler takes for it. */
  type Said = readonly [status: number, ms: number];
  const failures = (count: number, ms: number): Said[] => Array.from({ length: count }, () => [503, ms]);

  test.each<[string, Said[], string | undefined]>([
    ['waits for an answer that takes minutes', [[200, 300_000]], undefined],
    [
      'leaves time for a restart after a question that hung',
      [[503, 0], [503, 60_000], ...failures(40, 0), [200, 0]],
      undefined,
    ],
    ['counts anew after it was told to stay', [...failures(60, 0), [409, 0], ...failures(60, 0), [200, 0]], undefined],
    ['gives up once its questions have failed for 30 s (control)', failures(61, 0), 'said 503'],
    ['gives up after six slow failures (control)', failures(6, 60_000), 'said 503'],
  ])('%s', async (_, answers, why) => {
    const clock = new HastyClock();
    const server = createServer((_request, response) => {
      const [status, ms] = answers.shift() ?? [500, 0];
      clock.advance(ms);
      response.writeHead(status).end(`said ${status}`);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    try {
      const port = String((server.address() as AddressInfo).port);
      expect([await waitToStop({ host: '127.0.0.1', port, id: '1', secure }, clock), answers]).toEqual([why, []]);
    } finally {
      server.close();
    }
  });

  test('gives up after 30 s if no scaler listens', async () => {
    const [clock, [port]] = [new HastyClock(), await freePorts(1)];
    const why = await waitToStop({ host: '127.0.0.1', port: String(port), id: '1', secure }, clock);
    expect([why, clock.now()]).toEqual([expect.stringMatching(/^the scaler does not answer: .*ECONNREFUSED/), 30_000]);
  });
});

const deleted = async (): Promise<Pod> => ({ isDeleted: true, ips: [] });

describe('a round', () => {
  function scalerOf(readPods: () => Promise<Pods>, now = () => 0, change = async () => configuration('123')): Scaler {
    const acceptors = { look: async () => view('123'), change };
    return new Scaler({ readPods, readPod: deleted, acceptors, clock: { now }, log: silentLog });
  }

  test.each([
    ['a stranger who says that a pod stops holds up no other pod', false, '10.0.0.9', 'go'],
    ['a pod that asks from its own address does (control)', false, '::ffff:10.0.0.1', 'stay'],
    ['a pod that is being deleted does, from any address (control)', true, '10.0.0.9', 'stay'],
    ['anybody does if pods cannot be read', undefined, '10.0.0.9', 'stay'],
  ])('%s', async (_, isDeleted, from, second) => {
    const scaler = new Scaler({
      readPods: async () => pods(3),
      readPod: async (name) => {
        if (isDeleted === undefined) throw new Error('the API server answers 403');
        return name.endsWith('-1') ? { isDeleted, ips: ['10.0.0.1'] } : deleted();
      },
      acceptors: { look: async () => view('123'), change: async () => configuration('123') },
      clock: { now: () => 0 },
      log: silentLog,
    });
    const verdicts = Promise.all([scaler.mayStop(1, undefined, from), scaler.mayStop(2)]);
    await scaler.round();
    expect((await verdicts).map(({ kind }) => kind)).toEqual([second === 'go' ? 'unknown' : 'go', second]);
  });

  async function ask(scaler: Scaler, ...ids: number[]): Promise<string[]> {
    const verdicts = Promise.all(ids.map((id) => scaler.mayStop(id)));
    await scaler.round();
    return (await verdicts).map(({ kind }) => kind);
  }

  test.each([
    ['forgets the question of a caller that has left, and lets another pod go', true, ['unknown', 'go']],
    ['lets the pod go whose caller is still there (control)', false, ['go', 'stay']],
  ])('%s', async (_, leaves, kinds) => {
    const [scaler, left] = [
      scalerOf(
        async () => pods(3),
        () => 0,
      ),
      new AbortController(),
    ];
    const verdicts = Promise.all([scaler.mayStop(1, left.signal), scaler.mayStop(2)]);
    const round = scaler.round();
    if (leaves) left.abort();
    await round;
    expect((await verdicts).map(({ kind }) => kind)).toEqual(kinds);
  });

  test('lets one of three pods go that are deleted at once, and the next when that one is back', async () => {
    let now = 0;
    const scaler = scalerOf(
      async () => pods(3),
      () => now,
    );
    expect(await ask(scaler, 1, 2, 3)).toEqual(['go', 'stay', 'stay']);
    expect(await ask(scaler, 2, 3)).toEqual(['stay', 'stay']);
    now = 11_000;
    expect(await ask(scaler, 2, 3)).toEqual(['go', 'stay']);
  });

  test('holds the pods that its step adds, also if the step ends during the round', async () => {
    let replicas = 7;
    let choose = (): void => undefined;
    const chosen = new Promise<Configuration>((resolve) => (choose = () => resolve(configuration('1234567'))));
    const scaler = scalerOf(
      async () => pods(replicas),
      undefined,
      () => chosen,
    );
    await scaler.round();
    replicas = 3;
    expect(await ask(scaler, 4, 7)).toEqual(['stay', 'stay']);
    const late = ask(scaler, 4);
    choose();
    expect(await late).toEqual(['stay']);
    expect(await ask(scaler, 4)).toEqual(['go']);
  });

  test('does not repeat a step that ends during the round', async () => {
    let [steps, choose] = [0, (): void => undefined];
    const chosen = new Promise<Configuration>((resolve) => (choose = () => resolve(configuration('12345'))));
    const scaler = scalerOf(
      async () => {
        if (steps > 0) choose();
        await nextTurn();
        return pods(5);
      },
      undefined,
      () => (steps++, chosen),
    );
    await scaler.round();
    await scaler.round();
    expect(steps).toBe(1);
  });

  test('does not answer a pod that has asked after it began', async () => {
    const scaler = scalerOf(async () => pods(3));
    const round = scaler.round();
    const verdict = scaler.mayStop(1);
    await round;
    expect(await Promise.race([verdict, Promise.resolve('waits')])).toBe('waits');
  });

  test('lets nobody go if the StatefulSet cannot be read', async () => {
    const scaler = scalerOf(() => Promise.reject(new Error('forbidden')));
    expect([await ask(scaler, 1), scaler.trouble]).toEqual([['unknown'], 'forbidden']);
  });

  /** A scaler that sees `state`, and notes its steps and the errors in its warnings. */
  function watching(replicas: number, seen: View | undefined) {
    const state = { replicas, seen, now: 0, steps: [] as Step[], errors: [] as unknown[] };
    const ignore = (): void => undefined;
    const warn = ({ error }: { error?: unknown }): void => void state.errors.push(error);
    const scaler = new Scaler({
      readPods: async () => pods(state.replicas),
      readPod: deleted,
      acceptors: {
        look: async (_, asksEach) => {
          if (state.seen === undefined) throw new Error('another secret');
          return asksEach === true ? state.seen : { ...state.seen, unready: [] };
        },
        change: async (_, __, step) => (state.steps.push(step), configuration('123')),
      },
      clock: { now: () => state.now },
      log: { debug: ignore, info: ignore, warn, error: ignore, fatal: ignore },
    });
    return { scaler, state };
  }

  test('leaves the scaler not ready while no member answers it, unless the cluster is stopped', async () => {
    const { scaler, state } = watching(3, undefined);
    const after = async (changes: Partial<typeof state>): Promise<string | undefined> => {
      Object.assign(state, changes);
      await scaler.round();
      return scaler.trouble;
    };
    expect(await after({})).toBe('another secret');
    expect(await after({ seen: view('123') })).toBeUndefined();
    expect(await after({ seen: undefined })).toBe('another secret');
    expect(await after({ replicas: 0 })).toBeUndefined();
  });

  test('asks who is ready before it answers a pod', async () => {
    expect(await ask(watching(3, view('123', { unready: '1' })).scaler, 3)).toEqual(['stay']);
  });

  test.each([
    ['begins no step that needs a pod that was just let go', '1', 0],
    ['begins a step that can do without that pod', '', 1],
  ])('%s', async (_, down, count) => {
    const { scaler, state } = watching(5, view('12345', { down }));
    expect(await ask(scaler, 3)).toEqual(['go']);
    state.replicas = 3;
    await scaler.round();
    expect(state.steps).toHaveLength(count);
    state.now = 11_000;
    await scaler.round();
    expect(state.steps).toHaveLength(count + 1);
  });

  test('refuses a scale-down after which a quorum needs every member, and says so once', async () => {
    const { scaler, state } = watching(4, view('12345', { quorum: 'sizes:4,2' }));
    for (state.now of [0, 5_000]) await scaler.round();
    expect(state.steps).toEqual([]);
    expect(state.errors).toEqual([expect.stringMatching(/sizes:4,2 would need all 4 .* quorum set majority/)]);
    // Control.
    Object.assign(state, { seen: view('12345'), now: 10_000 });
    await scaler.round();
    expect(state.steps).toEqual([{ add: [], remove: [5] }]);
  });

  test('says again why it refuses a scale-down that was taken back and then repeated', async () => {
    const { scaler, state } = watching(4, view('12345', { quorum: 'sizes:4,2' }));
    for (state.replicas of [4, 5, 4]) {
      await scaler.round();
      state.now += 10_000;
    }
    expect(state.errors).toHaveLength(2);
  });
});

describe('a node that is gone', () => {
  const AFTER_MS = 300_000;
  const podPath = (id: number): string => `pods/set-${id}`;
  const claimPath = (id: number): string => `persistentvolumeclaims/data-set-${id}`;
  const [POD, CLAIM, VOLUME, NODE] = [podPath(3), claimPath(3), 'persistentvolumes/v3', 'nodes/n3'];
  const FORBIDDEN = { status: 403, body: { reason: 'Forbidden', message: 'forbidden' } };

  const found = (body: object): Answer => ({ status: 200, body });
  const podOf = (id: number, { reason = 'Unschedulable', metadata = {}, spec = {} } = {}): Answer =>
    found({
      metadata: { uid: `pod-${id}`, ...metadata },
      spec: { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: `data-set-${id}` } }], ...spec },
      status: { conditions: [{ type: 'PodScheduled', status: 'False', reason }] },
    });
  const claimOf = (id: number, metadata = {}, spec: object = { volumeName: `v${id}` }): Answer =>
    found({
      metadata: { uid: `claim-${id}`, annotations: { 'volume.kubernetes.io/selected-node': `n${id}` }, ...metadata },
      spec,
    });
  /** Each list of values is one term. */
  const volumeAt = (terms: string[][], operator = 'In'): Answer => {
    const nodeSelectorTerms = terms.map((values) => ({ matchExpressions: [{ key: 'any', operator, values }] }));
    return found({ spec: { nodeAffinity: { required: { nodeSelectorTerms } } } });
  };

  /** A scaler, and an API server at which the pods of `stranded` wait for disks on deleted nodes. */
  class World {
    /** By the end of the path, or by the method and that. */
    readonly answers = new Map<string, Answer>();
    readonly deleted: [string, object | undefined][] = [];
    readonly steps: Step[] = [];
    readonly lines: string[] = [];
    view: View | undefined;
    replicas: number;
    change = async (): Promise<Configuration> => configuration('123');
    #now = 0;
    #scaler: Scaler;

    constructor(ids = '123', stranded = '3', isOn = true) {
      this.view = view(ids, { down: stranded });
      this.replicas = ids.length;
      for (const id of digits(stranded)) {
        this.answers.set(podPath(id), podOf(id)).set(claimPath(id), claimOf(id));
        this.answers.set(`persistentvolumes/v${id}`, volumeAt([[`n${id}`]]));
      }
      this.#scaler = this.restart(isOn);
    }

    restart(isOn = true): Scaler {
      const api: Api = async (method, path, body) => {
        const key = path.split('/').slice(-2).join('/');
        const answer = this.answers.get(`${method} ${key}`) ?? this.answers.get(key);
        if (method === 'DELETE' && answer?.status === 200 && this.answers.delete(key)) this.deleted.push([key, body]);
        return answer ?? { status: 404, body: { reason: 'NotFound' } };
      };
      const write = (_: object, message: string): void => void this.lines.push(message);
      const log = { debug: write, info: () => undefined, warn: write, error: write, fatal: write };
      const clock = { now: () => this.#now };
      const acceptors = {
        look: async () => this.view ?? Promise.reject<View>(new Error('no member answers')),
        change: (_: Pods, __: View, step: Step) => (this.steps.push(step), this.change()),
      };
      const gone = isOn ? new GoneNodes(AFTER_MS, { api, clock, log }) : undefined;
      return (this.#scaler = new Scaler({
        readPods: async () => pods(this.replicas),
        readPod: deleted,
        acceptors,
        gone,
        clock,
        log,
      }));
    }

    /** A round after each of these times. Resolves with all that was deleted so far. */
    async after(...times: number[]): Promise<string[]> {
      for (const ms of times) {
        this.#now += ms;
        await this.#scaler.round();
      }
      return this.deleted.map(([key]) => key);
    }
  }

  test('makes the scaler delete the claim and then the pod, by their uids, after the whole wait and once', async () => {
    const world = new World();
    expect(await world.after(0, AFTER_MS - 1)).toEqual([]);
    await world.after(1, 0, AFTER_MS);
    expect(world.deleted).toEqual([
      [CLAIM, { preconditions: { uid: 'claim-3' } }],
      [POD, { preconditions: { uid: 'pod-3' } }],
    ]);
    expect(world.lines).toEqual([
      'the node of an acceptor is gone: the scaler waits',
      'the node of an acceptor is gone: the scaler deletes its claim and its pod',
    ]);
  });

  const deleting = { deletionTimestamp: '2026-01-01T00:00:00Z' };
  test.each<[string, string, Answer]>([
    ['the node exists, ready or not', NODE, found({ status: { conditions: [{ type: 'Ready', status: 'Unknown' }] } })],
    ['nodes may not be read', NODE, FORBIDDEN],
    ['a 404 is not from the API server', NODE, { status: 404, body: {} }],
    ['the pod has a node', POD, podOf(3, { spec: { nodeName: 'n4' } })],
    ['the scheduler has not tried the pod', POD, podOf(3, { reason: 'SchedulingGated' })],
    ['the pod is being deleted', POD, podOf(3, { metadata: deleting })],
    ['the claim is being deleted', CLAIM, claimOf(3, deleting)],
    ['the claim names no node', CLAIM, claimOf(3, { annotations: {} })],
    ['the claim is not bound', CLAIM, claimOf(3, {}, {})],
    ['volumes may not be read', VOLUME, FORBIDDEN],
    ['the volume can follow within a zone', VOLUME, volumeAt([['zone-a']])],
    ['the volume can follow anywhere', VOLUME, found({ spec: {} })],
    ['the volume names a second node', VOLUME, volumeAt([['n3', 'n4']])],
    ['the volume has a term for a second node', VOLUME, volumeAt([['n3'], ['n4']])],
    ['the volume only excludes the node', VOLUME, volumeAt([['n3']], 'NotIn')],
    ['the claim is another one by the time of the deletion', `DELETE ${CLAIM}`, { status: 409, body: {} }],
  ])('deletes nothing if %s', async (_, key, answer) => {
    const world = new World();
    world.answers.set(key, answer);
    expect(await world.after(0, AFTER_MS, AFTER_MS)).toEqual([]);
  });

  const withFirst = (changes: Partial<Standing>): View => {
    const { standings, ...rest } = view('12345', { down: '3' });
    return { ...rest, standings: standings.map((each, at) => (at === 0 ? { ...each, ...changes } : each)) };
  };
  test.each<[string, View]>([
    ['the acceptor answers', view('12345')],
    ['a spare answers in its place', view('12345', { empty: '3' })],
    ['the acceptor is no member', view('1245')],
    ['another is down', view('12345', { down: '13' })],
    ['another is a spare', view('12345', { down: '3', empty: '1' })],
    ['another copies logs', view('12345', { down: '3', copying: '1' })],
    ['another does not speak', withFirst({ speaks: false })],
    ['another is in a later configuration', withFirst({ number: 2 })],
    ['a change is proposed', view('12345', { down: '3', next: '1234' })],
    ['a pod is still to be added', view('1234', { down: '3' })],
  ])('deletes nothing while %s', async (_, seen) => {
    const world = new World('12345');
    world.view = seen;
    expect(await world.after(0, AFTER_MS)).toEqual([]);
    // Control.
    world.view = view('12345', { down: '3' });
    expect(await world.after(0, AFTER_MS)).toEqual([CLAIM, POD]);
  });

  test('deletes nothing if the others are no quorum, and says so once', async () => {
    const world = new World('123', '23');
    expect(await world.after(0, AFTER_MS, 0)).toEqual([]);
    expect(world.lines.filter((line) => line.includes('its claim is kept'))).toHaveLength(1);
  });

  test('deletes nothing without the setting', async () => {
    expect(await new World('123', '3', false).after(0, AFTER_MS)).toEqual([]);
  });

  test('deletes nothing for a member that runs elsewhere', async () => {
    const world = new World('1239', '9');
    world.replicas = 3;
    expect(await world.after(0, AFTER_MS)).toEqual([]);
  });

  test('deletes nothing while a pod that was let go may still answer', async () => {
    const world = new World('12345');
    const scaler = world.restart();
    await world.after(0);
    void scaler.mayStop(1);
    expect(await world.after(AFTER_MS)).toEqual([]);
    expect(await world.after(11_000)).toEqual([CLAIM, POD]);
  });

  test('deletes nothing while a step is in flight that the view does not show', async () => {
    const world = new World();
    world.change = () => new Promise(() => undefined);
    world.replicas = 4;
    await world.after(0);
    world.replicas = 3;
    expect(await world.after(AFTER_MS)).toEqual([]);
  });

  test.each<[string, (world: World) => unknown]>([
    ['the node was back', ({ answers }) => answers.set(NODE, found({}))],
    ['the pod was another one', ({ answers }) => answers.set(POD, podOf(3, { metadata: { uid: 'other' } }))],
    ['the claim was another one', ({ answers }) => answers.set(CLAIM, claimOf(3, { uid: 'other' }))],
    ['the API server has failed', ({ answers }) => answers.set(NODE, { status: 500, body: {} })],
    ['no member has answered', (world) => (world.view = undefined)],
    ['the cluster was stopped', (world) => (world.replicas = 0)],
  ])('is waited for anew if %s meanwhile', async (_, disturb) => {
    const world = new World();
    await world.after(0);
    disturb(world);
    await world.after(AFTER_MS - 1);
    world.answers.set(POD, podOf(3)).set(CLAIM, claimOf(3)).delete(NODE);
    Object.assign(world, { view: view('123', { down: '3' }), replicas: 3 });
    expect(await world.after(1, AFTER_MS - 1)).toEqual([]);
    expect(await world.after(1)).toEqual([CLAIM, POD]);
  });

  test('is handled after the one before it is replaced, also across a restart', async () => {
    const world = new World('12345', '34');
    expect(await world.after(0, AFTER_MS, 0)).toEqual([CLAIM, POD]);
    world.answers.set(POD, podOf(3)).set(CLAIM, claimOf(3, { uid: 'new', annotations: {} }, {}));
    world.restart();
    for (const state of [{ down: '34' }, { down: '4', empty: '3' }, { down: '4', copying: '3' }]) {
      world.view = view('12345', state);
      expect(await world.after(0, AFTER_MS)).toEqual([CLAIM, POD]);
    }
    world.view = view('12345', { down: '4' });
    expect(await world.after(0)).toEqual([CLAIM, POD, claimPath(4), podPath(4)]);
  });

  test('has its spare taken in at once, but no spare of a claim that the scaler has not deleted', async () => {
    const world = new World();
    await world.after(0, AFTER_MS, 0);
    expect(world.steps).toEqual([]);
    // The old disk is back, so the next empty one has the usual wait.
    const other = new World();
    await other.after(0, AFTER_MS);
    other.view = view('123');
    await other.after(0);
    for (const each of [world, other]) {
      each.view = view('123', { empty: '3' });
      await each.after(0);
    }
    expect([world.steps, other.steps]).toEqual([[{ add: [], remove: [], replace: [3] }], []]);
  });

  test('does not keep a scaler without the rights from scaling, and it says so once', async () => {
    const world = new World();
    world.answers.set(NODE, FORBIDDEN);
    await world.after(0, AFTER_MS);
    world.replicas = 4;
    await world.after(0);
    expect(world.steps).toEqual([{ add: [4], remove: [] }]);
    expect(world.lines).toEqual(['the scaler cannot replace an acceptor whose node is gone']);
  });
});

describe('a look', () => {
  /** `views`: what acceptors 1, 2 and 3 see; undefined for one that does not answer. */
  async function look(...views: (View | undefined)[]): Promise<{ seen: View; open: number[] }> {
    const open = new Set<number>();
    const connect = (address: string): Connection => {
      const id = 1 + [1, 2, 3].findIndex((each) => addressOf(pods(3), each) === address);
      open.add(id);
      const unary = async (): Promise<object> => {
        const { present, proposed, standings } = views[id - 1] ?? (await Promise.reject<View>(new Error('refused')));
        return {
          history: [writeConfiguration(present)],
          proposed: proposed && writeConfiguration(proposed),
          standing: writeStanding(standings.find(({ acceptor }) => acceptor === id)!),
          others: standings.filter(({ acceptor }) => acceptor !== id).map(writeStanding),
        };
      };
      return { address, unary, close: () => open.delete(id) } as unknown as Connection;
    };
    return { seen: await new Acceptors('0', {}, connect).look(pods(3)), open: [...open] };
  }

  test('goes past a member that is cut off from the others', async () => {
    const { seen, open } = await look(view('123', { down: '23' }), view('123', { down: '1', next: '1234' }));
    expect([seen.standings.length, seen.proposed?.members.length, open]).toEqual([2, 4, [2]]);
  });

  const FOUND = 'found: acceptor 1 reaches proposer 1, and this start does not yet';
  test.each<[string, object | undefined, number[]]>([
    ['counts a member that is ready', { notReady: [], uptimeMs: 0 }, []],
    ['does not count one that is not found yet', { notReady: [FOUND], failedChecks: ['found'], uptimeMs: 30_000 }, [2]],
    [
      'counts one that is still not found after two minutes',
      { notReady: [FOUND], failedChecks: ['found'], uptimeMs: 120_000 },
      [],
    ],
    [
      'does not count one whose disk hangs',
      { notReady: ['disk: no sync'], failedChecks: ['disk'], uptimeMs: 120_000 },
      [2],
    ],
    ['does not count one that answers only the others', undefined, [2]],
  ])('%s', async (_, second, unready) => {
    const { present, standings } = view('12349', { down: '4' });
    const [standing, ...others] = standings.map(writeStanding);
    const open = new Set<object>();
    const connect = (address: string): Connection => {
      const unary = async ({ path }: { path: string }): Promise<object> => {
        if (!path.endsWith('/Status')) return { history: [writeConfiguration(present)], standing, others };
        const process = [{ notReady: [] }, second, { notReady: [] }][Number(/\d/.exec(address)) - 1];
        return process === undefined ? Promise.reject(new Error('refused')) : { process };
      };
      const connection: object = { address, unary, close: () => open.delete(connection) };
      open.add(connection);
      return connection as Connection;
    };
    const seen = await new Acceptors('0', {}, connect).look(pods(4), true);
    expect([seen.unready, open.size]).toEqual([unready, 1]);
  });

  test('is followed by a change that proposers and learners can hold back', async () => {
    const [seen, next] = [view('123'), view('123', { next: '1234' }).proposed!];
    const [standing, ...others] = seen.standings.map(writeStanding);
    const [history, successor] = [[writeConfiguration(seen.present)], writeConfiguration(next)];
    const requests: object[] = [];
    const unary = (_: unknown, request: object): Promise<object> => {
      requests.push(request);
      return Promise.resolve({ history, standing, others, successor, chosen: successor });
    };
    const acceptors = new Acceptors('0', {}, (address) => ({ address, unary }) as unknown as Connection);
    await acceptors.change(pods(4), await acceptors.look(pods(4)), { add: [4], remove: [] });
    expect(requests.at(-1)).toMatchObject({ successor, ifReached: true });
  });

  test.each<[string, State | undefined, number]>([
    ['one that leaves', {}, 4],
    ['one that stays, if those that leave are down', undefined, 1],
    ['one that stays, if those that leave still copy logs', { copying: '45' }, 1],
    ['one that stays, if those that leave see no quorum of those that stay', { down: '12' }, 1],
  ])('is followed by a removal that is made by %s', async (_, ofLeaving, maker) => {
    const successor = writeConfiguration(view('12345', { next: '123' }).proposed!);
    const makers: string[] = [];
    const connectTo = (address: string): Connection => {
      const id = Number(/\d/.exec(address)?.[0]);
      const unary = async (_method: unknown, request: object): Promise<object> => {
        if (id > 3 && ofLeaving === undefined) throw new Error('down');
        if ('ifReached' in request) makers.push(address);
        const { present, standings } = view('12345', id > 3 ? ofLeaving : {});
        const standing = writeStanding(standings.find(({ acceptor }) => acceptor === id)!);
        const others = standings.filter(({ acceptor }) => acceptor !== id).map(writeStanding);
        return { history: [writeConfiguration(present)], standing, others, successor, chosen: successor };
      };
      return { address, unary, close: () => undefined } as unknown as Connection;
    };
    const acceptors = new Acceptors('0', {}, connectTo);
    await acceptors.change(pods(3), await acceptors.look(pods(3)), { add: [], remove: [4, 5] });
    expect(makers).toEqual([addressOf(pods(3), maker)]);
  });

  test('takes a view without a quorum if no member has a better one', async () => {
    const { seen, open } = await look(view('123', { down: '23' }), undefined, view('123', { down: '12' }));
    expect([seen.standings.map(({ acceptor }) => acceptor), open]).toEqual([[1], [1]]);
  });
});
