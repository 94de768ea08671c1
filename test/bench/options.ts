/** The command line of the benchmark. */
import { parseArgs } from 'node:util';
import { SynodError } from '#shared/base/errors.ts';

export interface BenchOptions {
  readonly what:
    | 'all'
    | 'memory'
    | 'disks'
    | 'keys'
    | 'trace'
    | 'fast'
    | 'copy'
    | 'against'
    | 'tls'
    | 'server'
    | 'compare'
    | 'replace'
    | 'backup'
    | 'scale';
  /** For `against`: the directory of the other version. */
  readonly other: string | undefined;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  /** For `compare`: the seconds of warm-up puts before the first case. */
  readonly firstWarmUpSeconds: number;
  readonly only: RegExp | undefined;
  readonly quick: boolean;
  readonly json: boolean;
  /** Also print the performance goals, and the detailed figures behind them. */
  readonly goals: boolean;
  readonly out: string | undefined;
  readonly profile: boolean;
  /** Where the cluster's temporary data goes, which selects the disk that is measured. */
  readonly directory: string;
  readonly via: 'leader' | 'all';
  readonly processes: number;
  readonly failovers: number;
  /** For `replace`: the number of replacements, of logs in total, and of logs that are written continuously. */
  readonly replacements: number;
  readonly logs: number;
  readonly used: number;
  /** For `memory`: the numbers of writes at which memory is compared, and the number of puts per call. */
  readonly from: number;
  readonly to: number;
  readonly batch: number;
  /** For `keys`: the size of a value. */
  readonly valueBytes: number;
  /** For `disks`: the duration of the run. */
  readonly minutes: number;
  /** For benchmarks that compare two sides: the number of pairs of runs per case. */
  readonly pairs: number;
  /** For `fast` and `compare`: the path of the plot. */
  readonly svg: string | undefined;
  /** For `compare`: the path of an installed etcd server. */
  readonly etcd: string | undefined;
  /** For `backup`: the size of the store to restore, and the path of an installed etcdutl. */
  readonly megabytes: number;
  readonly etcdutl: string | undefined;
  /** For `compare`: use mutual TLS on both sides, for clients and between members. */
  readonly tls: boolean;
  /** For `compare`: run Synod as three hosts, each one `synod node` process. */
  readonly node: boolean;
  /** For `compare`: the program that generates puts. `etcd` means etcd's tools/benchmark. */
  readonly generator: 'own' | 'etcd';
  /** For `compare`: the number of keys from which puts and gets pick. */
  readonly keys: number;
}

