/**
 * Marks a folder whose journal lacks entries that it once had (R5). Without the mark, each start could write a little before the member with
 * the proof reaches it, until the journal is as long as it was, and nothing tells it from the right one.
 */
import { SynodError } from '../base/errors.ts';
import type { Disk } from '../ports/disk.ts';

const NAME = 'refused';
const BYTES_MAX = 4_096;

/** The name alone counts, so it is made durable first: a full disk may not take the text. */
export async function markRefused(disk: Disk, reason: string): Promise<void> {
  const file = await disk.open(NAME, 'create');
  try {
    await disk.syncFolder();
    await file.write(0, Buffer.from(reason));
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Rejects with DATA_LOSS if the folder is marked. */
export async function requireUnrefused(disk: Disk): Promise<void> {
  if (!(await disk.list()).includes(NAME)) return;
  const file = await disk.open(NAME, 'read');
  try {
    const reason = Buffer.from(await file.read(0, Math.min(await file.size(), BYTES_MAX))).toString();
    throw new SynodError(
      'DATA_LOSS',
      `an earlier start found that this disk has lost promises or votes, and left the file ${NAME} in the data folder. Replace the disk; ` +
        `remove the file only if the journal is certainly the latest that this acceptor wrote. That start said: ${reason}`,
    );
  } finally {
    await file.close();
  }
}
