/** `npm run e2e:kubernetes` installs Synod on a real Kubernetes, and runs all scenarios while two clients write. */
import assert from 'node:assert/strict';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '#shared/base/errors.ts';
import { table } from '#shared/ops/table.ts';
import { helm, kustomize } from './installers.ts';
import { findKind } from './kind.ts';
import { Kube } from './kube.ts';
import { CLIENTS, isAcknowledged, longestGap } from './ledger.ts';
import { Load } from './load.ts';
import { Local } from './local.ts';
import { isInstalled } from './platform.ts';
import { scrape, stranger } from './scenarios/access.ts';
import { calm, install, reinstall, upgrade } from './scenarios/install.ts';
import { kill, loseAcceptorVolume, loseLearnerVolume, rolls, scale } from './scenarios/members.ts';
import { loseAcceptors, loseAll } from './scenarios/restore.ts';
import { note } from './scenarios/scenario.ts';
import type { Scenario, World } from './scenarios/scenario.ts';

const SCENARIOS: readonly Scenario[] = [
  ...[calm, stranger, scrape, ...rolls, kill, scale(3, 5), scale(5, 3), loseAcceptorVolume, loseLearnerVolume],
  ...[upgrade, reinstall, loseAll, loseAcceptors],
];
const EXIT = { ok: 0, failed: 1, usage: 64, missing: 69 };

const HELP = `npm run e2e:kubernetes: installs Synod on a real Kubernetes, injects faults while two clients write, and checks every write.
It uses kind if that is installed and Docker or podman answers. Otherwise it starts one node in namespaces of its own, which takes Linux
and root; \`.ci/nightly kubernetes\` installs the programs for that.

  --install HOW   helm (default) or kustomize
  --only PATTERN  only the scenarios whose names match
  --keep          leave Kubernetes running. The next run reuses it, and removes it unless --keep is given again
  --down          only remove a Kubernetes that was kept
  --no-build      use the existing image, even if the sources have changed
  --folder DIR    for images and logs (default ~/.cache/synod-kubernetes)

Scenarios:
${SCENARIOS.map(({ name }) => `  ${name}`).join('\n')}

Example:
  npm run e2e:kubernetes -- --install kustomize --only 'roll|kill'

Exit codes: 0 all checks passed; 1 a check failed; 64 wrong usage; 69 a program is missing, and nothing was started.
`;

function readOptions() {
  const flag = { type: 'boolean', default: false } as const;
  const { values } = parseArgs({
    options: {
      ...{ help: flag, keep: flag, down: flag, 'no-build': flag },
      install: { type: 'string', default: 'helm' },
      only: { type: 'string', default: '' },
      folder: { type: 'string', default: join(homedir(), '.cache/synod-kubernetes') },
    },
  });
  if (!['helm', 'kustomize'].includes(values.install)) throw new Error('--install must be helm or kustomize');
  const scenarios = SCENARIOS.filter(({ name }) => new RegExp(values.only).test(name));
  if (scenarios.length === 0) throw new Error(`no scenario matches ${values.only}`);
  return { ...values, scenarios, folder: resolve(values.folder) };
}

/** Runs and logs one step. Returns its duration in seconds. */
async function step(name: string, work: () => Promise<void>): Promise<number> {
  const began = performance.now();
  process.stdout.write(`── ${name}\n`);
  await work();
  const seconds = Math.round((performance.now() - began) / 1_000);
  note(`ok after ${seconds} s`);
  return seconds;
}

