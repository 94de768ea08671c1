/** Goal: an acceptor warns of another process at a listed address only if there is one. Method: the answers to Status are given. */
import { expect, test } from '@jest/globals';
import { ListedAcceptors } from '../../../services/acceptor/grpc/listed-acceptors.ts';
import type { Introduction } from '#shared/membership/introduction.ts';
import type { Member, MemberPorts } from '#shared/host/member.ts';
import { writeIntroduction } from '#shared/wire/codec/introduction.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { diskOf } from '../../support/configurations.ts';

const TOLD: Introduction = {
  acceptor: 2,
  disk: diskOf(2),
  roster: { kind: 'complete', disks: new Map([[2, diskOf(2)]]) },
  start: 3,
  draw: 7,
  position: 5,
};

test.each([
  ['the same disk in the same configuration', 2, 2, 1],
  ['another disk in a later configuration', 9, 3, 1],
  ['the same disk in a later configuration', 2, 3, 0],
])('a start that differs at the address is not stored: %s', async (_, disk, number, warnings) => {
  const warned: string[] = [];
  const listed = new ListedAcceptors({
    header: { cluster: 'test', configuration: '', role: 'acceptor', id: 1 },
    clock: new ManualClock(),
    log: { warn: (_fields: unknown, text: string) => warned.push(text) },
  } as unknown as MemberPorts);
  const introduction = writeIntroduction({ ...TOLD, disk: diskOf(disk), roster: { kind: 'none' }, start: 1 });
  const status = { introduction, process: { configuration: { number } } };
  const peer = { id: 2, connection: { unary: () => Promise.resolve(status) } } as unknown as Member;
  expect(await listed.confirm(TOLD, peer, { id: 'ab'.repeat(8), number: 2 })).toBe(false);
  expect(warned.filter((text) => text.includes('another process'))).toHaveLength(warnings);
});
