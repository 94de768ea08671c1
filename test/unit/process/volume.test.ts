/** Goal: a role takes the volumes that container platforms give it, and no directory that other users of a host can write. */
import { expect, test } from '@jest/globals';
import { whyUnsafe } from '#shared/process/volume.ts';

const USER = 1_000_680_000;
const FS_GROUP = 2_000;

test.each([
  // What it is; owner, group, mode, mount point; taken on a host, and in a container.
  ['a private directory', USER, 0, 0o700, false, true, true],
  ['the root of a volume with fsGroup', 0, FS_GROUP, 0o2775, true, false, true],
  ['a directory that fsGroup has changed at the next mount', USER, FS_GROUP, 0o2770, false, false, true],
  ['the same, made under an earlier user id', 10_001, FS_GROUP, 0o2770, false, false, true],
  ['a directory of an image for OpenShift', 0, 0, 0o775, false, false, true],
  ['an emptyDir', 0, 0, 0o777, true, false, true],
  ['a directory that everybody can write, and no volume', 0, 0, 0o777, false, false, false],
  ['a volume of another group', 0, 50, 0o2775, true, false, false],
  ["another user's volume", 10_001, FS_GROUP, 0o755, true, false, false],
  ['a directory made under a lax umask', USER, 0, 0o775, false, false, false],
])('%s', (_, uid, gid, mode, isMountPoint, onHost, inContainer) => {
  const isTaken = (isContainer: boolean): boolean =>
    whyUnsafe('/data', { uid, gid, mode, isMountPoint }, { user: USER, groups: [0, FS_GROUP], isContainer }) ===
    undefined;
  expect([isTaken(false), isTaken(true)]).toEqual([onHost, inContainer]);
});

test("root does not write into a role's volume", () => {
  const volume = { uid: USER, gid: 0, mode: 0o2770, isMountPoint: true };
  expect(whyUnsafe('/data', volume, { user: 0, groups: [0], isContainer: true })).toBeDefined();
});