export const HELP = `npm run bench -- [memory | disks | keys | trace | fast | copy | replace | backup | scale | server | tls | compare | against DIR] [flags]: how fast Synod is on this machine

Starts a temporary cluster, drives it through client processes, and prints proposals per second, latencies and the time of a failover.

  memory           instead: is memory flat from --from to --to writes, and are disks bounded? For plain values, and for puts
  disks            instead: do disks stay small while logs with limits are written as fast as possible?
  keys             instead: cost of a put, memory and restart with a store of --to keys, beside etcd (--only synod leaves it out)
  trace            instead: what does it cost to follow the trace of all roles? With and without, in pairs
  fast             instead: Fast Paxos beside Multi-Paxos, with messages delayed 5 ms each way, and 1 to 8 proposers on one log
  copy             instead: how long does an empty learner take to get the state of a log with --to commands?
  replace          instead: the gap in writes, and the throughput, while an acceptor that lost its disk is replaced
  backup           instead: puts with and without synod backup, and the restore of a large store; --only puts or restore
  scale            instead: what more learners, acceptors, stores and groups give and cost; --only learners, roles, stores or groups
  server           instead: what a call costs our gRPC server, beside grpc-js and node:http2
  tls              instead: what TLS costs: a cluster with it beside one without, under the same load in turn
  compare          instead: Synod beside a real etcd of three members, as Markdown and as a plot
  against DIR      instead: this version beside the built checkout in DIR, under the same load in turn
  --seconds N      how long each case is measured (default 5; 2 for scale; 1 with --quick; compare: 0.5 with --quick)
  --warm-up N      seconds of load before that (default 5; 1 with --quick; compare: 2, or 1 with --quick)
  --first-warm-up N  compare: seconds of puts before the first case (default 10; 3 with --quick); etcd gets a tenth of each warm-up
  --only TEXT      only cases whose name matches, such as "stream" or "unary 1 " (also: failover; memory: "values", "puts")
                   compare: put 1, put 10, put 100, put 1000, 10KB, 300KB, ten puts, txn, get 1, get 100, get 1000, list, pages,
                   delete, renewals, watchers, Propose, ProposeStream, steady, idle, ready, gap killed, gap vanished;
                   it is a regular expression, such as "^put 10$|gap"
  --quick          64 B only, one second each, one failover; compare: one pair for each row, without the gaps
  --goals          for developers: also the ratios to a bare gRPC server, processor time, memory, and which goals are reached
  --json           print the results as JSON instead of a table (not backup, scale, server)
  --out FILE       where the results go (default results/bench-TIME.json; not backup, scale, server)
  --data DIR       the disk to measure: a temporary directory is created in DIR (default results)
  --profile        have every role write a CPU profile (results/profile-TIME)
  --via WHOM       leader: clients find the leader; all: each process uses one proposer (default leader)
  --processes N    client processes (default 2)
  --failovers N    how often the leader is killed (default 5; 1 with --quick)
  --replacements N replace: the number of replacements (default 5; 1 with --quick)
  --logs N         replace: logs in all (default 99900: the limit, less room for Synod's own; 1000 with --quick)
  --used N         replace: logs that are written all the time (default 1000; 100 with --quick)
  --from N         memory: writes before the first memory reading (default 1000000)
  --to N           memory, copy, keys: writes in all (default 5000000; memory: 10000000)
  --value-bytes N  keys: the size of a value (default 200)
  --batch N        memory: puts in one transaction, up to 128; 1 for plain puts, which take longer (default 100)
  --minutes N      disks: the duration of the run (default 60)
  --pairs N        trace, backup, server, tls, against, compare: pairs of runs for each case (default 6; compare: 3)
  --svg FILE       fast, compare: where the plot goes (default: beside the results)
  --etcd PROGRAM   compare: an installed etcd (default: Go builds the version of test/etcd/go, once)
  --megabytes N    backup: the size of the store that is restored (default 1000; 20 with --quick)
  --etcdutl PROGRAM  backup: also restore the same keys with this etcdutl, from synodctl snapshot save --format etcd
  --tls            compare: mutual TLS on both sides, for clients and between members
  --node           compare: Synod as three hosts, each one synod node with all roles; idle also has the memory of a host
  --generator WHO  compare: own, or etcd: its tools/benchmark, which Go builds, generates the puts (default own)
  --keys N         compare: the number of keys that puts and gets pick from (default 200000)

The exit code is 0 if every run is valid: the log grew by exactly what was acknowledged. Speed never affects it.
`;

/** The default durations and numbers of pairs, for `compare` and for all other benchmarks. */
const OTHERS = { full: { seconds: 5, warmUp: 5, pairs: 6 }, quick: { seconds: 1, warmUp: 1, pairs: 6 } };
const COMPARE = { full: { seconds: 5, warmUp: 2, pairs: 3 }, quick: { seconds: 0.5, warmUp: 1, pairs: 1 } };

/** A store's default limit on the operations in one transaction. */
const BATCH_MAX = 128;