/** Runs one scenario and checks all writes. Returns the scenario's row of the summary table. */
async function play(scenario: Scenario, world: World): Promise<string[]> {
  const { kube, load } = world;
  const from = load.answers.length;
  const seconds = await step(scenario.name, async () => {
    await kube.kubectl('delete events --field-selector=reason=FailedPreStopHook');
    await scenario.run(world);
    await load.goesOn();
    await load.check();
    if (scenario.isOutage) return;
    const failed = load.answers.slice(from).filter((each) => !isAcknowledged(each));
    assert(failed.length === 0, `${failed.length} writes failed: ${JSON.stringify(failed.slice(0, 3))}`);
    const hooks = await kube.kubectl('get events --field-selector=reason=FailedPreStopHook');
    assert(hooks === '', `a pod stopped before the scaler let it go:\n${hooks}`);
  });
  const answers = load.answers.slice(from);
  const acknowledged = answers.filter(isAcknowledged).length;
  const gaps = CLIENTS.map((client) => `${longestGap(load.answers, client, from)} ms`);
  return [scenario.name, `${seconds} s`, ...gaps, String(acknowledged), String(answers.length - acknowledged)];
}

/** Prints logs, warnings and pods after a failure, because the cluster is about to be deleted. */
async function printState({ kube, load }: World): Promise<void> {
  const logs = 'logs --selector=app.kubernetes.io/part-of=synod --prefix --tail=3 --ignore-errors';
  for (const line of [logs, 'get events --field-selector=type=Warning', 'get pods --output=wide'])
    process.stderr.write(await kube.kubectl(line).catch((error: unknown) => `${messageOf(error)}\n`));
  process.stderr.write(`The last answers: ${JSON.stringify(load.answers.slice(-4))}\n`);
}

async function main(options: ReturnType<typeof readOptions>): Promise<number> {
  const { folder: directory, keep } = options;
  const state = join(directory, 'state');
  // Use a private kubeconfig and drop Helm's variables, so that no child process can reach one of the user's clusters.
  process.env['KUBECONFIG'] = join(state, 'kubeconfig');
  process.env['KUBECACHEDIR'] = join(state, 'cache');
  for (const name of Object.keys(process.env)) if (name.startsWith('HELM_')) Reflect.deleteProperty(process.env, name);
  const where = { directory, state, keep, build: !options['no-build'] };
  const platform = (await findKind(where)) ?? new Local(where);
  if (options.down) return platform.stop().then(() => EXIT.ok);
  const isHelm = options.install === 'helm';
  const missing = ['kubectl', ...(isHelm ? ['helm'] : []), ...platform.needs].filter((each) => !isInstalled(each));
  if (platform instanceof Local && process.getuid?.() !== 0) missing.push('root');
  if (missing.length > 0) {
    process.stderr.write(`To run on ${platform.name}, these are missing: ${missing.join(', ')}; see --help\n`);
    return EXIT.missing;
  }
  const kube = new Kube(platform);
  const world = { kube, load: new Load(kube), installer: isHelm ? helm(kube) : kustomize(kube, state) };
  const rows: string[][] = [];
  try {
    await step(`build the image, and start Kubernetes: ${platform.name}`, () => platform.start());
    await step(`install by ${options.install}`, () => install(world));
    await step('two clients begin to write', () => world.load.start());
    for (const scenario of options.scenarios) rows.push(await play(scenario, world));
    return EXIT.ok;
  } catch (error) {
    await printState(world);
    note(`FAILED: ${messageOf(error)}`);
    return EXIT.failed;
  } finally {
    const head = ['scenario', 'took', ...CLIENTS.map((client) => `longest gap, ${client}`), 'acknowledged', 'failed'];
    process.stdout.write(`\n${table(head, rows).join('\n')}\n`);
    if (keep) note(`Kubernetes is kept: KUBECONFIG=${process.env['KUBECONFIG']} ${kube.command('get pods').join(' ')}`);
    await (keep ? world.load.stop() : platform.stop());
  }
}

let options;
try {
  options = readOptions();
} catch (error) {
  process.stderr.write(`e2e:kubernetes: ${messageOf(error)}; see --help\n`);
  process.exit(EXIT.usage);
}
if (options.help) process.stdout.write(HELP);
else process.exitCode = await main(options);
