/**
 * `npm run bench -- scale` measures what another learner, acceptor or store gains, and what it costs the other members.
 * It produces the tables of docs/run/performance.md.
 */
import { mkdtempSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster, ClusterOptions, Member } from '../../services/local/cluster.ts';
import { idsUpTo, ROLES } from '../../services/local/layout.ts';
import { processIo } from '../../services/cli/io.ts';
import { run as runSynodctl } from '../../services/cli/program.ts';
import { faults } from '#shared/client/faults.ts';
import { storeLog } from '#shared/kv/log.ts';
import { markdown } from './compare-report.ts';
import { noCase } from './options.ts';
import type { BenchOptions } from './options.ts';
import { GETS, PUTS, putsOf, Store, underCalls, underWatches } from './scale-load.ts';
import type { Caller, Measured, Timing } from './scale-load.ts';
import { median } from './histogram.ts';
import { timeQuietPuts } from './quiet-tenant.ts';
import { cpuUsOf } from './resources.ts';
import { Target } from './target.ts';
import { unlessAborted, wait } from './workers.ts';

interface Run {
  readonly directory: string;
  readonly timing: Timing;
  readonly signal: AbortSignal;
  readonly say: (line: string) => void;
}

/** Puts per second in fixed-rate loads. The rate is low enough for two cores to run four learners. */
const RATE = 2_000;
const IN_FLIGHT = 1_000;
/** The number of connections to each learner. */
const CONNECTIONS = 5;
/** The timing of a cluster's first load, long enough for V8 to optimise the per-call code. */
const FIRST: Timing = { warmUpSeconds: 2, seconds: 0.5 };

const PARTS = { learners: learnersTable, roles: rolesTable, stores: storesTable, groups: groupsTable };

/**
 * Runs the selected parts and returns their tables as Markdown. Rejects if a call fails, or an acknowledged write did
 * not take effect exactly once.
 */
