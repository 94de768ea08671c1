/** Process faults: SIGKILL, repeated kills during startup, graceful shutdown, and pauses with SIGSTOP. */
import type { Prng } from '../support/prng.ts';
import { nameOf, pause } from './crew.ts';
import type { Crew, Member } from './crew.ts';
import type { Fault, FaultKind, FaultContext } from './fault.ts';

/** How many restarts a crash loop kills, and the maximum milliseconds between each restart and its kill. */
const CRASHES = 3;
const CRASH_MS_MAX = 600;

/** Returns all kinds of process faults. */
export function processFaults(context: FaultContext): FaultKind[] {
  const { crew } = context;
  const one = (random: Prng): Member[] => [random.pick(crew.members)];
  const some = (random: Prng): Member[] => {
    const drawn = crew.members.filter(() => random.chance(0.4));
    return drawn.length === 0 ? one(random) : drawn;
  };
  const leader = (): Member[] => leaderOf(context);
  return [
    { name: 'kill one', weight: 4, draw: (random) => kill(crew, one(random)) },
    { name: 'kill the leader', weight: 3, draw: () => kill(crew, leader()) },
    { name: 'kill several', weight: 2, draw: (random) => kill(crew, some(random)) },
    { name: 'kill all', weight: 1, draw: () => kill(crew, crew.members) },
    { name: 'stop one', weight: 3, draw: (random) => stop(crew, one(random)) },
    { name: 'stop several', weight: 1, draw: (random) => stop(crew, some(random)) },
    { name: 'crash loop', weight: 2, draw: (random) => crashLoop(context, one(random), random) },
    { name: 'pause one', weight: 3, draw: (random) => pauseOf(crew, one(random)) },
    { name: 'pause the leader', weight: 3, draw: () => pauseOf(crew, leader()) },
    { name: 'pause several', weight: 1, draw: (random) => pauseOf(crew, some(random)) },
  ];
}

/** Returns the proposer that the latest response named as leader, or the first proposer if none has been named. */
export function leaderOf({ crew, workload }: FaultContext): Member[] {
  const proposers = crew.of('proposer');
  const named = proposers.filter(({ id }) => id === workload.leader);
  return named.length > 0 ? named : proposers.slice(0, 1);
}

const names = (members: readonly Member[]): string => members.map(nameOf).join(', ');

function kill(crew: Crew, members: readonly Member[]): Fault {
  return {
    kind: 'kill',
    text: `kill -9 of ${names(members)}`,
    members,
    async begin() {
      await crew.end(members, 'SIGKILL');
      return undefined;
    },
    end: () => back(crew, members),
  };
}

/** Shuts members down gracefully and later restarts them, as during maintenance. */
function stop(crew: Crew, members: readonly Member[]): Fault {
  return {
    kind: 'stop',
    text: `SIGTERM of ${names(members)}`,
    members,
    async begin() {
      await crew.end(members, 'SIGTERM');
      return undefined;
    },
    end: () => back(crew, members),
  };
}

async function back(crew: Crew, members: readonly Member[]): Promise<undefined> {
  await crew.back(members);
}

function crashLoop({ crew, signal }: FaultContext, members: readonly Member[], random: Prng): Fault {
  const pausesMs = Array.from({ length: CRASHES }, () => random.below(CRASH_MS_MAX));
  return {
    kind: 'kill',
    text: `kill -9 of ${names(members)}, ${CRASHES + 1} times while it starts`,
    members,
    async begin() {
      await crew.end(members, 'SIGKILL');
      for (const ms of pausesMs) {
        await crew.back(members);
        await pause(ms, signal);
        await crew.end(members, 'SIGKILL');
      }
      return undefined;
    },
    end: () => back(crew, members),
  };
}

/**
 * Pauses members with SIGSTOP. They resume with stale state, such as a leader that does not know it has been replaced.
 */
function pauseOf(crew: Crew, members: readonly Member[]): Fault {
  const all = (signal: NodeJS.Signals): Promise<undefined> => {
    for (const member of members) crew.signal(member, signal);
    return Promise.resolve(undefined);
  };
  return {
    kind: 'pause',
    text: `SIGSTOP of ${names(members)}, then SIGCONT`,
    members,
    begin: () => all('SIGSTOP'),
    end: () => all('SIGCONT'),
  };
}
