/**
 * The startup code that all roles share. Each role's `grpc/program.ts` supplies only its settings and its `start`
 * function.
 */
import type { z } from 'zod';
import { packageFile } from '#shared/process/package-files.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { isDenied } from '#shared/base/disk.ts';
import type { Log } from '#shared/base/log.ts';
import type { commonSettings } from './settings.ts';
import { loadConfig } from '#shared/process/config/load.ts';
import type { Loaded } from '#shared/process/config/load.ts';
import type { RolePorts, RunningRole } from './host.ts';
import { tuneEngine } from '#shared/process/engine.ts';
import { EXIT, exitProcess, leaveReason, Lifecycle } from '#shared/process/lifecycle.ts';
import { isLoopback } from '#shared/rpc/loopback.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import { queueDirectWrites, standardError, standardOutput } from '#shared/process/telemetry/output.ts';

type RoleSettings = z.ZodObject<typeof commonSettings>;

/** What is needed to run a role from the command line. */
export interface RoleProgram<S extends RoleSettings = RoleSettings> {
  readonly role: 'acceptor' | 'proposer' | 'learner';
  /** One sentence for `--help`. */
  readonly summary: string;
  readonly settings: S;
  start(config: z.output<S>, ports: RolePorts): Promise<RunningRole>;
}

/** A role's program together with its parsed settings. */
export interface ConfiguredRole extends Configured<z.output<RoleSettings>> {
  readonly program: RoleProgram;
}

/** Runs one role, with the arguments and the environment of this process. */
export function runRole(program: RoleProgram): void {
  runRoles(() => [{ program, ...configure(program.settings, `synod ${program.role}`, program.summary) }]);
}

/**
 * Starts the roles in this process, and stops them in order on SIGTERM or SIGINT. If one role fails or refuses to run,
 * the whole process exits.
 */
export function runRoles(read: () => readonly ConfiguredRole[]): void {
  tuneEngine();
  runMain(async () => {
    const roles = read().map((each) => ({ ...each, log: createRoleLogger(each.program.role, each.config) }));
    const [first] = roles as [(typeof roles)[number]];
    const isShared = roles.length > 1;
    const lifecycle = new Lifecycle({
      isShared,
      log: isShared ? createRoleLogger('node', first.config) : first.log,
      graceMs: roles.reduce((sum, { config }) => sum + config['stop.grace'], 0),
    });
    lifecycle.install();
    const starts = roles.map(async ({ program, config, shown, warnings, log }) => {
      // Register the stop step before starting, so that the roles stop in list order whichever starts first. A shutdown
      // does not wait for a role that is still starting.
      let stop = (): Promise<void> => Promise.resolve();
      lifecycle.onStop(program.role, () => stop());
      for (const warning of warnings) log.warn({}, warning);
      log.info({ settings: shown }, 'starting');
      const running = await program.start(config, {
        log,
        onFatal: (reason, error) => {
          lifecycle.die(reason, error);
        },
        onRefused: (reason) => {
          lifecycle.refuse(reason);
        },
        ...reflection(config),
      });
      stop = () => running.stop(config['stop.grace']);
    });
    await Promise.all(starts);
  });
}

function createRoleLogger(role: string, config: ConfiguredRole['config']): Log {
  return createLogger({ role, id: config.id, level: config['log.level'] });
}

export type Configured<T> = Extract<Loaded<T>, { kind: 'config' }>;

/**
 * Loads the configuration from this process's arguments and environment. For `--help` or invalid settings, it prints
 * the help or all errors and exits.
 */
export function configure<S extends z.ZodObject>(schema: S, name: string, summary: string): Configured<z.output<S>> {
  try {
    const loaded = loadConfig(schema, { name, summary, argv: process.argv.slice(2), env: process.env });
    if (loaded.kind === 'config') return loaded;
    standardOutput().write(loaded.text);
    process.exit(EXIT.ok);
  } catch (error) {
    if (!(error instanceof SynodError)) throw error;
    end(error.message, EXIT.refused);
  }
}

/**
 * Returns the `RolePorts` field that turns gRPC reflection on. By default, reflection is on only for a loopback
 * address.
 */
export function reflection(config: Pick<ConfiguredRole['config'], 'reflection' | 'listen'>): {
  readonly reflectionFile?: string;
} {
  return (config.reflection ?? isLoopback(config.listen.host))
    ? { reflectionFile: packageFile('dist/synod.binpb') }
    : {};
}

/** Error codes of transient failures, after which a restart may succeed. */
const TRANSIENT_CODES: readonly string[] = ['UNAVAILABLE', 'RESOURCE_EXHAUSTED', 'INTERNAL'];

/**
 * Runs a program's startup function, and exits if it fails. A SynodError is printed as its message, any other error
 * with its stack.
 */
export function runMain(main: () => Promise<void>): void {
  // Node's warnings and users' state machines write directly to stdout and stderr. Queue those writes, so that a failed
  // or stalled one cannot stop the process.
  queueDirectWrites();
  const onIdle = (): void => {
    end(
      'the start waits for something that can never happen, such as an `await` at the top of a module (--machines)',
      EXIT.refused,
    );
  };
  process.once('beforeExit', onIdle);
  main().then(
    () => process.off('beforeExit', onIdle),
    (thrown: unknown) => {
      const error = isDenied(thrown)
        ? new SynodError(
            'FAILED_PRECONDITION',
            `permission was denied at the start: ${messageOf(thrown)}. Check the owner and mode of the files that this process uses`,
          )
        : thrown;
      const refused = error instanceof SynodError && !TRANSIENT_CODES.includes(error.code);
      const text =
        error instanceof SynodError ? error.message : error instanceof Error ? String(error.stack) : messageOf(error);
      end(text, refused ? EXIT.refused : EXIT.failed);
    },
  );
}

function end(why: string, code: number): never {
  standardError().expectEnd();
  standardError().write(`${why}\n`);
  leaveReason(why);
  return exitProcess(code);
}
