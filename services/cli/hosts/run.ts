/**
 * The common part of `host add`, `host replace`, `host remove` and `zone lost`: prints the plan, asks for confirmation,
 * and updates the cluster directory before and after the steps in steps.ts.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { addMembers, removeMembers } from '#shared/ops/directory/changes.ts';
import type { ClusterDirectory } from '#shared/ops/directory/directory.ts';
import { groupByHost } from '#shared/ops/directory/hosts.ts';
import { nameOf } from '#shared/ops/directory/members.ts';
import type { Member } from '#shared/ops/directory/record.ts';
import { countText, shellText, showLine } from '#shared/ops/text.ts';
import { OK } from '../context.ts';
import { EXIT, PartialError } from '../exit.ts';
import { requireYes } from '../io.ts';
import { openCluster } from './cluster.ts';
import type { Cluster, ClusterOptions } from './cluster.ts';
import { changeLayout, compareLayouts, findGroup, judgeLayout } from './layout.ts';
import type { Layout } from './layout.ts';
import { listNames, Steps } from './steps.ts';
import type { HostChange, Report } from './steps.ts';
import { syntax, CLUSTER_FLAGS } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';

export const HOST_CHANGE_FLAGS = syntax(CLUSTER_FLAGS)
  .option('--quorum <system>', 'in the same step, set the quorum system (see synodctl quorum)')
  .option('--dry-run', 'only show what would change')
  .option('--yes', 'do not ask for confirmation')
  .option('--force', 'continue even if values may be lost with a learner, or a member cannot reach a new acceptor');

export type HostOptions = FlagsOf<typeof HOST_CHANGE_FLAGS> & ClusterOptions & { readonly wait?: boolean };

export type Wanted = Partial<Pick<HostChange, 'add' | 'remove' | 'renew' | 'isLost'>>;

export async function changeHosts(
  cluster: Cluster,
  before: Layout,
  wanted: Wanted,
  options: HostOptions,
): Promise<number> {
  const { directory, context } = cluster;
  const { io, print } = context;
  const { add = [], remove = [], renew = [], isLost = false } = wanted;
  const change = { add, remove, renew, isLost, quorum: options.quorum, force: options.force === true };
  const survives = { before: judgeLayout(before), after: judgeLayout(changeLayout(before, change)) };
  print({ stage: 'planned', add, remove, renew, survives }, () =>
    [...describeChange(change), '', ...compareLayouts(survives.before, survives.after), ''].map(showLine),
  );
  if (options.dryRun === true) return OK;
  if (options.yes !== true && options.wait !== false) await requireYes(io);
  io.changing?.();
  let last = '';
  const report: Report = (stage, text) => {
    const line = `${stage.padEnd(8)} ${text}`;
    if (line !== last) print({ stage, text }, () => showLine(line));
    last = line;
  };
  const say = (text: string): void => report('keys', text);
  if (directory !== undefined && add.length > 0)
    await addMembers(
      directory,
      add.map((member) => ({ ...member, isJoining: true })),
      say,
    );
  if (directory !== undefined) reportStarts(directory, change, report);
  if (options.wait === false) return OK;
  try {
    // Open the cluster again, because the directory now also lists the addresses of the new members.
    await new Steps(await openCluster(options, io), change, report).run();
  } catch (error) {
    const why = io.signal.aborted ? 'interrupted' : messageOf(error);
    const isRefused = !io.signal.aborted && error instanceof SynodError && error.outcome === 'none';
    throw new PartialError(
      `${why}. The change is not finished: delete no disk, and run the same command again`,
      isRefused ? EXIT.refused : EXIT.unknown,
    );
  }
  if (directory !== undefined && remove.length > 0) await removeMembers(directory, remove, say);
  if (directory !== undefined && add.length > 0)
    await addMembers(
      directory,
      add.map((member) => ({ ...member, isJoining: undefined })),
      say,
    );
  if (remove.length > 0 && !isLost)
    report('next', `stop the members on ${[...groupByHost(remove).keys()].join(', ')}, and delete their data`);
  if (directory?.hasTls === true && remove.length > 0)
    report('next', 'run up.sh, or copy the directories again, so that all members refuse the revoked certificates');
  if (directory !== undefined && add.length + remove.length > 0)
    report('next', `give your clients the new endpoints, which ${directory.where('connect.sh')} has`);
  report(
    'finished',
    `the cluster has ${countText(survives.after.acceptors, 'acceptor')} and ${countText(survives.after.learners, 'learner')}`,
  );
  return OK;
}

function describeChange({ add, remove, renew }: HostChange): string[] {
  const lines = (verb: string, members: readonly Member[]): string[] =>
    Array.from(groupByHost(members), ([host, own]) => {
      const zone = own[0]?.zone === undefined ? '' : ` in zone ${own[0].zone}`;
      const group = findGroup(own) ?? DEFAULT_GROUP;
      return `${verb} ${host}${zone}: ${listNames(own)}${group === DEFAULT_GROUP ? '' : ` of group ${group}`}`;
    });
  return [...lines('Add', add), ...lines('Remove', remove), ...lines('Begin with empty disks on', renew)];
}

function reportStarts({ dir }: ClusterDirectory, { add, renew }: HostChange, report: Report): void {
  for (const [host, members] of groupByHost([...add, ...renew])) {
    const copy = `tar -C ${shellText(dir)} -c ${members.map(nameOf).join(' ')}`;
    report('start', `${copy} | ssh ${shellText(host)} sudo /opt/synod/deploy/systemd/install.sh`);
  }
}
