/**
 * Generates the chart's settings.json, with which the chart validates settings: the allowed values of each variable
 * that is a number, a size, a duration or an enumeration.
 */
import type { z } from 'zod';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import { backupSettings } from '../../services/backup/config.ts';
import { consoleSettings } from '../../services/console/config.ts';
import { learnerSettings } from '../../services/learner/config.ts';
import { proposerSettings } from '../../services/proposer/config.ts';
import { scalerSettings } from '../../services/scaler/config.ts';
import { envOf } from '#shared/process/config/load.ts';
import type { Meta } from '#shared/process/config/values.ts';
import { CHART } from './render.ts';

export const RULES_FILE = `${CHART}/settings.json`;

/**
 * The settings of every program that the chart runs, each with its environment variable. A variable appears once for
 * each program that reads it.
 */
export const SETTINGS: readonly (readonly [variable: string, type: z.ZodType])[] = [
  acceptorSettings,
  proposerSettings,
  learnerSettings,
  backupSettings,
  consoleSettings,
  scalerSettings,
].flatMap(({ shape }) => Object.entries<z.ZodType>(shape).map(([key, type]) => [envOf(key), type] as const));

/** The allowed values of a setting. `must` is the error message that the program itself gives for an invalid value. */
export type Rule = { readonly must: string } & (
  { readonly words: readonly string[] } | { readonly form: string; readonly min: number; readonly max: number }
);

function findRule(type: z.ZodType): Rule | undefined {
  const { form, min, max } = type.meta() as unknown as Meta;
  const must = type.safeParse('?').error?.issues[0]?.message ?? '';
  if (/^[\w.]+(\|[\w.]+)+$/.test(form)) return { words: form.split('|'), must };
  return min === undefined || max === undefined ? undefined : { form, min, max, must };
}

/** Returns the contents of settings.json, with one line per variable. */
export function rulesText(): string {
  const rules = new Map<string, Set<string>>();
  for (const [variable, type] of SETTINGS) {
    const rule = findRule(type);
    if (rule !== undefined) rules.set(variable, (rules.get(variable) ?? new Set<string>()).add(JSON.stringify(rule)));
  }
  const lines = [...rules].map(([variable, own]) => `  "${variable}": [${[...own].join(', ')}]`).sort();
  return `{\n  "//": "Generated from services/*/config.ts by npm run manifests. Do not edit.",\n${lines.join(',\n')}\n}\n`;
}
