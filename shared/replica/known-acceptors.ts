/**
 * What a learner stores about the acceptors: the roster of their disks and their latest starts (R5), the newest
 * configuration (R17), and the newest list of members (R18). A change becomes durable no later than any entry applied
 * after it. A corrupt row is treated as missing: the acceptors send the data again, and other members still check them
 * against their own records.
 */
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Disks, Remembered } from '#shared/membership/introduction.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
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

  /**
   * Updates an acceptor's record in memory only. This happens for every frame of votes, so `writeRecords` writes the
   * rows later.
   */
  remember(acceptor: number, record: Remembered): void {
    this.#acceptors.set(acceptor, record);
    this.#isChanged = true;
  }

  /** Whether `writeRecords` has something to write. */
  get isChanged(): boolean {
    return this.#isChanged;
  }

  /** Writes the acceptors' records to their rows if any has changed. Every save calls this first. */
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

  /** The acceptor disks from which this learner has learned its logs. Undefined until an acceptor has welcomed it. */
  roster(): Disks | undefined {
    return this.#roster;
  }

  setRoster(disks: Disks): void {
    this.#rows.put(keys.roster(), encodeJson([...disks]));
    this.#roster = disks;
  }

  /** The newest configuration, or undefined while the cluster is still in its first. */
  later(): Configuration | undefined {
    return this.#later;
  }

  /** The newest list of members, or undefined until an acceptor has sent one. */
  members(): ClusterMembers | undefined {
    return this.#members;
  }

  setMembers(members: ClusterMembers): void {
    this.#rows.put(keys.members(), encodeJson(members));
    this.#members = members;
  }

  /**
   * Stores a newer configuration, and deletes the acceptors' records, because starts are counted anew in each
   * configuration.
   */
  setConfiguration(configuration: Configuration): void {
    for (const acceptor of this.#acceptors.keys()) this.#rows.put(keys.acceptor(acceptor), undefined);
    this.#acceptors.clear();
    this.#rows.put(keys.configuration(), encodeJson(configuration));
    this.#later = configuration;
  }
}
