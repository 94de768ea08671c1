/** The command line of the benchmark. */
import { parseArgs } from 'node:util';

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
    | 'etcd'
    | 'replace'
    | 'scale';
  /** The folder of the other version. */
  readonly other: string | undefined;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly only: RegExp | undefined;
  readonly quick: boolean;
  readonly json: boolean;
  /** Also print what developers aim for, and the figures behind it. */
  readonly goals: boolean;
  readonly out: string | undefined;
  readonly profile: boolean;
  /** Where the cluster keeps its data for the time being: this is the disk that is measured. */
  readonly folder: string;
  readonly via: 'leader' | 'all';
  readonly processes: number;
  readonly failovers: number;
  /** Replace run: how often, the logs in all, and those in use. */
  readonly replacements: number;
  readonly logs: number;
  readonly used: number;
  /** Memory run: proposals at the first and the last look. */
  readonly from: number;
  readonly to: number;
  /** Disks run. */
  readonly minutes: number;
  /** Runs that compare two sides: pairs of a case. */
  readonly pairs: number;
  /** Where a plot goes, of the runs that have one. */
  readonly svg: string | undefined;
}

export const HELP = `npm run bench -- [memory | disks | keys | trace | fast | copy | replace | scale | server | tls | etcd | against FOLDER] [flags]: how fast Synod is on this machine

Starts a cluster of its own, drives it through client processes, and prints proposals per second, latencies and the time of a failover.

  memory           instead: is the memory of acceptors and learners flat from --from to --to proposals?
  disks            instead: do disks stay small while logs with limits are written as fast as possible?
  keys             instead: memory, restart and copying of a learner whose store has --to keys of 100 B
  trace            instead: what does it cost to follow the trace of all roles? With and without, in pairs
  fast             instead: Fast Paxos beside Multi-Paxos, with messages held 5 ms each way, and 1 to 8 proposers on one log
  copy             instead: how long does an empty learner take to get the state of a log with --to commands?
  replace          instead: the gap in writes, and the throughput, while an acceptor that lost its disk is replaced
  scale            instead: what more learners, acceptors and stores give and cost; --only learners, roles or stores
  server           instead: what a call costs our gRPC server, beside grpc-js and node:http2
  tls              instead: what TLS costs: a cluster with it beside one without, under the same load in turn
  etcd             instead: etcd's clients at Synod, beside a real etcd of three members, which Go builds first
  against FOLDER   instead: this version beside the one in FOLDER, which is built there, under the same load in turn
  --seconds N      how long each case is measured (default 5; 2 for scale; 1 with --quick)
  --only TEXT      only cases whose name matches, such as "stream" or "unary 1 " (also: failover)
  --quick          64 B only, one second each, one failover
  --goals          for developers: also the ratios to a bare gRPC server, processor time, memory, and which goals are reached
  --json           print the results as JSON instead of a table
  --out FILE       where the results go (default results/bench-TIME.json)
  --data DIR       the disk to measure: a folder is made in DIR and removed again (default results)
  --profile        have every role write a CPU profile (results/profile-TIME)
  --via WHOM       leader: clients find the leader; all: each process uses one proposer (default leader)
  --processes N    client processes (default 2)
  --failovers N    how often the leader is killed (default 5; 1 with --quick)
  --replacements N replace: how often (default 5; 1 with --quick)
  --logs N         replace: logs in all (default 99900: the limit, less room for Synod's own; 1000 with --quick)
  --used N         replace: logs that are written all the time (default 1000; 100 with --quick)
  --from N --to N  memory, copy, keys: proposals, default 1000000 and 5000000
  --minutes N      disks: how long (default 60)
  --pairs N        trace, server, tls, etcd, against: pairs of each case (default 6)
  --svg FILE       fast, etcd: a plot of the results

The exit code is 0 when every run counts: the log grew by exactly what was acknowledged. Speed never decides it.
`;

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
      minutes: text,
      pairs: text,
      svg: text,
      quick: flag,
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
    throw new Error(`${JSON.stringify(positionals.join(' '))} is not expected; see --help`);
  const via = values.via ?? 'leader';
  if (via !== 'leader' && via !== 'all') throw new Error(`--via must be leader or all, not ${JSON.stringify(via)}`);
  const quick = values.quick ?? false;
  const number = (name: string, given: string | undefined, preset: number, min: number): number => {
    const value = given === undefined ? preset : Number(given);
    if (Number.isFinite(value) && value >= min) return value;
    throw new Error(`--${name} must be a number from ${String(min)} on, not ${JSON.stringify(given)}`);
  };
  return {
    what,
    other,
    via,
    quick,
    seconds: number('seconds', values.seconds, quick ? 1 : what === 'scale' ? 2 : 5, 0.1),
    warmUpSeconds: quick ? 1 : 5,
    only: values.only === undefined ? undefined : new RegExp(values.only, 'i'),
    json: values.json ?? false,
    goals: values.goals ?? false,
    out: values.out,
    profile: values.profile ?? false,
    folder: values.data ?? 'results',
    processes: number('processes', values.processes, 2, 1),
    failovers: number('failovers', values.failovers, quick ? 1 : 5, 1),
    replacements: number('replacements', values.replacements, quick ? 1 : 5, 1),
    logs: number('logs', values.logs, quick ? 1_000 : 99_900, 1),
    used: number('used', values.used, quick ? 100 : 1_000, 1),
    from: number('from', values.from, 1_000_000, 1_000),
    to: number('to', values.to, 5_000_000, 2_000),
    minutes: number('minutes', values.minutes, 60, 0.1),
    pairs: number('pairs', values.pairs, 6, 1),
    svg: values.svg,
  };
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
    'etcd',
    'replace',
    'scale',
  ].includes(what);
}
