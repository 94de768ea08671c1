/**
 * Goal: Patroni keeps one primary through the deaths of Synod's members, and promotes the replica when the primary
 * dies. Method: two real PostgreSQL servers of Debian's packages, whose Patronis speak etcd's JSON to the learners.
 */
import { execFile, execFileSync } from 'node:child_process';
import { chownSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { storeLog } from '#shared/kv/log.ts';
import { built, Harness, isAlive, scratch } from '../../../support/cluster.ts';
import { freePorts } from '../../../support/ports.ts';
import { Daemon, describeSuite } from '../suite.ts';

const VERSIONS = '/usr/lib/postgresql';

/** PostgreSQL does not run as root. */
function account(): { readonly uid: number; readonly gid: number } {
  const user = process.getuid?.() === 0 ? ['postgres'] : [];
  const idOf = (flag: string): number => Number(execFileSync('id', [flag, ...user], { encoding: 'utf8' }));
  return { uid: idOf('-u'), gid: idOf('-g') };
}

class Database {
  readonly patroni: Daemon;
  readonly #bin = join(VERSIONS, readdirSync(VERSIONS).sort().at(-1)!, 'bin');
  readonly #data: string;
  readonly #api: string;
  readonly #port: number;

  constructor(folder: string, name: string, hosts: readonly string[], [port, api]: readonly number[]) {
    this.#data = join(folder, name);
    this.#api = `127.0.0.1:${api}`;
    this.#port = port!;
    const config = {
      scope: 'orders',
      name,
      etcd3: { hosts },
      restapi: { listen: this.#api, connect_address: this.#api },
      watchdog: { mode: 'off' },
      bootstrap: { dcs: { ttl: 30, loop_wait: 2, retry_timeout: 14 }, initdb: ['no-sync'] },
      postgresql: {
        listen: `127.0.0.1:${port}`,
        connect_address: `127.0.0.1:${port}`,
        data_dir: this.#data,
        bin_dir: this.#bin,
        pgpass: `${this.#data}.pgpass`,
        authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
        parameters: { unix_socket_directories: folder, fsync: 'off' },
        pg_hba: ['local all all trust', 'host all,replication all 127.0.0.1/32 trust'],
      },
    };
    const file = `${this.#data}.yaml`;
    writeFileSync(file, JSON.stringify(config));
    const env = { PATH: process.env['PATH'], HOME: folder, LC_ALL: 'C' };
    this.patroni = new Daemon('patroni', [file], `${this.#data}.log`, { ...account(), cwd: folder, env });
  }

  async sql(statement: string): Promise<string> {
    const args = ['-h', '127.0.0.1', '-p', String(this.#port), '-U', 'postgres', '-XAtc', statement];
    return (await promisify(execFile)(join(this.#bin, 'psql'), args)).stdout.trim();
  }

  becomes(role: 'primary' | 'replica'): Promise<void> {
    return this.patroni.until(`it is the ${role}`, async () => (await fetch(`http://${this.#api}/${role}`)).ok);
  }

  /** Waits for some rounds in which Patroni has renewed its lease. */
  async goesOn(): Promise<void> {
    const rounds = (): number => this.patroni.said.split('no action. I am').length;
    const before = rounds();
    await this.patroni.until('it goes on', () => Promise.resolve(rounds() >= before + 2));
  }

  /** As if its machine had failed. */
  async kill(): Promise<void> {
    await this.patroni.kill();
    const file = join(this.#data, 'postmaster.pid');
    const pid = existsSync(file) ? parseInt(readFileSync(file, 'utf8')) : 0;
    if (pid > 0 && isAlive(pid)) process.kill(pid, 'SIGQUIT');
  }
}

describeSuite('Patroni', () => {
  const { path: folder, remove } = scratch();
  const databases: Database[] = [];
  let harness: Harness;
  let first: Database;
  let second: Database;

  async function start(name: string, role: 'primary' | 'replica'): Promise<Database> {
    const hosts = harness.cluster.members.flatMap(({ etcd }) => etcd ?? []);
    const database = new Database(folder, name, hosts, await freePorts(2));
    databases.push(database);
    await database.becomes(role);
    return database;
  }

  beforeAll(async () => {
    const { uid, gid } = account();
    chownSync(folder, uid, gid);
    await built();
    harness = await Harness.start();
    first = await start('first', 'primary');
    second = await start('second', 'replica');
  });
  afterAll(async () => {
    for (const each of databases) await each.kill();
    await (harness as Harness | undefined)?.stop();
    remove();
  });

  test('the primary stays while an acceptor, the leading proposer and each learner are killed', async () => {
    for (const id of [1, 2]) {
      const leader = await harness.leads(storeLog(1));
      await Promise.all([harness.end('acceptor', id), harness.end('proposer', leader), harness.end('learner', id)]);
      await Promise.all([first.goesOn(), second.goesOn()]);
      await harness.allBack();
    }
    await first.becomes('primary');
    expect(first.patroni.said).not.toMatch(/demot/i);
    expect(second.patroni.said).not.toMatch(/promot/i);
  });

  test('the primary dies, and a learner with it: its lease ends, and the replica takes over with the data', async () => {
    await first.sql('create table orders as select 1 as id');
    await second.patroni.until('it has the row', async () => (await second.sql('select id from orders')) === '1');
    await Promise.all([first.kill(), harness.end('learner', 1)]);
    await second.becomes('primary');
    await second.patroni.until('it writes', async () => (await second.sql('select pg_is_in_recovery()')) === 'f');
    await second.sql('insert into orders values (2)');
    expect(await second.sql('select sum(id) from orders')).toBe('3');
  });
});
