/** The demonstrations, and how one is played: the same for `synodctl demo` and for the tours of the console. */
import { faults } from '../../client/faults.ts';
import { ClientError } from '../../client/index.ts';
import { IS_INSTALLED, START_WITH } from '../../client/local-ports.ts';
import { memberName } from '../../client/trace.ts';
import { majority } from '../../paxos/quorum/quorum.ts';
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

export interface Demo extends Pick<StageOptions, 'drawn' | 'omitted'> {
  readonly about: Text;
  /** The title of a picture, if it shows only a part. Default: `about`. */
  readonly caption?: string;
  /** The smallest number of members, where one is not enough. */
  readonly takes: Readonly<Partial<Record<RoleName, number>>>;
  /** If the number of acceptors matters: the possible ones, and that of a cluster that is started for it. */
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
    // With five, two may be lost and a majority is left but no fast quorum. With four, both have the same size.
    acceptors: { of: [4, 5], started: 5 },
    play: fast,
  },
};

/** How often a demonstration is played again on a machine that is too busy for it. */
const TRIES_MAX = 4;

export interface PlayOptions extends Omit<StageOptions, 'drawn' | 'omitted'> {
  /** The machine was too busy or events were lost, and the demonstration begins again with another log. */
  readonly onAgain: (why: string) => void;
  /** A try is over, however it went, and its faults are healed, but for those of `stage.unhealed`. */
  readonly onClosed?: (stage: Stage) => void;
}

/** Plays a demonstration on a cluster that has passed `checkCluster`. Throws a DemoError if the events contradict its text, or if it is interrupted. */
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

/** Throws FAILED_PRECONDITION, with what to start, if the demonstration cannot be played on this cluster. */
export async function checkCluster(name: string, { takes, acceptors }: Demo, reach: Reach): Promise<void> {
  const { endpoints, timeoutMs, tls } = reach;
  const { places, source } = endpoints;
  const refuse = (why: string): never => {
    throw new ClientError('FAILED_PRECONDITION', `demo ${name} ${why}`, 'none');
  };
  // Throws, with what to start, if nobody is there at all.
  for (const role of ['acceptor', 'proposer', 'learner'] as const) endpoints.reachable(role);
  const down = places.filter(({ listening }) => !listening).map(memberName);
  if (down.length > 0) refuse(`takes every member, and ${down.join(', ')} cannot be reached (${source})`);
  const start = `${START_WITH}${tls === undefined ? '' : ' --tls'} --faults${acceptors === undefined ? '' : ` --acceptors ${acceptors.started}`}`;
  // The package has no such script.
  const alone = (how: string): string => (IS_INSTALLED ? '' : `, or ${how}`);
  const another = `start such a cluster with ${start} --data FOLDER --port-base N, and give the demo the same --port-base${alone(`run npm run demo -- ${name} --alone`)}`;
  for (const { address } of places)
    await faults.list(address, timeoutMs, tls).catch((error: unknown) => {
      if (!(error instanceof ClientError) || error.code !== 'FAILED_PRECONDITION') throw error;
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
  for (const { said, standby } of await gather(reach, { all: false, logsMax: 1 })) {
    const quorum = typeof said === 'string' || standby !== undefined ? '' : (said.status.process?.quorum ?? '');
    if (quorum !== '' && quorum !== usual) refuse(`is about majorities, and this cluster uses "${quorum}"; ${another}`);
  }
}
