/**
 * Goal: the chart reads sizes and durations as the programs do, and refuses a setting exactly if they would. Method: a small chart with the
 * same helper templates evaluates many texts in one run of Helm, and the programs' own parsers give the expected results.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { CHART } from '../../deploy/helm/render.ts';
import { RULES_FILE, rulesText, SETTINGS } from '../../deploy/helm/settings.ts';
import type { Rule } from '../../deploy/helm/settings.ts';
import { readDuration, readSize } from '#shared/process/config/units.ts';
import { ROOT, textOf } from '../support/source.ts';
import { chart, rendering, settingsOf, statefulSet } from './kustomize.ts';

/** What a template expression gives for each input, which it gets as `.`. A `fail` prints its message, so that the other inputs go on. */
function evaluate(expression: string, inputs: readonly unknown[]): string[] {
  const folder = mkdtempSync(join(tmpdir(), 'synod-chart-'));
  try {
    const filter = (path: string): boolean => !/(\.yaml|\.txt|schema\.json|rules|dashboards)$/.test(path);
    cpSync(join(ROOT, CHART), folder, { recursive: true, filter });
    const checks = join(folder, 'templates/_checks.tpl');
    writeFileSync(checks, readFileSync(checks, 'utf8').replaceAll('fail (', '('));
    writeFileSync(join(folder, 'Chart.yaml'), '{ apiVersion: v2, name: probe, version: 1.0.0 }');
    writeFileSync(join(folder, 'values.yaml'), JSON.stringify({ inputs }));
    const template = `{{ $rules := .Files.Get "settings.json" | fromJson }}
kind: Results
results:
{{- range .Values.inputs }}
  - {{ ${expression} | toJson }}
{{- end }}`;
    writeFileSync(join(folder, 'templates/results.yaml'), template);
    return (chart({ chart: folder })[0] as unknown as { results: string[] }).results;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

const COUNTS = ['0', '1', '08', '90', '1.5', '0.001', '2147', '1.', '.5', '-1', '1e3', '1,5', ''];
const spellings = (units: string): string[] =>
  COUNTS.flatMap((count) => ['', ...units.split(' ')].flatMap((unit) => [count + unit, `${count} ${unit}`]));
const SIZES = spellings('B b k K kB Ki kib m M mb Mi MiB g G GB Gi gi GiB T TB Ti TiB P Pi i iB bytes');
const SINGLE = spellings('ms MS msec milliseconds s S sec seconds m M min Minutes h H hr hours d D days w weeks y us');
/** Every selection of these parts, with each unit at most once. Node's Temporal accepts a repeated unit, which ISO 8601 forbids. */
const ISO = [['0Y'], ['1M'], ['0W', '1W'], ['2D'], ['T'], ['1H', '1.5h'], ['30M', '0,5M'], ['0.25S']].reduce(
  (texts, parts) => texts.flatMap((text) => [text, ...parts.map((part) => text + part)]),
  ['P'],
);
const DURATIONS = [
  ...SINGLE,
  ...['1h30m', '1h 30m', ' 2 days 1 hour ', '1h30', '1h  30m', 'P', 'PT', 'PT5M', 'P1DT', 'pt5m', 'P0Y', 'P1DT1.5H'],
  ...SINGLE.map((text) => `1h${text}`),
  ...ISO,
];

test('the rules for settings are what `npm run manifests` makes', () => {
  expect(textOf(ROOT, RULES_FILE)).toBe(rulesText());
});

rendering('the chart', () => {
  test.each([
    ['synod.bytes', readSize, SIZES],
    ['synod.milliseconds', readDuration, DURATIONS],
  ])('reads with %s what settings read', (template, read, texts) => {
    const results = evaluate(`include "${template}" .`, texts);
    expect(results.filter(Boolean).length).toBeGreaterThan(200);
    expect(texts.filter((text, at) => results[at] !== String(read(text) ?? ''))).toEqual([]);
  });

  test('gives Kubernetes each size in its own spelling, with the same bytes', () => {
    const sizes = SIZES.filter((text) => readSize(text) !== undefined);
    const quantities = evaluate('include "synod.quantity" .', sizes);
    expect(quantities.filter((each) => !/^\d+([kMGT]|[KMGT]i)?$/.test(each))).toEqual([]);
    expect(quantities.map(readSize)).toEqual(sizes.map(readSize));
  });

  test('refuses a value at the edge of a range exactly if a program does, in the same words', () => {
    const { '//': _notice, ...rules } = JSON.parse(rulesText()) as Record<string, Rule[]>;
    const edgesOf = (rule: Rule): readonly string[] =>
      'words' in rule
        ? rule.words
        : [rule.min - 1, rule.min, rule.max, rule.max + 1].map(
            (each) => `${each}${rule.form === 'DURATION' ? 'ms' : ''}`,
          );
    const cases = Object.entries(rules).flatMap(([variable, own]) =>
      [...own.flatMap(edgesOf), 'yes', '5', ''].map((text) => [variable, text] as const),
    );
    expect(Object.keys(rules)).toEqual(expect.arrayContaining(['SYNOD_STORE_QUOTA', 'SYNOD_KEEP', 'SYNOD_LOG_LEVEL']));
    const messages = evaluate('include "synod.checkSetting" (list $rules "" (first .) (last .))', cases);
    for (const [at, [variable, text]] of cases.entries()) {
      const types = SETTINGS.filter(([each]) => each === variable).map(([, type]) => type);
      const [issue] = types.flatMap((type) => type.safeParse(text).error?.issues ?? []);
      const expected = issue === undefined ? '' : expect.stringContaining(text === '' ? 'must' : issue.message);
      expect([variable, text, messages[at]]).toEqual([variable, text, expected]);
    }
  });

  test('takes sizes and durations in its values as people write them', () => {
    const objects = chart({
      values: [
        'acceptors.storage=30 GiB,acceptors.replaceAfter=1h 30m,learners.storage=20000000000,settings.SYNOD_STORE_QUOTA=4GB',
        'resources.limits.memory=1.5Gi,resources.requests.memory=600MB,resources.limits.ephemeral-storage=1GiB',
      ],
    });
    const [acceptor, learner] = (['acceptor', 'learner'] as const).map((role) => statefulSet(objects, role).spec!);
    const claims = [acceptor!, learner!].map(({ volumeClaimTemplates }) => volumeClaimTemplates![0]!.spec!.resources);
    expect(claims).toEqual([{ requests: { storage: '30Gi' } }, { requests: { storage: '20G' } }]);
    const { env, resources } = acceptor!.template.spec!.containers[0]!;
    expect(env).toContainEqual({ name: 'SYNOD_REPLACE_AFTER', value: '1h 30m' });
    expect(resources).toMatchObject({
      requests: { memory: '600M' },
      limits: { memory: '1536Mi', 'ephemeral-storage': '1Gi' },
    });
    expect(settingsOf(objects).data).toMatchObject({
      NODE_OPTIONS: expect.stringMatching(/size=480$/),
      SYNOD_JOURNAL_BYTES_MAX: '10240MiB',
    });
  });

  test.each([
    ['acceptors.storage=lots', /acceptors.storage must be a size such as/],
    ['learners.storage=20', /learners.storage must be at least 2Gi, not 20:/],
    ['resources.limits.memory=512m', /resources.limits.memory.* must be a size/],
    ['resources.requests.memory=4GiB', /requests.memory of acceptors is 4Gi, which is more than its limit of 2Gi/],
    ['learners.resources.limits.cpu=0.25', /requests.cpu of learners is 500m, which is more than its limit of 0.25/],
    ['resources.limits.cpu=two', /limits.cpu/],
    ['acceptors.replaceAfter=5M', /acceptors.replaceAfter must be a duration/],
    ['settings.SYNOD_STORE_QUOTA=4 gigs', /settings.SYNOD_STORE_QUOTA must be a size/],
    ['settings.SYNOD_LOG_LEVEL=verbose', /settings.SYNOD_LOG_LEVEL must be one of debug, /],
    ['backup.settings.SYNOD_INTERVAL=1h', /backup.settings.SYNOD_INTERVAL must be a duration.* to 10s, not "1h"/],
  ])('refuses %s', (value, why) => {
    expect(() => chart({ values: [value] })).toThrow(why);
  });
});
