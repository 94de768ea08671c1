/** How every role's program starts: its `grpc/program.ts` names the settings and the role, and the rest is here. */
import type { z } from 'zod';
import { packageFile } from '../process/package-files.ts';
import { SynodError, messageOf } from '../base/errors.ts';
import { isDenied } from '../base/disk.ts';
import type { Log } from '../base/log.ts';
import type { commonSettings } from './settings.ts';
import { loadConfig } from '../process/config/load.ts';
import type { Loaded } from '../process/config/load.ts';
import type { RolePorts, RunningRole } from './host.ts';
import { tuneEngine } from '../process/engine.ts';
import { EXIT, exitProcess, leaveReason, Lifecycle } from '../process/lifecycle.ts';
import { isLoopback } from '../rpc/loopback.ts';
import { createLogger } from '../process/telemetry/logger.ts';
import { queueDirectWrites, standardError, standardOutput } from '../process/telemetry/output.ts';

type RoleSettings = z.ZodObject<typeof commonSettings>;

/** A role as a program. */
export interface RoleProgram<S extends RoleSettings = RoleSettings> {
  readonly role: 'acceptor' | 'proposer' | 'learner';
  /** One sentence for `--help`. */
  readonly summary: string;
  readonly settings: S;
  start(config: z.output<S>, ports: RolePorts): Promise<RunningRole>;
}

/** A program, and the configuration that its settings have read. */
export interface ConfiguredRole extends Configured<z.output<RoleSettings>> {
  readonly program: RoleProgram;
}

/** Runs one role, with the arguments and the environment of this process. */
export function runRole(program: RoleProgram): void {
  runRoles(() => [{ program, ...configure(program.settings, `synod ${program.role}`, program.summary) }]);
}

/**
 * Starts the roles, and stops them one after the other when the process is asked to end. If one fails or refuses to
 * run, the process ends with all of them.
 */
export function runRoles(read: () => readonly ConfiguredRole[]): void {
  tuneEngine();
  runMain(async () => {
    const roles = read().map((each) => ({ ...each, log: logOf(each.program.role, each.config) }));
    const [first] = roles as [(typeof roles)[number]];
    const isShared = roles.length > 1;
    const lifecycle = new Lifecycle({
      isShared,
      log: isShared ? logOf('node', first.config) : first.log,
      graceMs: roles.reduce((sum, { config }) => sum + config['stop.grace'], 0),
    });
    lifecycle.install();
    const starts = roles.map(async ({ program, config, shown, warnings, log }) => {
      // The steps have the order of the roles, whichever starts first. A start is not waited for.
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

function logOf(role: string, config: ConfiguredRole['config']): Log {
  return createLogger({ role, id: config.id, level: config['log.level'] });
}

export type Configured<T> = Extract<Loaded<T>, { kind: 'config' }>;

/** Loads the configuration from this process's arguments and environment; prints help or every fault, and exits, when it must. */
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

/** What a role's ports need to serve gRPC reflection, where its configuration asks for that. */
export function reflection(config: Pick<ConfiguredRole['config'], 'reflection' | 'listen'>): {
  readonly reflectionFile?: string;
} {
  return (config.reflection ?? isLoopback(config.listen.host))
    ? { reflectionFile: packageFile('dist/synod.binpb') }
    : {};
}

/** What a later start may not meet again. */
const MAY_PASS: readonly string[] = ['UNAVAILABLE', 'RESOURCE_EXHAUSTED', 'INTERNAL'];

/** Runs a role's start. An error that is written for people ends the process with its text, another with its stack. */
export function runMain(main: () => Promise<void>): void {
  // Node's warnings and modules of state machines print directly. From here on, a write that fails or stalls stops nothing.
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
      const refused = error instanceof SynodError && !MAY_PASS.includes(error.code);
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
