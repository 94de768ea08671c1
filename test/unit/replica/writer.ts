/** The process that `faults.test.ts` kills: goes on with log "x" and prints each slot below which it was told that all is durable. */
import { writeSync } from 'node:fs';
import { applyAll } from '../../../services/local/embedded/memory-replica.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import { IDENTITY, batchesOf, someLog } from './support.ts';

const folder = process.argv[2] ?? '';
const store = await openReplica({ directory: folder, identity: IDENTITY, saveSlots: 500 });
const batches = batchesOf('x', someLog(60_000), () => 150, store.progress('x')?.next ?? 0);
// On a busy machine the signal may come late, and the next two starts need work, too.
for (const batch of batches.slice(0, 130)) {
  await applyAll(store, [batch]);
  writeSync(1, `${batch.first + batch.batch.count}\n`);
}
// Waits for the signal. If the test has died, its pipe ends this process.
process.stdin.resume();
