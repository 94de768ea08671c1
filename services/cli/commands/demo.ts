/** `synodctl demo …`: shows Paxos on a running cluster, and explains what its members do. */
import { writeFileSync } from 'node:fs';
import { messageOf } from '../../../shared/base/errors.ts';
import { IS_INSTALLED, START_WITH } from '../../../shared/client/local-ports.ts';
import { faults } from '../../../shared/client/faults.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { memberName } from '../../../shared/client/trace.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import { OK } from '../context.ts';
import type { CommonOptions, Context } from '../context.ts';
import { basic } from '../../../shared/view/demo/basic.ts';
import { fast } from '../../../shared/view/demo/fast.ts';
import { learner } from '../../../shared/view/demo/learner.ts';
import { multi } from '../../../shared/view/demo/multi.ts';
import { partition } from '../../../shared/view/demo/partition.ts';
import { Stage, TooLateError } from '../../../shared/view/demo/stage.ts';
import type { Kill, StageOptions } from '../../../shared/view/demo/stage.ts';
import type { RoleName } from '../../../shared/view/endpoints.ts';
import { UsageError } from '../../../shared/view/usage.ts';
import { showName } from '../../../shared/view/text.ts';
import { svgOf } from '../trace/svg.ts';
import { gather, withPresentAcceptors } from '../../../shared/view/gather.ts';

export interface DemoOptions extends CommonOptions {
  readonly fast?: boolean;
  readonly svg?: string;
}

export interface Demo extends Pick<StageOptions, 'drawn' | 'omitted'> {
  readonly about: string;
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
    about: 'Two proposers duel over one decision; the second has to take the value of the first.',
    takes: { proposer: 2 },
    drawn: ['proposer', 'acceptor'],
    omitted: [],
    play: basic,
  },
  multi: {
    about: 'A leader is elected and streams; it is lost, and another finishes its half-done slot.',
    takes: { proposer: 2 },
    drawn: ['proposer', 'acceptor'],
    omitted: ['accepted', 'reject', 'forward', 'forwarded'],
    play: multi,
  },
  partition: {
    about: 'A minority is cut off, then a majority: what goes on, what waits, and what clients hear.',
    caption: 'A minority is cut off, then a majority: what goes on, and what waits',
    takes: {},
    drawn: ['proposer', 'acceptor'],
    omitted: ['accepted', 'reject', 'forward', 'forwarded'],
    play: partition,
  },
  learner: {
    about: 'Learners count votes; one falls behind, and catches up.',
    takes: { learner: 2 },
    drawn: ['acceptor', 'learner'],
    omitted: ['promised'],
    play: learner,
  },
  fast: {
    about: 'A value in two message delays; two that collide, and both recoveries; too few acceptors.',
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

/** Plays a demonstration. Throws a DemoError if the events contradict its text. `kill`: see Stage. */
export async function demo(name: string, options: DemoOptions, given: Context, kill?: Kill): Promise<number> {
  const found = Object.hasOwn(DEMOS, name) ? DEMOS[name] : undefined;
  if (found === undefined)
    throw new UsageError(`there is no demonstration ${showName(name)}; there are ${Object.keys(DEMOS).join(', ')}`);
  const context = await withPresentAcceptors(given, { spares: false });
  await checkCluster(name, found, context);
  for (let tries = 1; ; tries++)
    try {
      const stage = new Stage(context, { ...found, demo: name, fast: options.fast ?? false, kill });
      await playOn(stage, found, options, context);
      return OK;
    } catch (error) {
      if (!(error instanceof TooLateError) || tries >= TRIES_MAX) throw error;
      context.io.err(`${error.message}; once more, with another log`);
    }
}

async function playOn(stage: Stage, { play, caption, about }: Demo, { svg }: DemoOptions, { io }: Context) {
  const undone = io.undoing?.();
  try {
    await stage.newLog();
    await play(stage);
    stage.end();
  } finally {
    await stage.close();
    undone?.();
    // Also if it failed: the picture then shows how far it came.
    if (svg !== undefined) writePicture(svg, caption ?? about, stage);
  }
}

function writePicture(file: string, title: string, { picture, lanes }: Stage): void {
  try {
    writeFileSync(file, svgOf(picture.scenes(), { title: title.replace(/\.$/, ''), lanes, notes: picture.notes() }));
  } catch (error) {
    throw new UsageError(`--svg ${showName(file)} cannot be written: ${messageOf(error)}`);
  }
}

/** Throws FAILED_PRECONDITION, with what to start, if the demonstration cannot be played on this cluster. */
async function checkCluster(name: string, { takes, acceptors }: Demo, context: Context): Promise<void> {
  const { endpoints, timeoutMs, tls } = context;
  const { places, source } = endpoints;
  const refuse = (why: string): never => {
    throw new ClientError('FAILED_PRECONDITION', `demo ${name} ${why}`, 'none');
  };
  // Throws, with what to start, if nobody is there at all.
  for (const role of ['acceptor', 'proposer', 'learner'] as const) endpoints.reachable(role);
  const down = places.filter(({ listening }) => !listening).map(memberName);
  if (down.length > 0) refuse(`takes every member, and ${down.join(', ')} cannot be reached (${source})`);
  const start = `${START_WITH} --faults${acceptors === undefined ? '' : ` --acceptors ${String(acceptors.started)}`}`;
  // The package has no such script.
  const alone = (how: string): string => (IS_INSTALLED ? '' : `, or ${how}`);
  const another = `start such a cluster with ${start} --data FOLDER${alone(`run npm run demo -- ${name} --alone`)}`;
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
    if (there < least) refuse(`takes ${String(least)} ${role}s, and there are ${String(there)} in ${source}`);
  }
  const ids = endpoints.of('acceptor').map(({ id }) => id);
  if (acceptors?.of.includes(ids.length) === false)
    refuse(
      `takes ${acceptors.of.join(' or ')} acceptors, and there are ${String(ids.length)} in ${source}; ` + another,
    );
  const usual = majority(ids).name;
  for (const { said, spare } of await gather(context, { all: false, logsMax: 1 })) {
    const quorum = typeof said === 'string' || spare !== undefined ? '' : (said.status.process?.quorum ?? '');
    if (quorum !== '' && quorum !== usual) refuse(`is about majorities, and this cluster uses "${quorum}"; ${another}`);
  }
}
