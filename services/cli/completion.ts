/**
 * `synodctl completion SHELL` prints a script that completes commands and flags. The script contains all their names,
 * so pressing Tab never starts synodctl.
 */
import { Argument } from '@commander-js/extra-typings';
import type { CommandUnknownOpts as Command, Option } from '@commander-js/extra-typings';
import { OK } from './context.ts';
import type { Declaration } from './declare.ts';
import { command } from './declare.ts';
import { syntax } from './flags.ts';

/** A command with its subcommands and flags. `words` is its full name, such as `synodctl log trim`. */
interface Found {
  readonly words: string;
  readonly commands: readonly Command[];
  readonly options: readonly Option[];
}

export const completionCommand: Declaration = (program, invocation) => {
  const add = command({
    name: 'completion',
    summary: 'Print a completion script for bash, zsh or fish.',
    examples: [
      'eval "$(synodctl completion bash)"    # in ~/.bashrc',
      'eval "$(synodctl completion zsh)"     # in ~/.zshrc, after compinit',
      'synodctl completion fish > ~/.config/fish/completions/synodctl.fish',
    ],
    takes: syntax().addArgument(new Argument('<shell>', 'the shell').choices(['bash', 'zsh', 'fish'])),
    run([shell], _flags, { io }) {
      io.out({ bash, zsh, fish }[shell](program));
      return OK;
    },
  });
  add(program, invocation);
};

function listCommands(command: Command, words = command.name()): Found[] {
  const { commands } = command;
  const options = command.createHelp().visibleOptions(command);
  return [{ words, commands, options }, ...commands.flatMap((each) => listCommands(each, `${words} ${each.name()}`))];
}

/** The flags that take the next word as their value. */
function flagsWithValue({ options }: Found): string[] {
  return options.flatMap(({ required, short, long }) => (required ? [short ?? [], long ?? []].flat() : []));
}

/**
 * Returns the shell functions that bash and zsh share. `_synodctl_offer WORD BEFORE…` prints the candidates for WORD,
 * given the words before it. It prints nothing if WORD is the value of a flag.
 */
function offer(program: Command): string {
  const cases = listCommands(program).map((each) => {
    const commands = each.commands.map((command) => command.name()).join(' ');
    const flags = each.options.flatMap(({ long }) => long ?? []).join(' ');
    return `    '${each.words}') commands='${commands}' flags='${flags}' valued='${flagsWithValue(each).join(' ')}' ;;`;
  });
  return `_synodctl_command() {
  case $1 in
${cases.join('\n')}
  esac
}
_synodctl_offer() {
  local typed=$1 at=synodctl is_value= word commands flags valued
  shift
  _synodctl_command "$at"
  for word in "$@"; do
    if [[ -n $is_value ]]; then is_value=
    elif [[ -n $word && " $valued " == *" $word "* ]]; then is_value=1
    elif [[ -n $word && " $commands " == *" $word "* ]]; then at="$at $word"; _synodctl_command "$at"
    fi
  done
  if [[ -n $is_value ]]; then return; fi
  if [[ $typed == -* ]]; then echo "$flags"; else echo "$commands"; fi
}`;
}

function bash(program: Command): string {
  return `${offer(program)}
_synodctl() {
  local typed=\${COMP_WORDS[COMP_CWORD]}
  COMPREPLY=($(compgen -W "$(_synodctl_offer "$typed" "\${COMP_WORDS[@]:1:COMP_CWORD-1}")" -- "$typed"))
}
complete -o default -F _synodctl synodctl`;
}

function zsh(program: Command): string {
  return `${offer(program)}
_synodctl() {
  compadd -- $(_synodctl_offer "$PREFIX" "\${(@)words[2,CURRENT-1]}") || _files
}
compdef _synodctl synodctl`;
}

function fish(program: Command): string {
  const quoted = (text: string): string => `'${text.replaceAll(/['\\]/g, '\\$&')}'`;
  const all = listCommands(program);
  const parents = all.filter(({ commands }) => commands.length > 0);
  const valued = parents.flatMap((each) => flagsWithValue(each).map((flag) => quoted(`${each.words} ${flag}`)));
  const lines = all.flatMap(({ words, commands, options }) => {
    const start = `complete -c synodctl -n '__synodctl_at ${words}'`;
    return [
      ...commands.map((each) => `${start} -f -a ${each.name()} -d ${quoted(each.summary() || each.description())}`),
      ...options.map(
        (each) => `${start} -l ${each.name()}${each.required ? ' -r' : ''} -d ${quoted(each.description)}`,
      ),
    ];
  });
  return `function __synodctl_at
  set -l at synodctl
  set -l is_value false
  for word in (commandline -opc)
    if test $is_value = true
      set is_value false
    else if contains -- "$at $word" ${valued.join(' ')}
      set is_value true
    else if contains -- "$at $word" ${all.map(({ words }) => quoted(words)).join(' ')}
      set at "$at $word"
    end
  end
  test "$at" = "$argv"
end
${lines.join('\n')}`;
}
