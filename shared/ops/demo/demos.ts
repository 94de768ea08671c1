/** The list of demos and the code that runs one, shared by `synodctl demo` and the console's tours. */
import { faults } from '#shared/client/faults.ts';
import { ClientError } from '#shared/client/index.ts';
import { IS_INSTALLED, START_WITH } from '#shared/client/local-ports.ts';
import { memberName } from '#shared/client/trace.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import type { RoleName } from '../endpoints.ts';
import { gather } from '../gather.ts';
import type { Reach } from '../reach.ts';
import { basic } from './basic.ts';
import { fast } from './fast.ts';
import { learner } from './learner.ts';
import { multi } from './multi.ts';
import { partition } from './partition.ts';
import { DemoError, InconclusiveError, Stage } from './stage.ts';
import type { StageOptions } from './stage.ts';
import type { Text } from '../language.ts';
import { text } from '../language.ts';
import { areFaultsDisabled } from '../faults.ts';

export interface Demo extends Pick<StageOptions, 'drawn' | 'omitted'> {
  readonly about: Text;
  /** The title of the demo's diagram, if that shows only part of the demo. Default: `about`. */
  readonly caption?: string;
  /** The minimum number of members of each role, where one is not enough. */
  readonly takes: Readonly<Partial<Record<RoleName, number>>>;
  /**
   * Set if the number of acceptors matters: `of` lists the numbers that work, and `started` is the number to use when
   * starting a cluster for this demo.
   */
  readonly acceptors?: { readonly of: readonly number[]; readonly started: number };
  readonly play: (stage: Stage) => Promise<void>;
}

export const DEMOS: Readonly<Record<string, Demo>> = {
  basic: {
    about: text('Two proposers duel over one decision; the second has to take the value of the first.'),
    takes: { proposer: 2 },
    drawn: ['proposer', 'acceptor'],
    omitted: [],
    play: basic,
  },
  multi: {
    about: text('A leader is elected and streams; it is lost, and another finishes its half-done slot.'),
    takes: { proposer: 2 },
    drawn: ['proposer', 'acceptor'],
    omitted: ['accepted', 'reject', 'forward', 'forwarded'],
    play: multi,
  },
  partition: {
    about: text('A minority is cut off, then a majority: what goes on, what waits, and what clients hear.'),
    caption: 'A minority is cut off, then a majority: what goes on, and what waits',
    takes: {},
    drawn: ['proposer', 'acceptor'],
    omitted: ['accepted', 'reject', 'forward', 'forwarded'],
    play: partition,
  },
  learner: {
    about: text('Learners count votes; one falls behind, and catches up.'),
    takes: { learner: 2 },
    drawn: ['acceptor', 'learner'],
    omitted: ['promised'],
    play: learner,
  },
  fast: {
    about: text('A value in two message delays; two that collide, and both recoveries; too few acceptors.'),
    caption: 'A value in two message delays; two that collide, and a classic recovery',
    takes: { proposer: 2 },
    drawn: ['proposer', 'acceptor'],
    omitted: ['applied', 'gap', 'rejected', 'campaign', 'leader', 'resign'],
    // With five acceptors, losing two leaves a majority but no fast quorum. With four, both quorums have the same size.
    acceptors: { of: [4, 5], started: 5 },
    play: fast,
  },
};

/** The maximum number of attempts, for a machine that is too busy to keep the demo's timing. */
const TRIES_MAX = 4;

export interface PlayOptions extends Omit<StageOptions, 'drawn' | 'omitted'> {
  /** Called when the demo restarts with a new log, because the machine was too busy or events were lost. */
  readonly onAgain: (why: string) => void;
  /**
   * Called after every attempt, successful or not, once its faults are healed (except at the members in
   * `stage.unhealed`).
   */
  readonly onClosed?: (stage: Stage) => void;
}

/**
 * Runs a demo on a cluster that has passed `checkCluster`. Throws a DemoError if the events contradict a claim, or if
 * it is interrupted.
 */
export async function playDemo({ play, drawn, omitted }: Demo, reach: Reach, options: PlayOptions): Promise<void> {
  for (let tries = 1; ; tries++) {
    const stage = new Stage(reach, { ...options, drawn, omitted });
    try {
      await stage.newLog();
      await play(stage);
      stage.end();
      return;
    } catch (error) {
      if (options.signal.aborted) throw new DemoError('interrupted');
      if (!(error instanceof InconclusiveError) || tries >= TRIES_MAX) throw error;
      options.onAgain(error.message);
    } finally {
      await stage.close();
      options.onClosed?.(stage);
    }
  }
}

/** Throws FAILED_PRECONDITION, with advice on how to start a suitable cluster, if the demo cannot run on this one. */
export async function checkCluster(name: string, { takes, acceptors }: Demo, reach: Reach): Promise<void> {
  const { endpoints, timeoutMs, tls } = reach;
  const { places, source } = endpoints;
  const refuse = (why: string): never => {
    throw new ClientError('FAILED_PRECONDITION', `demo ${name} ${why}`, 'none');
  };
  // `reachable` throws, with advice on what to start, if a role has no running member at all.
  for (const role of ['acceptor', 'proposer', 'learner'] as const) endpoints.reachable(role);
  const down = places.filter(({ listening }) => !listening).map(memberName);
  if (down.length > 0) refuse(`takes every member, and ${down.join(', ')} cannot be reached (${source})`);
  const start = `${START_WITH}${tls === undefined ? '' : ' --tls'} --faults${acceptors === undefined ? '' : ` --acceptors ${acceptors.started}`}`;
  // Suggest `npm run demo` only in a checkout, because the installed package has no such script.
  const alone = (how: string): string => (IS_INSTALLED ? '' : `, or ${how}`);
  const another = `start such a cluster with ${start} --data FOLDER --port-base N, and give the demo the same --port-base${alone(`run npm run demo -- ${name} --alone`)}`;
  for (const { address } of places)
    await faults.list(address, timeoutMs, tls).catch((error: unknown) => {
      if (!areFaultsDisabled(error)) throw error;
      refuse(
        `cuts members off from one another, and that is switched off in ${source}; ` +
          `start it with ${start}${alone(`stop it and run npm run demo -- ${name}`)}`,
      );
    });
  for (const [role, least = 1] of Object.entries(takes) as [RoleName, number | undefined][]) {
    const there = endpoints.of(role).length;
    if (there < least) refuse(`takes ${least} ${role}s, and there are ${there} in ${source}`);
  }
  const ids = endpoints.of('acceptor').map(({ id }) => id);
  if (acceptors?.of.includes(ids.length) === false)
    refuse(`takes ${acceptors.of.join(' or ')} acceptors, and there are ${ids.length} in ${source}; ` + another);
  const usual = majority(ids).name;
  for (const { response, standby } of await gather(reach, { all: false, logsMax: 1 })) {
    const quorum = typeof response === 'string' || standby !== undefined ? '' : (response.status.process?.quorum ?? '');
    if (quorum !== '' && quorum !== usual) refuse(`is about majorities, and this cluster uses "${quorum}"; ${another}`);
  }
}