export function readOptions(argv: readonly string[]): BenchOptions | 'help' {
  const text = { type: 'string' } as const;
  const flag = { type: 'boolean' } as const;
  const { values, positionals } = parseArgs({
    args: [...argv],
    options: {
      seconds: text,
      only: text,
      out: text,
      data: text,
      via: text,
      processes: text,
      failovers: text,
      replacements: text,
      logs: text,
      used: text,
      from: text,
      to: text,
      'value-bytes': text,
      minutes: text,
      pairs: text,
      svg: text,
      etcd: text,
      etcdutl: text,
      megabytes: text,
      batch: text,
      'warm-up': text,
      'first-warm-up': text,
      quick: flag,
      tls: flag,
      node: flag,
      generator: text,
      keys: text,
      json: flag,
      goals: flag,
      profile: flag,
      help: flag,
    },
    allowPositionals: true,
  });
  if (values.help === true) return 'help';
  const [what = 'all', ...more] = positionals;
  const other = what === 'against' ? more.shift() : undefined;
  if (!isKind(what) || more.length > 0 || (what === 'against' && other === undefined))
    throw new SynodError('INVALID_ARGUMENT', `${JSON.stringify(positionals.join(' '))} is not expected; see --help`);
  const via = values.via ?? 'leader';
  if (via !== 'leader' && via !== 'all')
    throw new SynodError('INVALID_ARGUMENT', `--via must be leader or all, not ${JSON.stringify(via)}`);
  if (['backup', 'scale', 'server'].includes(what) && (values.json !== undefined || values.out !== undefined))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `${what} only prints tables: leave out --json and --out, and redirect its output`,
    );
  const { quick = false, tls = false, node = false, generator = 'own' } = values;
  if ((tls || node || (values.generator ?? values.keys) !== undefined) && what !== 'compare')
    throw new SynodError('INVALID_ARGUMENT', '--tls, --node, --generator and --keys are flags of compare; see --help');
  if (generator !== 'own' && generator !== 'etcd')
    throw new SynodError('INVALID_ARGUMENT', `--generator must be own or etcd, not ${JSON.stringify(generator)}`);
  const number = (name: string, given: string | undefined, preset: number, min: number, max = Infinity): number => {
    const value = given === undefined ? preset : Number(given);
    if (Number.isFinite(value) && value >= min && value <= max) return value;
    const end = max === Infinity ? 'on' : `to ${max}`;
    throw new SynodError(
      'INVALID_ARGUMENT',
      `--${name} must be a number from ${min} ${end}, not ${JSON.stringify(given)}`,
    );
  };
  const usual = (what === 'compare' ? COMPARE : OTHERS)[quick ? 'quick' : 'full'];
  return {
    what,
    other,
    via,
    quick,
    seconds: number('seconds', values.seconds, what === 'scale' && !quick ? 2 : usual.seconds, 0.1),
    warmUpSeconds: number('warm-up', values['warm-up'], usual.warmUp, 0),
    firstWarmUpSeconds: number('first-warm-up', values['first-warm-up'], quick ? 3 : 10, 0),
    only: values.only === undefined ? undefined : new RegExp(values.only, 'i'),
    json: values.json ?? false,
    goals: values.goals ?? false,
    out: values.out,
    profile: values.profile ?? false,
    directory: values.data ?? 'results',
    processes: number('processes', values.processes, 2, 1),
    failovers: number('failovers', values.failovers, quick ? 1 : 5, 1),
    replacements: number('replacements', values.replacements, quick ? 1 : 5, 1),
    logs: number('logs', values.logs, quick ? 1_000 : 99_900, 1),
    used: number('used', values.used, quick ? 100 : 1_000, 1),
    from: number('from', values.from, 1_000_000, 1_000),
    to: number('to', values.to, what === 'memory' ? 10_000_000 : 5_000_000, 2_000),
    batch: number('batch', values.batch, 100, 1, BATCH_MAX),
    minutes: number('minutes', values.minutes, 60, 0.1),
    pairs: number('pairs', values.pairs, usual.pairs, 1),
    svg: values.svg,
    etcd: values.etcd,
    etcdutl: values.etcdutl,
    megabytes: number('megabytes', values.megabytes, quick ? 20 : 1_000, 1, 1_800),
    tls,
    node,
    generator,
    valueBytes: Math.floor(number('value-bytes', values['value-bytes'], 200, 1, 1_000_000)),
    keys: Math.floor(number('keys', values.keys, 200_000, 1_000, 10_000_000)),
  };
}

/** The error for an `--only` that leaves nothing to measure. */
export function noCase(only: RegExp | undefined): SynodError {
  return new SynodError('INVALID_ARGUMENT', `--only ${String(only?.source)} matches no case; see --help`);
}

function isKind(what: string): what is BenchOptions['what'] {
  return [
    'all',
    'memory',
    'disks',
    'keys',
    'trace',
    'fast',
    'copy',
    'against',
    'tls',
    'server',
    'compare',
    'replace',
    'backup',
    'scale',
  ].includes(what);
}
