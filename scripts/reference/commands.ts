/** Generates the reference page of synodctl's commands from their commander definitions. */
import type { CommandUnknownOpts as Command, Option } from '@commander-js/extra-typings';
import { processIo } from '../../services/cli/io.ts';
import { programOf } from '../../services/cli/program.ts';
import { code, page, table } from './markdown.ts';

/**
 * Lists the runnable commands below `parent`, with their full names. Pure groups such as `kv`, which have subcommands
 * and no flags, are omitted.
 */
function commandsBelow(parent: Command, before = ''): { words: string; command: Command }[] {
  return parent.commands.flatMap((command) => {
    const words = `${before}${command.name()}`;
    const isGroup = command.commands.length > 0 && command.options.length === 0;
    return [...(isGroup ? [] : [{ words, command }]), ...commandsBelow(command, `${words} `)];
  });
}

function argumentsOf({ registeredArguments }: Command): string[] {
  return registeredArguments.map((each) => {
    const name = each.name().toUpperCase() + (each.variadic ? '…' : '');
    return each.required ? name : `[${name}]`;
  });
}

/** Formats an option for the page: `--log <name>` becomes `--log NAME`. */
function flagOf({ flags }: Option): string {
  return flags.replace(/<(.*)>/, (_, value: string) => value.toUpperCase());
}

export function commandsPage(): string {
  const program = programOf(processIo(new AbortController().signal), () => undefined);
  const commands = commandsBelow(program);
  const ofStores = commands.find(({ words }) => words === 'kv get')?.command.options ?? [];
  const common = [
    ...program.options.filter(({ long }) => long !== '--version'),
    ...ofStores.filter(({ long }) => long === '--endpoint' || long === '--user'),
  ];
  const lines = commands.map(({ words, command }) => {
    const flags = command.options.filter((each) => !each.hidden && !common.some(({ flags }) => flags === each.flags));

    const usage = `**${code([words, ...argumentsOf(command)].join(' '))}**`;
    return `- ${usage} ${command.summary()}${flags.length === 0 ? '' : ` ${code(flags.map(flagOf).join(' '))}`}`;
  });
  return page('Commands of synodctl', 'services/cli/commands', [
    '`synodctl COMMAND --help` explains each flag, and has examples and the exit codes. Commands that call a cluster take these flags, and the last two if they call a store:',
    table(
      ['flag', 'meaning'],
      common.map((option) => [code(flagOf(option)), option.description]),
    ),
    lines.join('\n'),
  ]);
}
