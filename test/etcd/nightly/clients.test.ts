/**
 * Goal: clients that others have written for etcd work with Synod, also while members die. Method: a small program for each client does all that
 * clients do (clients/judge.ts) on a real cluster, in which the leading proposer and a learner are killed at once, for each learner. What the program
 * printed is compared with what the store holds.
 */
import { spawn } from 'node:child_process';
import { cpSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { storeLog } from '#shared/kv/log.ts';
import { WatchCreateRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { built, eventually, Harness, scratch } from '../../support/cluster.ts';
import { describeWith, started } from '../../support/examples.ts';
import type { Started } from '../../support/examples.ts';
import { tools } from '../../support/tools.ts';
import type { Tools } from '../../support/tools.ts';
import { buildJava } from '../../support/interop.ts';
import { runOrThrow } from '../../support/run-or-throw.ts';
import { utf8 } from '../../support/store.ts';
import { until } from '../../support/until.ts';
import { faultsOf } from '../clients/judge.ts';
import type { Change, Line } from '../clients/judge.ts';
import { Peer } from '../../support/etcd-peer.ts';

// Each client is fetched and compiled first.
jest.setTimeout(900_000);

type Command = readonly [string, ...string[]];

interface Client {
  readonly tools: Tools;
  /** Makes the program in a directory. Returns the command that runs it. */
  readonly prepare: (folder: string) => Command;
}

const source = (name: string): string => join(import.meta.dirname, '../clients', name);

const CLIENTS: Readonly<Record<string, Client>> = {
  'etcd3 for Node': {
    tools: tools(),
    prepare: (folder) => {
      cpSync(source('etcd3'), folder, { recursive: true });
      runOrThrow('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: folder });
      return [process.execPath, join(folder, 'client.mjs')];
    },
  },
  'client/v3 for Go': {
    tools: tools('go'),
    prepare: (folder) => {
      const program = join(folder, 'client');
      runOrThrow('go', ['build', '-o', program], { cwd: source('go'), env: { ...process.env, CGO_ENABLED: '0' } });
      return [program];
    },
  },
  'etcd-client for Rust': {
    tools: tools('cargo', 'protoc'),
    prepare: (folder) => {
      runOrThrow('cargo', ['build', '--locked', '--target-dir', folder, '--manifest-path', source('rust/Cargo.toml')]);
      return [join(folder, 'debug', 'client')];
    },
  },
  'jetcd for Java': {
    tools: tools('javac', 'mvn'),
    prepare: (folder) => buildJava(source('jetcd'), folder, 'Main'),
  },
};

/** What a program does, by the lines that tell of it. */
const DEEDS = ['wrote', 'counted', 'read', 'saw', 'renewed', 'took lock', 'took election'] as const;

function deedOf(line: Line): string {
  if (line.did === 'wrote') return line.key.endsWith('/counter') ? 'counted' : 'wrote';
  return 'what' in line ? `${line.did} ${line.what}` : line.did;
}

class Program {
  readonly lines: Line[] = [];
  readonly #running: Started;

  constructor([command, ...args]: Command) {
    this.#running = started(spawn(command, args));
  }

  /** Waits until all that it does has come about again. */
  async goesOn(): Promise<void> {
    const before = this.#counts();
    await eventually('the program goes on with everything', () => {
      const { child, said } = this.#running;
      if (child.exitCode !== null) throw new Error(`the program ended with code ${child.exitCode}: ${said()}`);
      const now = this.#counts();
      return DEEDS.every((deed) => (now.get(deed) ?? 0) >= (before.get(deed) ?? 0) + (deed === 'renewed' ? 1 : 5));
    }).catch((error: unknown) => {
      const counts = JSON.stringify([...before, ...this.#counts()]);
      throw new Error(`${String(error)}; it did ${counts} and said ${this.#running.said()}`);
    });
  }

  async finish(): Promise<void> {
    this.#running.child.stdin?.end();
    const code = await this.#running.ended;
    this.#counts();
    if (code !== 0) throw new Error(`the program ended with code ${code}: ${this.#running.said()}`);
  }

  kill(): void {
    this.#running.child.kill('SIGKILL');
  }

  #counts(): Map<string, number> {
    for (const text of this.#running.lines.slice(this.lines.length)) this.lines.push(JSON.parse(text) as Line);
    const counts = new Map<string, number>();
    for (const line of this.lines) counts.set(deedOf(line), (counts.get(deedOf(line)) ?? 0) + 1);
    return counts;
  }
}

/** All changes of the keys below `kv/`, up to that of `kv/end`. */
async function historyOf(address: string, prefix: string): Promise<Change[]> {
  const peer = new Peer(address);
  const changes = (): Change[] =>
    (peer.watched.get('0') ?? []).flatMap((event) => {
      if (typeof event !== 'object') return [];
      const { type, kv } = event as { readonly type: number; readonly kv: Readonly<Record<string, string>> };
      return [
        { key: kv['key'] ?? '', value: type === 0 ? (kv['value'] ?? '') : null, revision: Number(kv['modRevision']) },
      ];
    });
  try {
    const request = { key: utf8(`${prefix}kv/`), rangeEnd: utf8(`${prefix}kv0`), startRevision: 1n };
    await peer.do({ kind: 'watch', request: WatchCreateRequest.fromPartial(request) });
    await until(() => changes().at(-1)?.key === `${prefix}kv/end`);
    return changes();
  } finally {
    peer.close();
  }
}

let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start();
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

for (const [name, client] of Object.entries(CLIENTS))
  describeWith(client.tools, name, () => {
    const { path: folder, remove } = scratch();
    let command: Command;
    beforeAll(async () => {
      mkdirSync(folder, { recursive: true });
      command = client.prepare(folder);
      await harness.allBack();
    });
    afterAll(remove);

    test('loses nothing when the leading proposer and the learner that it calls are killed', async () => {
      const learners = harness.cluster.members.flatMap(({ etcd }) => etcd ?? []);
      const prefix = `${name}/`;
      const program = new Program([...command, learners.join(), prefix]);
      harness.onStop(() => {
        program.kill();
      });
      await program.goesOn();
      for (const learner of [1, 2]) {
        const leader = await harness.leads(storeLog(1));
        await Promise.all([harness.end('proposer', leader), harness.end('learner', learner)]);
        await program.goesOn();
        await harness.allBack();
      }
      await program.goesOn();
      await program.finish();
      expect(faultsOf(program.lines, await historyOf(learners[0] ?? '', prefix))).toEqual([]);
    });
  });
