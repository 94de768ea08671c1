/** Where a backup lies. The format knows only this interface. */
import { folderTarget } from './targets/folder.ts';
import type { Target } from './targets/port.ts';

export type { Content, StoredFile, Target } from './targets/port.ts';

export interface TargetOptions {
  /** The file with the key that encrypts all files. Without it they are written, and expected, in the clear. */
  readonly keyFile?: string | undefined;
}

/** `where` is a folder. Creates nothing: a folder is made by the first `put`. */
export function openTarget(where: string, _options: TargetOptions = {}): Promise<Target> {
  return Promise.resolve(folderTarget(where));
}
