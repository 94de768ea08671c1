/** Manages the pod in which two clients write throughout the run, and collects their responses. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { TIMEOUT, until } from './kube.ts';
import type { Kube } from './kube.ts';
import { CLIENTS, faultsOf, isAcknowledged } from './ledger.ts';
import type { Answer, Held } from './ledger.ts';
import { fileOf } from './run.ts';

const WRITES_MIN = 10;

export class Load {
  /**
   * The name of the log and the prefix of the keys. It is unique, because a cluster left by `--keep` still has the data
   * of earlier runs.
   */
  readonly name = `load-${Date.now().toString(36)}`;
  readonly answers: Answer[] = [];
  readonly #kube: Kube;
  readonly #excused = new Set<Answer>();
  #following: Promise<unknown> | undefined;

  constructor(kube: Kube) {
    this.#kube = kube;
  }

  /** Starts or restarts the pod. */
  async start(): Promise<void> {
    const kube = this.#kube;
    await this.stop();
    await kube.kubectl('create configmap load --from-file=test/kubernetes/pod');
    await kube.apply(fileOf('test/kubernetes/pod/load.yaml').replace('$NAME', this.name));
    await kube.kubectl(`wait --for=condition=Ready pod/load ${TIMEOUT}`);
    const [program = '', ...args] = kube.command('logs --follow load');
    const logs = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    createInterface(logs.stdout).on('line', (line) => {
      if (line.startsWith('{')) this.answers.push(JSON.parse(line) as Answer);
      else process.stderr.write(`load: ${line}\n`);
    });
    this.#following = once(logs, 'close').then(() => (this.#following = undefined));
    await this.goesOn();
  }

  async stop(): Promise<void> {
    await this.#kube.kubectl('delete pod/load configmap/load --ignore-not-found');
    await this.#following;
  }

  /** Waits until each client has had WRITES_MIN more writes acknowledged. */
  async goesOn(): Promise<void> {
    const from = this.answers.length;
    await until('writes are acknowledged', () => {
      assert(this.#following, 'the load has ended');
      const acknowledged = this.answers.slice(from).filter(isAcknowledged);
      return CLIENTS.every((client) => acknowledged.filter((each) => each.client === client).length >= WRITES_MIN);
    });
  }

  /** Rejects unless every acknowledged write is present exactly once, at its reported slot or revision. */
  async check(): Promise<void> {
    const answers = this.answers.filter((each) => !this.#excused.has(each));
    const faults = faultsOf(answers, await this.#read());
    assert(faults.length === 0, `${faults.length} faults: ${faults.slice(0, 10).join('; ')}`);
  }

  /** After a restore, exempts those of these writes that were lost from later checks. Returns how many were lost. */
  async excuseLost(answers: readonly Answer[]): Promise<number> {
    const held = new Set((await this.#read()).map(({ value }) => value));
    const lost = answers.filter((each) => isAcknowledged(each) && !held.has(each.value));
    for (const each of lost) this.#excused.add(each);
    return lost.length;
  }

  async #read(): Promise<Held[]> {
    return JSON.parse(await this.#kube.kubectl(`exec load -- node /scripts/read.mjs ${this.name}`)) as Held[];
  }
}
