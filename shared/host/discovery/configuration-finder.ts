/**
 * R17: finds the newest configuration when all the acceptors that this process knows are gone. Learners store the
 * configuration and report it in their status. Only acceptors are trusted, so a learner's report is just a hint about
 * which acceptors to ask.
 */
import { messageOf } from '#shared/base/errors.ts';
import { addressesOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { readConfiguration } from '#shared/wire/codec/configuration.ts';
import { Member } from '../member.ts';
import type { MemberPorts } from '../member.ts';
import type { StatusSource } from './arrival.ts';

/** The timeout of a `Status` call, in milliseconds. */
const ANSWER_MS = 2_000;
/** Maximum number of configurations that are checked at the same time. Each check opens its own connections. */
const CHECKS_MAX = 4;

export class ConfigurationFinder {
  readonly #host: MemberPorts;
  readonly #listed: ReadonlyMap<number, string>;
  readonly #onConfirmed: (newest: Configuration) => void;
  /** The ids of the configurations that are being checked. */
  readonly #checking = new Set<string>();

  /**
   * `listed` holds the acceptors from the settings. `onConfirmed` is called with each configuration that an acceptor
   * reports.
   */
  constructor(host: MemberPorts, listed: ReadonlyMap<number, string>, onConfirmed: (newest: Configuration) => void) {
    this.#host = host;
    this.#listed = listed;
    this.#onConfirmed = onConfirmed;
  }

  /**
   * Asks the learners for their configuration, and starts a check of each one that `isNewer` accepts. Never rejects.
   */
  async ask(learners: readonly StatusSource[], isNewer: (reported: Configuration) => boolean): Promise<void> {
    for (const named of await Promise.all(
      learners.map((learner) => fetchConfiguration(learner, ANSWER_MS, this.#onUnreachable)),
    ))
      if (named !== undefined && isNewer(named)) void this.check(named);
  }

  /**
   * Asks the acceptors of a configuration which configuration they are in. Does nothing if this configuration, or too
   * many others, are already being checked.
   */
  async check(reported: Configuration): Promise<void> {
    if (this.#checking.has(reported.id) || this.#checking.size >= CHECKS_MAX) return;
    this.#checking.add(reported.id);
    const asked = [...addressesOf(reported, this.#listed)].map(async ([id, address]) => {
      const member = new Member('acceptor', id, address, this.#host);
      const named = await fetchConfiguration(member.statusSource(), ANSWER_MS, this.#onUnreachable);
      member.close();
      if (named !== undefined) this.#onConfirmed(named);
    });
    await Promise.all(asked).finally(() => this.#checking.delete(reported.id));
  }

  readonly #onUnreachable = (facts: object): void => {
    this.#host.log.debug(facts, 'a member does not name its configuration');
  };
}

/**
 * Fetches the configuration from a member's status. Returns undefined if the member is still in the first configuration
 * or does not respond in time.
 */
async function fetchConfiguration(
  { role, id, status }: StatusSource,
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
