/**
 * Finds the newest configuration when all acceptors that a process knows are gone (R17). Learners store it, and name it in their status.
 * But only acceptors are believed, so that only says whom to ask.
 */
import { messageOf } from '../../base/errors.ts';
import { addressesOf } from '../../membership/configuration.ts';
import type { Configuration } from '../../membership/configuration.ts';
import { readConfiguration } from '../../wire/codec/configuration.ts';
import { Member } from '../member.ts';
import type { MemberPorts } from '../member.ts';
import type { Asked } from './arrival.ts';

/** Milliseconds for an answer. */
const ANSWER_MS = 2_000;
/** Checks under way at once. Each opens connections. */
const CHECKS_MAX = 4;

export class Hearsay {
  readonly #host: MemberPorts;
  readonly #listed: ReadonlyMap<number, string>;
  readonly #onConfirmed: (newest: Configuration) => void;
  /** The ids of the configurations whose members are being asked. */
  readonly #checking = new Set<string>();

  /** `listed`: the acceptors in the settings. `onConfirmed`: acceptors name this configuration. */
  constructor(host: MemberPorts, listed: ReadonlyMap<number, string>, onConfirmed: (newest: Configuration) => void) {
    this.#host = host;
    this.#listed = listed;
    this.#onConfirmed = onConfirmed;
  }

  /** Asks learners for their configuration, and checks those that are newer. Never rejects. */
  async ask(learners: readonly Asked[], isNewer: (told: Configuration) => boolean): Promise<void> {
    for (const named of await Promise.all(
      learners.map((learner) => configurationOf(learner, ANSWER_MS, this.#onUnreachable)),
    ))
      if (named !== undefined && isNewer(named)) void this.check(named);
  }

  /** Asks the members of a configuration for theirs, unless this check or too many others are under way. */
  async check(told: Configuration): Promise<void> {
    if (this.#checking.has(told.id) || this.#checking.size >= CHECKS_MAX) return;
    this.#checking.add(told.id);
    const asked = [...addressesOf(told, this.#listed)].map(async ([id, address]) => {
      const member = new Member('acceptor', id, address, this.#host);
      const named = await configurationOf(member.asked(), ANSWER_MS, this.#onUnreachable);
      member.close();
      if (named !== undefined) this.#onConfirmed(named);
    });
    await Promise.all(asked).finally(() => this.#checking.delete(told.id));
  }

  readonly #onUnreachable = (facts: object): void => {
    this.#host.log.debug(facts, 'a member does not name its configuration');
  };
}

/** The configuration in a member's status; undefined if it names no later one, or does not answer in time. */
async function configurationOf(
  { role, id, status }: Asked,
  ms: number,
  onUnreachable: (facts: object) => void,
): Promise<Configuration | undefined> {
  try {
    const { process } = await status(ms);
    return process?.configuration && readConfiguration(process.configuration);
  } catch (error) {
    onUnreachable({ [role]: id, error: messageOf(error) });
    return undefined;
  }
}
