/** Declares a command: its help, its typed arguments and flags, and its code. `program.ts` lists the declarations. */
import type { Command, CommandUnknownOpts, OptionValues } from '@commander-js/extra-typings';
import { contextOf } from './context.ts';
import type { Context } from './context.ts';
import { EXIT_HELP } from './exit.ts';
import { CLUSTER_FLAGS, COMMON_HEADING, STORE_FLAGS, syntax } from './flags.ts';
import type { ClusterFlags, FlagsOf } from './flags.ts';
import type { Io } from './io.ts';
import { createOutput } from './output.ts';
import type { Output } from './output.ts';
import { storeContextOf } from './store/place.ts';
import type { StoreContext } from './store/place.ts';

/** One run of synodctl. */
export interface Invocation {
  readonly io: Io;
  /** Receives the exit code of the command. */
  readonly done: (code: number) => void;
}

/** Adds a command to its parent. A commander command keeps the values it has parsed, so each run builds new ones. */
export type Declaration = (parent: CommandUnknownOpts, invocation: Invocation) => void;

interface Spec<Args extends unknown[], Flags extends OptionValues, Common, Environment> {
  readonly name: string;
  /** One sentence, for lists of commands and for the reference page. */
  readonly summary: string;
  /** Follows the summary in the command's own `--help`. */
  readonly details?: string;
  readonly examples: readonly string[];
  /** The arguments and flags, made with `syntax()`. */
  readonly takes: Command<Args, Flags>;
  /** Printed after an unknown flag or a surplus argument, in place of "(see --help)". */
  readonly usageHint?: string;
  readonly subcommands?: readonly Declaration[];
  /** Returns the exit code. */
  readonly run: (args: Args, flags: Flags & Common, environment: Environment) => Promise<number> | number;
}

/** Declares a command that works offline, or finds its cluster by itself. */
export function command<Args extends unknown[], Flags extends OptionValues>(
  spec: Spec<Args, Flags, object, Output>,
): Declaration {
  return declare(spec, syntax(), createOutput);
}

/** Declares a command that calls the members of a cluster. */
export function clusterCommand<Args extends unknown[], Flags extends OptionValues>(
  spec: Spec<Args, Flags, ClusterFlags, Context>,
): Declaration {
  return declare(spec, CLUSTER_FLAGS, contextOf);
}

/** Declares a command that calls a store through the etcd API. */
export function storeCommand<Args extends unknown[], Flags extends OptionValues>(
  spec: Spec<Args, Flags, FlagsOf<typeof STORE_FLAGS>, StoreContext>,
): Declaration {
  return declare(spec, STORE_FLAGS, storeContextOf);
}

/** Declares a command, such as `kv`, that only has subcommands. */
export function group(name: string, summary: string, subcommands: readonly Declaration[]): Declaration {
  return (parent, invocation) => {
    const self = parent.command(name).description(summary).helpOption('-h, --help', HELP);
    for (const add of subcommands) add(self, invocation);
  };
}

const HELP = 'show this help';

function declare<Args extends unknown[], Flags extends OptionValues, Common, Environment>(
  { name, summary, details, examples, takes, usageHint, subcommands = [], run }: Spec<Args, Flags, Common, Environment>,
  common: Pick<CommandUnknownOpts, 'options'>,
  prepare: (flags: Common, io: Io) => Environment | Promise<Environment>,
): Declaration {
  return (parent, invocation) => {
    const self = parent
      .command(name)
      .summary(summary)
      .description(details === undefined ? summary : `${summary} ${details}`)
      .addHelpText('after', `\nExample:\n  ${examples.join('\n  ')}\n${EXIT_HELP}`);
    for (const argument of takes.registeredArguments) self.addArgument(argument);
    const { own = [], shared = [] } = Object.groupBy([...takes.options, ...common.options], (option) =>
      option.helpGroupHeading === COMMON_HEADING ? 'shared' : 'own',
    );
    for (const option of [...own, ...shared]) self.addOption(option);
    self.optionsGroup(COMMON_HEADING).helpOption('-h, --help', HELP);
    for (const add of subcommands) add(self, invocation);
    // Set after the subcommands are added, which would otherwise inherit it.
    if (usageHint !== undefined) self.showHelpAfterError(usageHint);
    self.action(async () => {
      const flags = collectFlags(self) as Flags & Common;
      const args = self.processedArgs as unknown as Args;
      invocation.done(await run(args, flags, await prepare(flags, invocation.io)));
    });
  };
}

/**
 * Merges the flags of a command with those given before its name, as in `synodctl --port-base 8000 kv del --all`.
 * Ignoring such a flag would send the command to another cluster. If a flag is given twice, the later one wins.
 */
function collectFlags(command: CommandUnknownOpts): object {
  return { ...(command.parent === null ? {} : collectFlags(command.parent)), ...command.opts() };
}
