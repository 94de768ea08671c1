/** `synodctl zone lost` and `zone prefer`. */
import { SynodError } from '#shared/base/errors.ts';
import { isSameMember } from '#shared/membership/member-list.ts';
import { listZones } from '#shared/membership/zones.ts';
import type { Seen } from '#shared/ops/configuration/acceptors.ts';
import type { Member } from '#shared/ops/directory/record.ts';
import { gather } from '#shared/ops/gather.ts';
import { showLine } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { OK } from '../context.ts';
import { openCluster } from '../hosts/cluster.ts';
import type { Cluster } from '../hosts/cluster.ts';
import { idsIn, readLayout } from '../hosts/layout.ts';
import { changeHosts, HOST_CHANGE_FLAGS } from '../hosts/run.ts';
import { listNames } from '../hosts/steps.ts';
import { DIR_HELP } from './host.ts';
import { command, group } from '../declare.ts';
import { syntax, CLUSTER_FLAGS } from '../flags.ts';

const lostCommand = command({
  name: 'lost',
  summary: 'Remove all members of a zone that will not come back.',
  details: 'With --dir, their certificates are revoked too.',
  examples: ['synodctl zone lost --dir prod west'],
  takes: syntax(HOST_CHANGE_FLAGS).argument('<zone>').option('--dir <dir>', DIR_HELP),
  async run([zone], options, { io }) {
    const cluster = await openCluster(options, io);
    const seen = await cluster.acceptors.look();
    const layout = readLayout(seen);
    // If an earlier run crashed, the cluster directory may still list members that have left the cluster.
    const left = cluster.directory?.members.filter(
      (member) => !layout.members.some((each) => isSameMember(each, member)),
    );
    const lost = [...layout.members, ...(left ?? [])].filter((member) => member.zone === zone);
    if (lost.length === 0)
      throw unknownZone(
        zone,
        seen,
        'has no member; if it has just been declared lost, finish with up.sh or synodctl init',
      );
    await requireSilent(zone, lost, cluster);
    const others = idsIn(layout.members, 'acceptor').filter((id) => !idsIn(lost, 'acceptor').includes(id));
    const kept = lost.filter(({ role }) => role === 'acceptor').slice(0, Math.max(0, ACCEPTORS_MIN - others.length));
    const remove = lost.filter((member) => !kept.includes(member));
    if (kept.length > 0)
      io.err(
        showLine(
          `A cluster has at least ${String(ACCEPTORS_MIN)} acceptors, so ${listNames(kept)} stays, although it is gone. Until you have added a host and removed this one, the cluster survives no further loss.`,
        ),
      );
    if (cluster.directory === undefined)
      io.err(
        'Without --dir, no certificate is revoked. If the cluster has a directory of init, run this again with it.',
      );
    return changeHosts(cluster, layout, { remove, isLost: true }, options);
  },
});

/** Refuses if a member of the zone still answers, so that a mistyped name cannot remove the surviving zone. */
async function requireSilent(zone: string, lost: readonly Member[], { context }: Cluster): Promise<void> {
  const answers = await gather(context, { all: false, logsMax: 0 });
  const running = lost.filter(({ role, id }) =>
    answers.some(
      ({ place, id: own, response, standby }) =>
        place.role === role && own === id && typeof response !== 'string' && standby === undefined,
    ),
  );
  if (running.length > 0)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `zone ${zone} is not lost: ${listNames(running)} answered. To take hosts out that still run, use synodctl host remove`,
    );
}

const preferCommand = command({
  name: 'prefer',
  summary: 'Make the proposers of a zone the leaders whenever one of them is available.',
  examples: ['synodctl zone prefer east', 'synodctl zone prefer --none'],
  takes: syntax(CLUSTER_FLAGS).argument('[zone]').option('--none', 'prefer no zone').option('--dir <dir>', DIR_HELP),
  async run([zone], options, { io, print }) {
    if ((zone === undefined) !== (options.none === true)) throw new UsageError('give either a ZONE or --none');
    const { acceptors } = await openCluster(options, io);
    const seen = await acceptors.look();
    if (
      zone !== undefined &&
      !seen.members.members.some((member) => member.role === 'proposer' && member.zone === zone)
    )
      throw unknownZone(zone, seen, 'has no proposer');
    io.changing?.();
    await acceptors.changeMembers({ leaderZone: zone ?? '' });
    print({ leaderZone: zone ?? null }, () =>
      zone === undefined
        ? 'No zone is preferred. Leaders stay where they are.'
        : `Leaders move to zone ${zone} within seconds, and return there after a failure.`,
    );
    return OK;
  },
});

export const zoneCommands = group('zone', 'Prefer a zone for the leaders, or declare a zone lost.', [
  preferCommand,
  lostCommand,
]);

function unknownZone(zone: string, { members }: Seen, fault: string): SynodError {
  const zones = listZones(members);
  const known =
    zones.length === 0 ? 'No member has a zone: see docs/run/zones.md' : `The zones are ${zones.join(', ')}`;
  return new SynodError('NOT_FOUND', `zone ${JSON.stringify(zone)} ${fault}. ${known}`);
}
