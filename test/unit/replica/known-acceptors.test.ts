/** Goal: a learner that runs does not forget its acceptors because a row on its disk is damaged. Method: a disk in memory. */
import { expect, test } from '@jest/globals';
import { rosterOf } from '#shared/membership/configuration.ts';
import { KINDS } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { firstOf, nextOf } from '../../support/configurations.ts';
import { IDENTITY } from './support.ts';

test('damage to the rows of roster and configuration changes nothing for a learner that wrote or read them', async () => {
  const disk = new MemoryDisk();
  const open = (): Promise<Replica> => openMemoryReplica(disk, { identity: IDENTITY });
  const knownTo = ({ known }: Replica): unknown[] => [known.roster(), known.later()];
  const [roster, later] = [rosterOf(firstOf()), nextOf(firstOf(), [1, 2, 4])];
  const writer = await open();
  writer.known.setRoster(roster);
  writer.known.setConfiguration(later);
  await writer.save();
  const reader = await open();
  knownTo(reader);

  disk.damage((key, value) => (key[0] === KINDS.roster ? Buffer.alloc(0) : value));
  expect(knownTo(writer)).toEqual([roster, later]);
  expect(knownTo(reader)).toEqual([roster, later]);
  // Control: a start knows neither, and the acceptors tell it.
  expect(knownTo(await open())).toEqual([undefined, undefined]);
});
