/**
 * Goal: a cluster grows from three hosts to five and shrinks to three under writes, and can then lose its last founder, with no restart of
 * the hosts that stay. Method: hosts in network namespaces, each with a writer and a reader. Each test begins where the one before has ended.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ROLES } from '#shared/client/local-ports.ts';
import { eventually } from '../../support/cluster.ts';
import { describeWith } from '../../support/examples.ts';
import { namespacesMissing, Sites } from '../sites.ts';

describeWith({ missing: namespacesMissing }, 'hosts that come and go', () => {
  let sites: Sites;

  const host = (id: number) => sites.hosts[id - 1]!;
  const addresses = (...ids: number[]) => ids.map((id) => host(id).address);
  const pids = (...ids: number[]) => ids.flatMap((id) => ROLES.map((role) => host(id).pid(role)));
  const change = (...args: string[]) => sites.synodctlOrThrow('host', ...args, '--dir', sites.dir);

  async function listHosts() {
    const rows = (await change('list', '--json')).trim().split('\n');
    return rows
      .map((row) => JSON.parse(row) as { host: string; state: string })
      .map((row) => `${row.host} ${row.state}`);
  }

  beforeAll(async () => {
    sites = await Sites.create(['here', 'here', 'here']);
    await sites.init(addresses(1, 2, 3));
    for (const each of sites.hosts) sites.startClients(each);
    await sites.clients.waitForWrites();
  });
  afterAll(() => (sites as Sites | undefined)?.close());

  test('two hosts join', async () => {
    const before = pids(1, 2, 3);
    const added = [await sites.addHost('here'), await sites.addHost('here')];
    const plan = await change('add', ...addresses(4, 5), '--no-wait');
    expect(plan).toMatch(/before +3 +3 +the loss of any 1 machine\nafter +5 +5 +the loss of any 2 machines/);
    for (const each of added) each.start();
    await eventually('the new learner is refused', () =>
      host(4).log.includes('learner 4 is not on the list of members'),
    );
    await change('add', ...addresses(4, 5), '--yes');
    for (const each of added) sites.startClients(each);
    await sites.waitUntilReady();
    await sites.clients.waitForWrites();
    expect(await listHosts()).toEqual(addresses(1, 2, 3, 4, 5).map((address) => `${address} ready`));
    expect(JSON.parse(await sites.synodctlOrThrow('status', '--json'))).toMatchObject({ survives: 2 });
    expect(pids(1, 2, 3)).toEqual(before);
  });

  test('two founders leave while they run, and are refused from then on', async () => {
    const before = pids(3, 4, 5);
    for (const id of [1, 2]) await sites.clients.remove(id);
    await change('remove', ...addresses(1, 2), '--yes');
    await sites.clients.waitForWrites();
    await eventually('the old learner is refused', () =>
      host(1).log.includes('learner 1 was removed from the cluster'),
    );
    await sites.destroy([host(1), host(2)]);
    await sites.clients.waitForWrites();
    expect(await listHosts()).toEqual(addresses(3, 4, 5).map((address) => `${address} ready`));
    expect(pids(3, 4, 5)).toEqual(before);
  });

  test('the last founder is destroyed and replaced, and all hosts can then restart at once', async () => {
    await sites.destroy([host(3)]);
    const next = await sites.addHost('here');
    await expect(change('replace', ...addresses(3, 4), '--yes')).rejects.toThrow('is a host of this cluster already');
    await change('replace', ...addresses(3, 6), '--no-wait');
    await expect(change('replace', ...addresses(2, 6), '--yes')).rejects.toThrow(
      `no member runs on ${host(2).address}`,
    );
    next.start();
    await change('replace', ...addresses(3, 6), '--yes');
    sites.startClients(next);
    await sites.clients.waitForWrites();
    for (const id of [4, 5, 6]) await host(id).kill();
    for (const id of [4, 5, 6]) host(id).start();
    await sites.waitUntilReady();
    await sites.clients.waitForWrites();
    expect(await sites.synodctlOrThrow('status')).toMatch(/^OK: /);
  });

  test('a host that has lost its disks comes back under its number, and no acknowledged write is lost', async () => {
    await expect(change('replace', ...addresses(5), '--yes')).rejects.toThrow('has not lost its disk');
    await host(5).wipe();
    host(5).start();
    await change('replace', ...addresses(5), '--yes');
    await sites.clients.waitForWrites();
    expect(await listHosts()).toEqual(addresses(4, 5, 6).map((address) => `${address} ready`));
    expect(await sites.clients.stopAndVerify()).toEqual([]);
  });
});
