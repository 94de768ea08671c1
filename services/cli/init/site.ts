/** Where `synodctl init` keeps what it makes: a folder (folder.ts), or Secrets of Kubernetes (secrets.ts). */

/** Texts by the names of their files. */
export type Files = Readonly<Record<string, string>>;

/** Variables, such as SYNOD_CLUSTER. */
export type Settings = Readonly<Record<string, string>>;

/** Somebody who gets a certificate, and is given nobody else's files. */
export interface Holder {
  /** Of its folder or Secret: `acceptor-1`, `console`. */
  readonly name: string;
  /** The path of its id: `acceptor/1`, `reader/console`. */
  readonly id: string;
  readonly hosts: readonly string[];
}

/** Names for `Site.read` and `Site.write`, beside those of holders. */
export const RECORD = 'record';
export const AUTHORITY = 'authority';
/** The holder whose certificate init itself shows. */
export const OPERATOR = 'operator';

export interface Site {
  /** The addresses of the first acceptors. */
  readonly acceptors: ReadonlyMap<number, string>;
  /** The number of learners, unless they are found by DNS. */
  readonly learners?: number;
  /** Empty for a cluster on loopback, which has a secret instead of certificates. */
  readonly holders: readonly Holder[];
  /** The settings that an earlier run, or the operator, has left. */
  readonly settings: Settings;
  /** What a person does to make init begin anew. */
  readonly reset: string;
  /** For messages: a path, or the name of a Secret. */
  where(name: string): string;
  /** Empty if there is nothing yet. */
  read(name: string): Promise<Files>;
  /** Adds these files, or replaces them. Rejects if another init has written since `read`. */
  write(name: string, files: Files): Promise<void>;
  /** Gives these settings to all members, which can start from then on. Resolves with the secret of a cluster on loopback. */
  publish(settings: Settings): Promise<string | undefined>;
  /** How clients connect, a line each. */
  usage(): string[];
}
