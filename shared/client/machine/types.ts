/** The types of state machines that are written with `defineMachine`. */
import type { StateMachine } from '#shared/machine/state-machine.ts';
import type { RequestOptions } from '../types.ts';

/** A schema of any library that follows Standard Schema, such as Zod, Valibot or ArkType. It must not be asynchronous. */
export interface Schema<Input = unknown, Output = Input> {
  /** The part of the standard that Synod uses. */
  readonly '~standard': {
    readonly validate: (value: unknown) => Validation<Output> | Promise<unknown>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type Validation<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string; readonly path?: readonly PathSegment[] | undefined }[] };
type PathSegment = PropertyKey | { readonly key: PropertyKey };

type InputOf<S> = S extends Schema<infer Input, unknown> ? Input : never;
type OutputOf<S> = S extends Schema<unknown, infer Output> ? Output : never;
export type Schemas = Readonly<Record<string, Schema>>;

/** A table as a query sees it. Keys are strings of up to 1,800 bytes, and values are JSON. */
export interface ReadonlyTable<Value> {
  /** The value of a key, or undefined. It is a copy, so changing it stores nothing. */
  readonly get: (key: string) => Value | undefined;
  /** The keys that begin with `prefix` and come after `after`, in the order of their bytes, with their values. */
  readonly entries: (range?: { readonly prefix?: string; readonly after?: string }) => IteratorObject<[string, Value]>;
}

/** A table as a command sees it. A key that is too long, or a value that does not fit the schema, refuses the command. */
export interface Table<Value> extends ReadonlyTable<Value> {
  /** Stores a value. */
  readonly set: (key: string, value: Value) => void;
  /** Removes a key, if it exists. */
  readonly delete: (key: string) => void;
}

/** The properties of `tx` other than the tables. */
export interface CommandContext<Event> {
  /**
   * The time at the learner that received the command, in milliseconds since 1970. A later command may have an earlier
   * time.
   */
  readonly now: number;
  /**
   * The version of the machine that all learners had when the command was received. Enable new behaviour only from the
   * version that introduces it.
   */
  readonly version: number;
  /** Ends the command, and undoes its changes and events. The call rejects with this message and the reason `refused`. */
  readonly refuse: (message: string) => never;
  /** Adds an event for consumers, of up to 1 MiB. The machine needs `events`. */
  readonly emit: (event: Event) => void;
}

/** The first argument of `apply`: the tables by their names, and the context. It is valid only during the call. */
export type Tx<Tables, Event = never> = CommandContext<Event> & {
  readonly [Name in keyof Tables]: Table<OutputOf<Tables[Name]>>;
};

/** The first argument of a query. */
export type ReadonlyTx<Tables> = Pick<CommandContext<never>, 'refuse'> & {
  readonly [Name in keyof Tables]: ReadonlyTable<OutputOf<Tables[Name]>>;
};

/** One kind of command. */
export interface CommandDefinition<Tables, Event, Input> {
  /**
   * The schema with which the receiving learner validates the input. The schema's output is written to the log, so it
   * must be JSON.
   */
  readonly input: Input;
  /**
   * The version of the machine that added this command. The command is refused until all learners run that version.
   * Default 1.
   */
  readonly since?: number;
  /**
   * Runs at every learner, and returns the result as JSON. It must be deterministic, and depend only on `tx` and the
   * command. If it throws, the log stops.
   */
  readonly apply: (tx: Tx<Tables, Event>, command: OutputOf<Input>) => unknown;
}

export type Queries<Tables> = Readonly<Record<string, (tx: ReadonlyTx<Tables>, input: never) => unknown>>;

/** The argument of `defineMachine`. */
export interface MachineDefinition<Tables, Event, Inputs, Commands, Questions> {
  /** Lower-case letters, digits and dashes. The module must export the machine under this name. */
  readonly name: string;
  /** The machine's version. Raise it with every new command or behaviour. Default 1. */
  readonly version?: number;
  /** The schema of each table's values. */
  readonly tables: Tables;
  /** The schema of events, and how many of the latest ones are kept. Default: the machine emits none. */
  readonly events?: { readonly schema: Schema<unknown, Event>; readonly keep: number };
  /** The commands, by name. */
  readonly commands: Commands & { readonly [Name in keyof Inputs]: CommandDefinition<Tables, Event, Inputs[Name]> };
  /** Functions that read the tables at one learner, by name. Each takes up to one argument, and no schema checks it. */
  readonly queries?: Questions & Queries<Tables>;
}

/**
 * The type of `Machine.definition`. Commands and queries keep exactly their inferred types, so that spreading a
 * definition into a later version preserves their result types.
 */
export type Defined<Definition, Commands, Questions> = Omit<Definition, 'commands' | 'queries'> & {
  readonly commands: Commands;
  readonly queries?: Questions;
};

/** A definition with its type parameters erased. */
export type AnyDefinition = MachineDefinition<Schemas, unknown, Schemas, unknown, unknown>;

/** What `defineMachine` returns. Learners run it, and clients take their types from it. */
export interface Machine<Definition = { readonly name: string }> extends StateMachine {
  /** The definition that was passed to `defineMachine`. A later version of the machine can spread it. */
  readonly definition: Definition;
}

type CommandCall<Command> = Command extends { input: infer Input; apply: (...given: never) => infer Result }
  ? undefined extends InputOf<Input>
    ? (input?: InputOf<Input>, options?: RequestOptions) => Promise<Result>
    : (input: InputOf<Input>, options?: RequestOptions) => Promise<Result>
  : never;
type QueryCall<Query> = Query extends (tx: never, ...input: infer Input) => infer Result
  ? (
      ...given: Input extends [unknown]
        ? [input: Input[0], options?: QueryOptions]
        : [input?: Input[0], options?: QueryOptions]
    ) => Promise<Result>
  : never;
type QueryOptions = Omit<RequestOptions, 'requestId'>;

/** A method for each command and query of a machine. It takes the input, and then the options of the call. */
export type MachineClient<Definition> = Definition extends {
  readonly commands: infer Commands;
  readonly queries?: infer Questions;
}
  ? { readonly [Name in keyof Commands]: CommandCall<Commands[Name]> } & {
      readonly [Name in keyof Questions]: QueryCall<Questions[Name]>;
    }
  : never;

export type EventOf<Definition> = Definition extends { events?: { schema: infer S } } ? OutputOf<S> : never;

/** An event that a machine has emitted. */
export interface Emitted<Event> {
  /** The event's position among the machine's events, counted from 0 without gaps. */
  readonly number: number;
  /** The `tx.now` of the command that emitted the event. */
  readonly time: number;
  /** The value that was passed to `tx.emit`. */
  readonly event: Event;
}
