/**
 * `npm run settings`: writes the table of all settings into docs/operations.md, from the schemas that the roles read them by, and that of
 * who may call which method into docs/security.md. A test fails while the pages say anything else.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { z } from 'zod';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import { learnerSettings } from '../../services/learner/config.ts';
import { proposerSettings } from '../../services/proposer/config.ts';
import type { Meta } from '../../shared/process/config/values.ts';
import { RIGHTS } from '../../shared/wire/rights.ts';
import type { CallerRole } from '../../shared/wire/rights.ts';
import { STORE_RIGHTS } from '../../shared/wire/store-rights.ts';
import { table } from '../monitoring/pages.ts';

const SCHEMAS: Readonly<Record<string, z.ZodObject>> = {
  acceptor: acceptorSettings,
  proposer: proposerSettings,
  learner: learnerSettings,
};

const BEGIN = '<!-- The table is made by `npm run settings`. -->\n\n';
const END = '\n<!-- The end of the table. -->\n';

interface Row {
  readonly setting: string;
  readonly roles: string[];
  readonly takes: string;
  readonly preset: string;
  readonly describe: string;
}

/** The table of all settings. */
export function settingsTable(): string {
  const rows: Row[] = [];
  for (const [role, schema] of Object.entries(SCHEMAS))
    for (const [setting, type] of Object.entries(schema.shape) as [string, z.ZodType][]) {
      const { form, describe, default: preset } = type.meta() as unknown as Meta;
      const missing = type.safeParse(undefined).success ? '–' : 'required';
      const row = { setting, roles: [role], takes: form, preset: preset ?? missing, describe };
      const same = rows.find((each) => isSame(each, row));
      if (same === undefined) rows.push(row);
      else same.roles.push(role);
    }
  const all = Object.keys(SCHEMAS).length;
  const cells = rows.map(({ setting, roles, takes, preset, describe }) => [
    code(setting),
    roles.length === all ? 'all' : roles.join(', '),
    code(takes),
    preset === 'required' || preset === '–' ? preset : code(preset),
    describe,
  ]);
  return table(['setting', 'role', 'takes', 'default', 'what for'], cells);
}

/** The table of rights: the callers that each method accepts. */
export function rightsTable(): string {
  const rows = [...RIGHTS].map(([path, roles]) => {
    const [, service = '', method = ''] = /^\/synod\.v1\.(\w+)\/(\w+)$/.exec(path) ?? [];
    return [code(service), code(method), callersText(roles)];
  });
  return table(['service', 'method', 'callers'], rows);
}

/** The same for stores, which have many methods and few kinds of callers: a row for each service and kind. */
export function storeRightsTable(): string {
  const rows: { service: string; methods: string[]; callers: string }[] = [];
  for (const [path, roles] of STORE_RIGHTS) {
    const [, service = '', method = ''] = /\.(\w+)\/(\w+)$/.exec(path) ?? [];
    const callers = callersText(roles);
    const same = rows.find((row) => row.service === service && row.callers === callers);
    if (same === undefined) rows.push({ service, methods: [method], callers });
    else same.methods.push(method);
  }
  const cells = rows.map(({ service, methods, callers }) => [code(service), callers, methods.map(code).join(', ')]);
  return table(['service of a store', 'callers', 'methods'], cells);
}

/** `operators, learners`; all three roles together are members. */
function callersText(roles: readonly CallerRole[]): string {
  const text = roles.map((role) => `${role}s`).join(', ');
  return text.replace('acceptors, proposers, learners', 'members');
}

const PAGES: Readonly<Record<string, () => string>> = {
  'docs/operations.md': settingsTable,
  'docs/security.md': () => `${rightsTable()}\n${storeRightsTable()}`,
};

function isSame(a: Row, b: Row): boolean {
  return a.setting === b.setting && a.takes === b.takes && a.preset === b.preset && a.describe === b.describe;
}

function code(text: string): string {
  return `\`${text}\``;
}

/** A page with its table as it is now. Throws where the page has no place for it. */
export function withTable(path: string, page: string): string {
  const [begin, end] = [page.indexOf(BEGIN), page.indexOf(END)];
  if (begin < 0 || end < begin) throw new Error(`${path} has no ${BEGIN.trim()} with ${END.trim()} after it`);
  return page.slice(0, begin + BEGIN.length) + (PAGES[path]?.() ?? '') + page.slice(end);
}

const HELP = `npm run settings: writes the table of all settings into docs/operations.md, and that of rights into docs/security.md.

  --check   write nothing; exit code 1 where a page is not current
  --help    this text

Example:
  npm run settings
`;

/** The program. Resolves to its exit code. */
export function main(argv: readonly string[]): number {
  const { values } = parseArgs({ args: [...argv], options: { help: { type: 'boolean' }, check: { type: 'boolean' } } });
  if (values.help === true) {
    process.stdout.write(HELP);
    return 0;
  }
  let isStale = false;
  for (const path of Object.keys(PAGES)) {
    const page = readFileSync(path, 'utf8');
    const wanted = withTable(path, page);
    if (page === wanted) process.stdout.write(`${path} is current.\n`);
    else if (values.check === true) {
      process.stdout.write(`${path} is not current; run npm run settings.\n`);
      isStale = true;
    } else {
      writeFileSync(path, wanted);
      process.stdout.write(`${path} is written.\n`);
    }
  }
  return isStale ? 1 : 0;
}

if (process.argv[1]?.endsWith('settings-page.js') === true) process.exitCode = main(process.argv.slice(2));
