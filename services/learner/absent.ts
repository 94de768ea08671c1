/**
 * Finds disks that may have what no known learner can give. DNS does not list a learner that waits for a machine to run on, so this one
 * forgets it, or never hears of it. But the acceptors know what its disk holds, until it is replaced or forgotten, they restart, or
 * their configuration changes.
 */
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import type { Member } from '../../shared/platform/member.ts';
import { hexOf, ID_BYTES } from '../../shared/wire/codec/fields.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import { AcceptorServiceService } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';

const TIMEOUT_MS = 2_000;
/** Each is one call to every acceptor. */
const LOGS_AT_ONCE = 256;

type Asked = Pick<Member, 'connection'>;

export class AbsentDisks {
  readonly #acceptors: readonly Asked[];
  readonly #quorum: QuorumSystem;
  readonly #header: Header;
  /** By log: no absent disk is known to hold more slots than this. */
  #nowhere = new Map<string, number>();
  #present: ReadonlySet<string | undefined> = new Set();
  #why: string | undefined;
  #isLooking = false;

  /** `acceptors`: by position in the configuration. */
  constructor(acceptors: readonly Asked[], quorum: QuorumSystem, header: Header) {
    this.#acceptors = acceptors;
    this.#quorum = quorum;
    this.#header = header;
  }

  /** True until the acceptors have said that no absent disk has more of the log. */
  mayHave(log: string): boolean {
    return !this.#nowhere.has(log);
  }

  /** Which disk is waited for, for people; undefined if none. */
  get why(): string | undefined {
    return this.#why;
  }

  /**
   * Call it now and then; it never rejects. `logs`: those that no known learner can give, each with the slots that are sound here. `present`:
   * the disks of the known learners and of this one.
   */
  async look(logs: ReadonlyMap<string, number>, present: ReadonlySet<string | undefined>): Promise<void> {
    this.notePresent(present);
    // What the acceptors said does not hold once damage is found in a lower slot.
    this.#nowhere = new Map([...this.#nowhere].filter(([log, sound]) => sound <= (logs.get(log) ?? -1)));
    if (this.#isLooking) return;
    this.#isLooking = true;
    this.#why = await this.#firstAbsent(logs);
    this.#isLooking = false;
  }

  /** The part of `look` that takes little time. What the acceptors said while a disk was present does not hold once it is absent. */
  notePresent(present: ReadonlySet<string | undefined>): void {
    if ([...this.#present].some((disk) => !present.has(disk))) this.#nowhere.clear();
    this.#present = present;
  }

  /** One disk is enough to wait for, and the first log usually finds it. But there may be very many logs, so the groups grow. */
  async #firstAbsent(logs: ReadonlyMap<string, number>): Promise<string | undefined> {
    const unknown = [...logs].filter(([log]) => !this.#nowhere.has(log));
    for (let size = 1; unknown.length > 0; size = Math.min(2 * size, LOGS_AT_ONCE)) {
      const group = unknown.splice(0, size);
      const reasons = await Promise.all(group.map(([log, sound]) => this.#ask(log, sound, logs.size > 1)));
      const why = reasons.find((each) => each !== undefined);
      if (why !== undefined) return why;
    }
    return undefined;
  }

  /** Why the log must be waited for; undefined if no absent disk has more of it. */
  async #ask(log: string, sound: number, hasOthers: boolean): Promise<string | undefined> {
    const answers = await Promise.all(
      this.#acceptors.map((acceptor) => disksAbove(acceptor, this.#header, log, sound)),
    );
    const disk = answers.flatMap((disks) => disks ?? []).find((each) => !this.#present.has(each));
    if (disk !== undefined)
      return (
        `more of log ${JSON.stringify(log)}${hasOthers ? ', and perhaps of others,' : ''} is on the disk of a learner that DNS does not list: start that learner. ` +
        `Only if its disk is lost for good, give the values up: synodctl learner forget ${disk} --force`
      );
    const answered = answers.reduce((set, disks, at) => (disks === undefined ? set : set | (1 << at)), 0);
    if (!this.#quorum.isPhase2(answered)) return 'too few acceptors have said which disks hold them';
    this.#nowhere.set(log, sound);
    return undefined;
  }
}

/** The disks that hold more than so many slots of a log. Undefined if the acceptor does not say. */
export async function disksAbove(
  { connection }: Asked,
  header: Header,
  log: string,
  slots: number,
): Promise<string[] | undefined> {
  const request = { header: writeHeader(header), log, after: '', limit: 0, all: true };
  try {
    const { logs } = await connection.unary(AcceptorServiceService.logs, request, { timeoutMs: TIMEOUT_MS });
    const holders = logs.flatMap((each) => each.holders).filter(({ held }) => held > slots);
    return holders.map(({ learnerDisk }) => hexOf(learnerDisk, ID_BYTES, 'learner_disk'));
  } catch {
    return undefined;
  }
}
