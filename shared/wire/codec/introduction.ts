/**
 * Encodes and decodes what detects a wrong or rolled-back acceptor disk (R5): welcomes, introductions, rosters, and the
 * roster file.
 */
import { assertNever } from '#shared/base/assert.ts';
import type {
  Disks,
  Introduction,
  IntroductionAnswer,
  Remembered,
  Roster,
  RosterState,
} from '#shared/membership/introduction.ts';
import { disksOf } from '#shared/membership/introduction.ts';
import type * as wire from '../gen/synod/v1/acceptor.ts';
import type { IntroduceResponse } from '../gen/synod/v1/acceptor_service.ts';
import type { Remembered as WireRemembered } from '../gen/synod/v1/common.ts';
import { RosterRecord } from '../gen/journal/v1/record.ts';
import { checkProtocol, PROTOCOL } from '../protocol.ts';
import { bytesOf, hexOf, ID_BYTES, member, need, parse, readPosition, refuse, whole, writeOrNone } from './fields.ts';

/** An acceptor, its disk, its current start, and the newest position in its journal. */
export interface Welcome extends Remembered {
  readonly acceptor: number;
  readonly disk: string;
  /** The disk id of each acceptor; undefined until the roster is complete. */
  readonly roster?: Disks | undefined;
}

export function writeWelcome(w: Welcome): wire.Welcome {
  const disk = bytesOf(w.disk, ID_BYTES, 'disk');
  return { acceptor: w.acceptor, disk, now: writeRemembered(w), roster: writeDisks(w.roster), protocol: PROTOCOL };
}

export function readWelcome(w: wire.Welcome): Welcome {
  // Check the protocol version on this side too. An acceptor of release 0.3.0 ignores the version in a hello, and would
  // accept members of any later build.
  checkProtocol('acceptor', w.acceptor, w.protocol);
  return {
    acceptor: member(w.acceptor, 'welcome.acceptor'),
    disk: hexOf(w.disk, ID_BYTES, 'welcome.disk'),
    ...readRemembered(need(w.now, 'welcome.now'), 'welcome.now'),
    roster: readDisks(w.roster, 'welcome.roster'),
  };
}

export function writeRemembered(r: Remembered): WireRemembered {
  return { start: r.start, draw: r.draw, position: writeOrNone(r.position) };
}

export function readRemembered(r: WireRemembered, field: string): Remembered {
  return {
    start: readStart(r.start, `${field}.start`),
    draw: whole(r.draw, `${field}.draw`),
    position: readPosition(r.position, `${field}.position`),
  };
}

function readStart(start: number, field: string): number {
  if (whole(start, field) < 1) refuse(`${field} is 0: starts are counted from 1`);
  return start;
}

export function writeIntroduction(i: Introduction): wire.Introduction {
  return {
    acceptor: i.acceptor,
    disk: bytesOf(i.disk, ID_BYTES, 'disk'),
    now: writeRemembered(i),
    roster: { state: stateOf(i.roster), members: writeDisks(disksOf(i.roster)) },
  };
}

export function readIntroduction(wire: wire.Introduction | undefined): Introduction {
  const i = need(wire, 'introduction');
  const roster = need(i.roster, 'introduction.roster');
  return {
    acceptor: member(i.acceptor, 'introduction.acceptor'),
    disk: hexOf(i.disk, ID_BYTES, 'introduction.disk'),
    ...readRemembered(need(i.now, 'introduction.now'), 'introduction.now'),
    roster: readRoster(roster.state, roster.members, 'introduction.roster'),
  };
}

export function writeIntroduceResponse(answer: IntroductionAnswer): IntroduceResponse {
  const { introduction, remembered } = answer;
  return {
    introduction: writeIntroduction(introduction),
    remembered: remembered === undefined ? undefined : writeRemembered(remembered),
  };
}

export function readIntroduceResponse(answer: IntroduceResponse): IntroductionAnswer {
  const { introduction, remembered } = answer;
  return {
    introduction: readIntroduction(introduction),
    remembered: remembered === undefined ? undefined : readRemembered(remembered, 'remembered'),
  };
}

/** Encodes the contents of an acceptor's roster file (R5) as a journal.v1.RosterRecord. */
export function encodeRosterState(state: RosterState): Buffer {
  const remembered = [...state.remembered]
    .sort(([a], [b]) => a - b)
    .map(([acceptor, r]) => ({ acceptor, ...writeRemembered(r) }));
  const { roster, start } = state;
  const starts = (state.starts ?? []).map(writeRemembered);
  const record = { state: stateOf(roster), members: writeDisks(disksOf(roster)), start, starts, remembered };
  return Buffer.from(RosterRecord.encode(record).finish());
}

/** Decodes a journal.v1.RosterRecord. Throws INVALID_ARGUMENT if it is malformed. */
export function decodeRosterState(bytes: Uint8Array): RosterState {
  const record = parse('journal.v1.RosterRecord', (b) => RosterRecord.decode(b), bytes);
  const remembered = new Map<number, Remembered>();
  for (const r of record.remembered) {
    const acceptor = member(r.acceptor, 'remembered.acceptor');
    if (remembered.has(acceptor)) refuse(`acceptor ${acceptor} is remembered twice`);
    remembered.set(acceptor, readRemembered(r, 'remembered'));
  }
  return {
    roster: readRoster(record.state, record.members, 'roster'),
    start: whole(record.start, 'start'),
    remembered,
    ...(record.starts.length > 0 && { starts: record.starts.map((each) => readRemembered(each, 'starts')) }),
  };
}

function stateOf(roster: Roster): 1 | 2 | 3 {
  switch (roster.kind) {
    case 'none':
      return 1;
    case 'pending':
      return 2;
    case 'complete':
      return 3;
    default:
      return assertNever(roster);
  }
}

export function writeDisks(disks: Disks | undefined): wire.RosterMember[] {
  return [...(disks ?? [])]
    .sort(([a], [b]) => a - b)
    .map(([acceptor, disk]) => ({ acceptor, disk: bytesOf(disk, ID_BYTES, 'disk') }));
}

function readRoster(state: number, members: readonly wire.RosterMember[], field: string): Roster {
  if (state === 1)
    return members.length === 0 ? { kind: 'none' } : refuse(`${field} has members and says that it is none`);
  if (state !== 2 && state !== 3) return refuse(`${field}.state is ${state}, which is not known here`);
  const disks = readDisks(members, field) ?? refuse(`${field} is empty`);
  return { kind: state === 2 ? 'pending' : 'complete', disks };
}

/** Validates a roster's members, and returns their disk ids by acceptor. Returns undefined for an empty list. */
export function readDisks(members: readonly wire.RosterMember[], field: string): Disks | undefined {
  const disks = new Map<number, string>();
  for (const m of members) {
    const acceptor = member(m.acceptor, `${field}.acceptor`);
    if (disks.has(acceptor)) refuse(`${field} names acceptor ${acceptor} twice`);
    disks.set(acceptor, hexOf(m.disk, ID_BYTES, `${field}.disk`));
  }
  return disks.size === 0 ? undefined : disks;
}
