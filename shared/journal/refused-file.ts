/**
 * Marks a folder that lacks entries or a start that its disk has reported (R5). Each start raises the start number, and may write a little
 * before the member with the proof reaches it. Without the mark, the folder would catch up with that proof, and pass for the right one.
 */
import { SynodError } from '../base/errors.ts';
import type { Disk } from '../base/disk.ts';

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
      `an earlier start found that this disk may lack promises or votes, and left the file ${NAME} in the data folder. Replace the disk; ` +
        `remove the file only if this is certainly its latest state and no copy of it has taken part in this cluster. That start said: ${reason}`,
    );
  } finally {
    await file.close();
  }
}
