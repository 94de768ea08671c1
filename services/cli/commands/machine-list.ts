/** `synodctl machine list`: which state machines each learner has, in which version and from which module. */
import { messageOf } from '#shared/base/errors.ts';
import { clientHeader } from '#shared/client/client.ts';
import { MACHINES } from '#shared/machine/machines.ts';
import { ask, untilInterrupted } from '#shared/ops/reach.ts';
import { table } from '#shared/ops/table.ts';
import { showLine } from '#shared/ops/text.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { MachineStatus } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { OK } from '../context.ts';
import { clusterCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';

/** The number of hex digits of a module's hash that the table shows. */
const HASH_DIGITS = 12;

interface Row extends MachineStatus {
  readonly learner: number;
  /** Null for Synod's own machines. */
  readonly moduleHash: string | null;
}

const list = clusterCommand({
  name: 'list',
  summary: "List each learner's state machines, with their versions and the hash of their module.",
  examples: ['synodctl machine list'],
  takes: syntax(),
  async run(_args, _flags, context) {
    const { err, signal } = context.io;
    const addresses = context.endpoints.reachable('learner');
    const request = { header: clientHeader() };
    const answers = await Promise.allSettled(
      addresses.map((address) =>
        untilInterrupted(
          ask(context, 'learner', address, LearnerServiceService.status, request, context.timeoutMs),
          signal,
        ),
      ),
    );
    const errors = answers.flatMap((each) => (each.status === 'rejected' ? [each.reason as Error] : []));
    if (errors[0] !== undefined && errors.length === answers.length) throw errors[0];
    const statuses = answers.flatMap((each) => (each.status === 'fulfilled' ? (each.value ?? []) : []));
    // The same learner may be listed under two addresses; keep one answer for each id.
    const rows = [...new Map(statuses.map((status) => [status.header?.id ?? 0, status]))]
      .flatMap(([learner, { machines, moduleHash }]) =>
        machines.map((machine): Row => ({
          ...machine,
          learner,
          moduleHash: MACHINES.has(machine.name) ? null : moduleHash,
        })),
      )
      .sort((a, b) => a.name.localeCompare(b.name, 'en') || a.learner - b.learner);
    for (const error of errors) err(showLine(`a learner is missing from the list: ${messageOf(error)}`));
    context.print(rows, () => table(['machine', 'learner', 'version', 'in use', 'module'], rows.map(cellsOf)));
    return OK;
  },
});

export const machineCommands = group('machine', 'Show the state machines of the learners.', [list]);

function cellsOf({ name, learner, version, versionInUse, moduleHash }: Row): string[] {
  const module = moduleHash === null ? 'built in' : moduleHash.slice(0, HASH_DIGITS) || 'no file';
  return [name, String(learner), String(version), String(versionInUse), module];
}