export async function measureScale(
  directory: string,
  { seconds, only }: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<string[]> {
  const lines = [`${availableParallelism()} cores, Node ${process.versions.node}, ${seconds} s for each figure.`];
  const run = { directory, signal, say, timing: { warmUpSeconds: 0.5, seconds } };
  const parts = Object.entries(PARTS).filter(([name]) => only?.test(name) ?? true);
  if (parts.length === 0) throw noCase(only);
  for (const [, part] of parts) lines.push('', ...(await part(run)));
  return lines;
}

async function learnersTable(run: Run): Promise<string[]> {
  const columns: Column[] = [];
  for (const learners of [1, 2, 3, 4]) {
    run.say(`Learners: ${learners} …`);
    columns.push(await withCluster(run, { learners }, (cluster) => learnersColumn(cluster, run.timing)));
  }
  return tableOf(['learners', '1', '2', '3', '4'], columns);
}

async function learnersColumn(cluster: Cluster, timing: Timing): Promise<Column> {
  const store = defaultStore(cluster);
  const { length } = store.addresses;
  await underCalls(cluster, callersOf(store, 100), PUTS, FIRST);
  const paced = (addresses: readonly string[]): Promise<Measured> => {
    const callers = addresses.map((address) => ({ store, address, pace: { perSecond: RATE / addresses.length } }));
    return underCalls(cluster, callers, PUTS, timing);
  };
  const atOne = await paced(store.addresses.slice(0, 1));
  const atAll = length === 1 ? atOne : await paced(store.addresses);
  const [id] = await leadersOf(cluster, 1);
  const leader = (member: Member): boolean => member.role === 'proposer' && member.id === id;
  const gets = await underCalls(cluster, callersOf(store, 250 * length), GETS, { ...timing, warmUpSeconds: 2 });
  return [
    ['puts a second, all sent to one learner', atOne.perSecond],
    ['… leader, µs per put', atOne.each('cpuUs', leader)],
    ['… leader, socket writes per 100 puts', 100 * atOne.each('writes', leader)],
    ['… leader, bytes sent per put', atOne.each('bytes', leader)],
    ['… all acceptors, µs per put', atOne.each('cpuUs', is('acceptor'))],
    ['… each learner, µs per put', atOne.each('cpuUs', is('learner')) / length],
    ['puts a second, spread over the learners', atAll.perSecond],
    ['… leader, µs per put', atAll.each('cpuUs', leader)],
    ['… all acceptors, µs per put', atAll.each('cpuUs', is('acceptor'))],
    ['linearizable gets a second, 250 in flight at each', gets.perSecond],
    ['… all learners, µs per get', gets.each('cpuUs', is('learner'))],
    ['… all acceptors, µs per get', gets.each('cpuUs', is('acceptor'))],
    ['… all acceptors, writes per 100 gets', 100 * gets.each('writes', is('acceptor'))],
    ['… all proposers, µs per get', gets.each('cpuUs', is('proposer'))],
  ];
}

async function rolesTable(run: Run): Promise<string[]> {
  const rows: string[][] = [];
  for (const acceptors of [3, 5]) {
    run.say(`Acceptors: ${acceptors} …`);
    await withCluster(run, { acceptors }, async (cluster) => {
      const store = defaultStore(cluster);
      const timing = { ...run.timing, warmUpSeconds: FIRST.warmUpSeconds };
      const all = {
        'put, 1,000 in flight': await underCalls(cluster, callersOf(store, IN_FLIGHT), PUTS, timing),
        'linearizable get, 1,000 in flight': await underCalls(cluster, callersOf(store, IN_FLIGHT), GETS, timing),
        'watch event, 1,000 watchers of one key': await underWatches(cluster, store, run.timing),
      };
      for (const [name, { each, perSecond }] of Object.entries(all)) {
        const total = each('cpuUs', () => true);
        const shares = ROLES.map((role) => `${((100 * each('cpuUs', is(role))) / total).toFixed(0)} %`);
        rows.push([name, String(acceptors), figure(perSecond), figure(total), ...shares]);
      }
    });
  }
  return markdown(['work', 'acceptors', 'a second', 'µs each', ...ROLES.map((role) => `in ${role}s`)], rows);
}

/** The group of each learner, in the order of their ids. */
const GROUPS = ['default', 'default', 'default', 'other', 'other', 'other'];
/** The heavy loads. `inFlight` is the total number of puts in flight, and `connections` is per learner. */
const FLOODS = [
  { values: '256 B', calls: putsOf(256), inFlight: 1_000, connections: 30 },
  { values: '10 KB', calls: putsOf(10_000), inFlight: 300, connections: 10 },
] as const;
type Flood = (typeof FLOODS)[number];
/** How often the floods of the two groups alternate. The median of the rounds is reported. */
const ROUNDS = 3;

/**
 * Measures how well groups isolate a lightly used store (the default one) from a flooded store. One flooded store
 * shares its learners, and the other is alone in a second group.
 */
function groupsTable(run: Run): Promise<string[]> {
  run.say('Two groups of three learners …');
  return withCluster(run, { learners: GROUPS.length, groups: GROUPS }, async (cluster) => {
    const create = (group: string): Promise<Store> =>
      createStore(cluster, run.signal, `in-${group}`, '--group', group, '--quota', '32GiB');
    const [near, far] = [await create('default'), await create('other')];
    const address = defaultStore(cluster).addresses[0] as string;
    const timing = { ...run.timing, warmUpSeconds: 1 };
    const isNear = ({ role, id }: Member): boolean => role === 'learner' && GROUPS[id - 1] === 'default';
    const isFar = (member: Member): boolean => member.role === 'learner' && !isNear(member);
    for (const store of [near, far]) await underCalls(cluster, callersOf(store, IN_FLIGHT), PUTS, FIRST);
    const aloneMs = await timeQuietPuts({ address, ...timing, warmUpSeconds: FIRST.warmUpSeconds });
    const idleUs = await measureIdle(cluster, run.timing.seconds);
    const flood = (store: Store, { calls, inFlight, connections }: Flood, seconds: number): Promise<Measured> =>
      underCalls(cluster, callersOf(store, inFlight, connections), calls, { ...timing, seconds });
    const quietMs = async (store: Store, load: Flood): Promise<number> =>
      (await Promise.all([timeQuietPuts({ address, ...timing }), flood(store, load, timing.seconds + 1)]))[0];
    // Measure CPU time first, while the default group is idle: after a flood, its learners would still be saving and
    // collecting garbage.
    const costs: Measured[] = [];
    for (const load of FLOODS) costs.push(await flood(far, load, 3 * timing.seconds));
    const columns: Column[] = [];
    for (const [at, load] of FLOODS.entries()) {
      const { perSecond, each } = costs[at] as Measured;
      const usPerPut = (isMeant: (member: Member) => boolean): number =>
        each('cpuUs', isMeant) - idleUs(isMeant) / perSecond;
      const rounds: (readonly [near: number, far: number])[] = [];
      while (rounds.length < ROUNDS) rounds.push([await quietMs(near, load), await quietMs(far, load)]);
      const [nearMs, farMs] = [median(rounds.map(([ms]) => ms)), median(rounds.map(([, ms]) => ms))];
      columns.push([
        ['puts a second', perSecond],
        ['µs per put at a learner that holds the store', usPerPut(isFar) / 3],
        ['… at one that does not', usPerPut(isNear) / 3],
        ['… the second in % of the first', (100 * usPerPut(isNear)) / usPerPut(isFar)],
        ['… at each acceptor', usPerPut(is('acceptor')) / 3],
        ['… at the proposers together', usPerPut(is('proposer'))],
        ['a quiet store’s median put, ms: without a flood', aloneMs],
        ['… with the flood in the other group', farMs],
        ['… with the flood in its own group', nearMs],
        ['… the third divided by the second', nearMs / farMs],
      ]);
    }
    return tableOf(
      ['flood', ...FLOODS.map(({ values, inFlight }) => `${values}, ${figure(inFlight)} in flight`)],
      columns,
    );
  });
}

/**
 * Measures the idle cluster. Returns a function that gives the selected members' CPU time per second, in microseconds.
 */
async function measureIdle(
  cluster: Cluster,
  seconds: number,
): Promise<(isMeant: (member: Member) => boolean) => number> {
  const look = (): number[] => cluster.members.map(({ role, id }) => cpuUsOf(cluster.pid(role, id)));
  // Wait for the saving, trimming and garbage collection that continue after a load.
  await wait(10_000);
  const before = look();
  await wait(1_000 * seconds);
  const used = look().map((us, at) => (us - (before[at] as number)) / seconds);
  return (isMeant) =>
    cluster.members.reduce((sum, member, at) => sum + (isMeant(member) ? (used[at] as number) : 0), 0);
}

/** The timeouts for high-latency networks that docs/run/deploy.md recommends. */
const FAR = ['--round-timeout', '5s', '--peer-silence-min', '3s'];

/**
 * The loads of the stores table, tuned so that a two-core machine is not the bottleneck. Small values are limited by
 * the injected network delay. Large values are limited by the batches that a store's leader may have in flight, which
 * is lowered from four to one.
 */
const STORE_LOADS = [
  { values: '64 B', calls: PUTS, settings: [], delayMs: 25, clients: 20, stores: [1, 2, 5, 10] },
  {
    values: '64 KiB, `--pipeline 1`',
    calls: putsOf(64 * 1024),
    settings: ['--pipeline', '1', ...FAR],
    delayMs: 75,
    clients: 40,
    stores: [1, 2],
  },
] as const;

async function storesTable(run: Run): Promise<string[]> {
  const rows: string[][] = [];
  const notes: string[] = [];
  for (const { values, calls, settings, delayMs, clients, stores: counts } of STORE_LOADS) {
    const proposers = Math.max(...counts);
    run.say(`Stores and proposers: ${proposers} …`);
    await withCluster(run, { proposers, faults: true, roleArguments: { proposer: settings } }, async (cluster) => {
      const stores = await createStores(cluster, proposers, run.signal);
      notes.push(
        `${proposers} stores were first led by proposers ${(await leadersOf(cluster, proposers)).join(', ')}.`,
      );
      for (const id of idsUpTo(proposers))
        await synodctl(cluster, run.signal, 'leader', 'move', storeLog(id), String(id));
      await delay(cluster, delayMs);
      const timing = { ...run.timing, warmUpSeconds: delayMs / 100 };
      const perSecond = async (some: readonly Store[], each: number): Promise<string> => {
        const callers = some.flatMap((store) => callersOf(store, each, 1));
        return figure((await underCalls(cluster, callers, calls, timing)).perSecond);
      };
      for (const count of counts) {
        const separate = await perSecond(stores.slice(0, count), clients);
        const together = count === 1 ? separate : await perSecond(stores.slice(0, 1), count * clients);
        rows.push([values, `${delayMs} ms`, String(count), String(count * clients), separate, together]);
      }
      const leaders = (await leadersOf(cluster, proposers)).join(', ');
      notes.push(`They were moved, and in the end led by ${leaders}.`);
    });
  }
  const head = ['values', 'delay', 'stores', 'clients', 'puts a second', 'the same clients on one store'];
  return [...markdown(head, rows), '', notes.join(' ')];
}

/** Creates stores until there are `count`, including the default one, and writes to each so that it has a leader. */
async function createStores(cluster: Cluster, count: number, signal: AbortSignal): Promise<Store[]> {
  const stores = [defaultStore(cluster)];
  while (stores.length < count) stores.push(await createStore(cluster, signal, `store-${stores.length + 1}`));
  const callers = stores.flatMap((store) => callersOf(store, 20, 1));
  await underCalls(cluster, callers, PUTS, FIRST);
  return stores;
}

async function createStore(cluster: Cluster, signal: AbortSignal, ...words: string[]): Promise<Store> {
  const created = await synodctl(cluster, signal, 'store', 'create', ...words);
  return new Store((JSON.parse(created) as { urls: string[] }).urls.map((url) => new URL(url).host));
}

/**
 * Delays every message between roles at its sender, in order and without jitter. Messages of clients are not delayed.
 */
async function delay({ members }: Cluster, ms: number): Promise<void> {
  const peers = ROLES.map((role) => ({ role, id: undefined }));
  const action = { kind: 'delay', ms, jitterMs: 0 } as const;
  await Promise.all(members.map(({ grpc }) => faults.add(grpc, { id: 'wide', action, peers, direction: 'out' })));
}

/** Runs a synodctl command with `--json`, and returns its output. */
async function synodctl(cluster: Cluster, signal: AbortSignal, ...words: string[]): Promise<string> {
  const lines: string[] = [];
  const endpoints = cluster.members.map(({ role, grpc }) => `${role}=${grpc}`).join(',');
  // Use an empty environment, because the shell's variables may point to a real cluster.
  const io = { ...processIo(signal), env: {}, out: (line: string) => void lines.push(line) };
  const code = await runSynodctl([...words, '--json', '--endpoints', endpoints], io);
  if (code !== 0) throw new Error(`synodctl ${words.join(' ')} ended with code ${code}: ${lines.join(' ')}`);
  return lines.join('\n');
}

/** Returns the ids of the proposers that lead stores 1 to `stores`. */
async function leadersOf(cluster: Cluster, stores: number): Promise<(number | undefined)[]> {
  const target = new Target(cluster);
  return Promise.all(idsUpTo(stores).map((number) => target.leader(storeLog(number)))).finally(() => target.close());
}

async function withCluster<T>(
  { directory, signal }: Run,
  shape: Partial<ClusterOptions>,
  use: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  const cluster = await startCluster({
    data: mkdtempSync(join(directory, 'data-')),
    portBase: 'free',
    signal,
    ...shape,
  });
  return unlessAborted(signal, use(cluster)).finally(() => cluster.stop());
}

const defaultStore = ({ members }: Cluster): Store => new Store(members.flatMap(({ etcd }) => etcd ?? []));
const is = (role: Member['role']) => (member: Member) => member.role === role;

/** Spreads `inFlight` calls over connections to all of a store's learners. */
function callersOf(store: Store, inFlight: number, connections = CONNECTIONS): Caller[] {
  const pace = { inFlight: Math.ceil(inFlight / connections / store.addresses.length) };
  return store.addresses.flatMap((address) => Array.from({ length: connections }, () => ({ store, address, pace })));
}

/** One column of a table: each row's name and value. */
type Column = readonly (readonly [name: string, value: number])[];

function tableOf(head: readonly string[], columns: readonly Column[]): string[] {
  const rows = (columns[0] ?? []).map(([name], at) => [name, ...columns.map((each) => figure(each[at]?.[1] ?? NaN))]);
  return markdown(head, rows);
}

const figure = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 3 });
