/** Generates the reference page of all programs' settings from the schemas that parse them. */
import type { z } from 'zod';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import { backupSettings } from '../../services/backup/config.ts';
import { consoleSettings } from '../../services/console/config.ts';
import { learnerSettings } from '../../services/learner/config.ts';
import { nodeSettings } from '../../services/node/config.ts';
import { proposerSettings } from '../../services/proposer/config.ts';
import { scalerSettings } from '../../services/scaler/config.ts';
import type { Meta } from '#shared/process/config/values.ts';
import { code, page, table } from './markdown.ts';

const HEAD = [
  'Each program reads flags, then environment variables, then a YAML file (`--config FILE` or `SYNOD_CONFIG`); the first that has a setting wins. `trim.holders` is the flag `--trim-holders`, the variable `SYNOD_TRIM_HOLDERS`, and `trim.holders: 2` in the file, nested or not. A value means the same in all three, so a name such as `1234e5678` needs no quotes. The file is in UTF-8. Nothing in it is expanded, so `~/x` and `${HOME}` are refused, as are `null` without quotes and a setting that is given twice.',
  'A duration needs a unit: `400ms`, `1h30m`, `2 days` or `PT5M`. A size is a number of bytes, or has a unit: `64MiB` and `64Mi` count in 1,024s, `8GB` and `8G` in 1,000s. The flags of `synodctl` take the same spellings. Addresses that differ only in their number can be a range: `1-3=acceptor-*.example:7101`. A program with wrong settings names all of them, and exits with code 78.',
  '`cluster`, `quorum` and the ids in `acceptors` must be the same for all roles, or they refuse one another.',
];

type Row = readonly [setting: string, preset: string, meaning: string];

function rowsOf(schema: z.ZodObject): Row[] {
  return Object.entries<z.ZodType>(schema.shape).map(([name, type]) => {
    const { form, describe, default: preset } = type.meta() as unknown as Meta;
    const unset = type.safeParse(undefined).success ? '–' : 'required';
    return [code(`${name} ${form}`), preset === undefined ? unset : code(preset), describe];
  });
}

export function settingsPage(): string {
  const [acceptor, proposer, learner] = [rowsOf(acceptorSettings), rowsOf(proposerSettings), rowsOf(learnerSettings)];
  const isCommon = (row: Row): boolean =>
    [acceptor, proposer, learner].every((rows) => rows.some((each) => each.join() === row.join()));
  const own = (rows: Row[]): Row[] => rows.filter((row) => !isCommon(row));
  const sections = Object.entries({
    'All three roles': acceptor.filter(isCommon),
    Acceptor: own(acceptor),
    Proposer: own(proposer),
    Learner: own(learner),
    Node: rowsOf(nodeSettings),
    Backup: rowsOf(backupSettings),
    Console: rowsOf(consoleSettings),
    Scaler: rowsOf(scalerSettings),
  }).flatMap(([title, rows]) => [`## ${title}`, table(['setting', 'default', 'meaning'], rows)]);
  return page('Settings', 'the schemas in services/*/config.ts', [...HEAD, ...sections]);
}
