/**
 * What a learner's disk knows of the acceptors: their roster and their starts (R5), the newest configuration (R17), and
 * the newest list of members (R18). A change is durable no later than anything that is applied after it. A damaged row counts as none: the acceptors supply it again, and are
 * still compared with the records of others.
 */
import { ByteReader, ByteWriter } from '../machine/bytes.ts';
import { decodeJson, encodeJson } from '../machine/json.ts';
import type { Configuration } from '../membership/configuration.ts';
import type { Disks, Remembered } from '../membership/introduction.ts';
import type { ClusterMembers } from '../membership/member-list.ts';
import { keys, KINDS, numberInKey } from './keys.ts';
import { DAMAGED } from './rows.ts';
import type { Rows } from './rows.ts';

export class KnownAcceptors {
  readonly #rows: Rows;
  readonly #acceptors = new Map<number, Remembered>();
  #isChanged = false;
  #roster: Disks | undefined;
  #later: Configuration | undefined;
  #members: ClusterMembers | undefined;

  constructor(rows: Rows) {
    this.#rows = rows;
    for (const { key, value } of rows.range(...keys.ofKind(KINDS.acceptor))) {
      if (value === DAMAGED) continue;
      const from = new ByteReader(value, 'the record of an acceptor');
      this.#acceptors.set(numberInKey(key), { start: from.varint(), draw: from.varint(), position: from.varint() - 1 });
    }
    const [roster, later, members] = [keys.roster(), keys.configuration(), keys.members()].map((key) => {
      const row = rows.get(key) ?? DAMAGED;
      return row === DAMAGED ? undefined : decodeJson(row);
    });
    this.#roster = roster === undefined ? undefined : new Map(roster as [number, string][]);
    this.#later = later as Configuration | undefined;
    this.#members = members as ClusterMembers | undefined;
  }

  /** Every frame of votes changes a record, so the rows are written only by `writeRecords`. */
  remember(acceptor: number, record: Remembered): void {
    this.#acceptors.set(acceptor, record);
    this.#isChanged = true;
  }

  /** Whether `writeRecords` has something to write. */
  get isChanged(): boolean {
    return this.#isChanged;
  }

  /** Every save begins with this. */
  writeRecords(): void {
    for (const [acceptor, { start, draw, position }] of this.#isChanged ? this.#acceptors : []) {
      const to = new ByteWriter(32).varint(start).varint(draw);
      this.#rows.put(keys.acceptor(acceptor), to.varint(position + 1).done());
    }
    this.#isChanged = false;
  }

  remembered(acceptor: number): Remembered | undefined {
    return this.#acceptors.get(acceptor);
  }

  /** The disks that the logs were learned from; undefined before an acceptor has welcomed this learner. */
  roster(): Disks | undefined {
    return this.#roster;
  }

  keepRoster(disks: Disks): void {
    this.#rows.put(keys.roster(), encodeJson([...disks]));
    this.#roster = disks;
  }

  /** The newest configuration; undefined while that is the first. */
  later(): Configuration | undefined {
    return this.#later;
  }

  /** The newest list of members; undefined before an acceptor has shown one. */
  members(): ClusterMembers | undefined {
    return this.#members;
  }

  keepMembers(members: ClusterMembers): void {
    this.#rows.put(keys.members(), encodeJson(members));
    this.#members = members;
  }

  /** Acceptors count their starts anew in each configuration, so the records of the last one go. */
  keepLater(configuration: Configuration): void {
    for (const acceptor of this.#acceptors.keys()) this.#rows.put(keys.acceptor(acceptor), undefined);
    this.#acceptors.clear();
    this.#rows.put(keys.configuration(), encodeJson(configuration));
    this.#later = configuration;
  }
}
