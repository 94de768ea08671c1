/** Reads the Prometheus recording and alerting rules from their YAML files. */
import { parse } from 'yaml';

const RULE_FILES = [
  'deploy/monitoring/prometheus/rules/recording.yaml',
  'deploy/monitoring/prometheus/rules/alerts.yaml',
] as const;

export interface Rule {
  readonly alert?: string;
  readonly record?: string;
  readonly expr: string;
  readonly for?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
}

export interface RuleGroup {
  readonly name: string;
  readonly rules: readonly Rule[];
}

/** Returns the rule groups of all rule files. `read` reads a file of the repository. */
export function readRules(read: (path: string) => string): RuleGroup[] {
  return RULE_FILES.flatMap((path) => (parse(read(path)) as { groups: RuleGroup[] }).groups);
}
