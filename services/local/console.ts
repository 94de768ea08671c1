/**
 * Runs the web console for `npm start`. The console is a separate process, and the cluster keeps running if it fails.
 */
import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { programFile } from '#shared/process/package-files.ts';
import type { FromConsole, FromSupervisor, FaultedList, Order } from '../console/supervisor.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { CONSOLE_PORT, HOST } from '#shared/client/local-ports.ts';
import { realClock, within } from '#shared/process/clock.ts';
import { tlsVariables } from './certificates.ts';
import { startChild } from './child.ts';
import type { Child, End } from './child.ts';
import { isFree } from './layout.ts';
import type { Role } from './layout.ts';

/** What the console needs of a `Cluster`. */
interface Supervised {
  readonly tls: TlsFiles | undefined;
  readonly portBase: number;
  pid(role: Role, id: number): number | undefined;
  kill(role: Role, id: number, signal: NodeJS.Signals): boolean;
  keepDown(role: Role, id: number): Promise<void>;
  restart(role: Role, id: number): Promise<void>;
}

interface Options {
  readonly data: string;
  readonly faults: boolean;
  readonly say: (line: string) => void;
  /** Overrides the console's program, for tests. */
  readonly main?: string;
}

const MAIN = programFile('console');
const STORE_LOGIN = ['SYNOD_USER', 'SYNOD_PASSWORD'];

export class LocalConsole {
  readonly #options: Options;
  readonly #logFile: string;
  #members: FaultedMembers | undefined;
  #child: ChildProcess | undefined;
  #url: Promise<string | undefined> = Promise.resolve(undefined);
  #ended: Promise<unknown> = Promise.resolve();
  #isStopping = false;

  constructor(options: Options) {
    this.#options = options;
    this.#logFile = join(options.data, 'logs', 'console.log');
  }

  /** Starts the console in the background. A failure is printed, not thrown. */
  start(cluster: Supervised): void {
    this.#members = new FaultedMembers(cluster);
    this.#url = this.#run(cluster, this.#members).catch((error: unknown) => {
      this.#options.say(`The console cannot be started: ${messageOf(error)}. The cluster goes on without it.`);
      return undefined;
    });
  }

  /**
   * Resolves with the console's URL, including its token. Resolves with undefined if the console has failed or is slow
   * to start; in the latter case, the URL is printed once it is known.
   */
  async address(): Promise<string | undefined> {
    if (await within(realClock, 3 * DEFAULT_TIMING.tickMs, this.#url)) return this.#url;
    this.sayAddress();
    return undefined;
  }

  /** Prints the console's URL as soon as it is known. */
  sayAddress(): void {
    void this.#url.then((url) => url === undefined || this.#options.say(`The console is at ${url}`));
  }

  /**
   * Stops the console, and resumes the members that it has paused, which could not shut down otherwise. Never rejects.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#members?.reviveAll('pause');
    this.#child?.kill('SIGTERM');
    if (!(await within(realClock, DEFAULT_TIMING.callMs + DEFAULT_TIMING.tickMs, this.#ended)))
      this.#child?.kill('SIGKILL');
  }

  async #run(cluster: Supervised, members: FaultedMembers): Promise<string | undefined> {
    const usual = cluster.portBase + CONSOLE_PORT;
    const port = (await isFree(usual)) ? usual : 0;
    if (this.#isStopping) return undefined;
    if (port === 0) this.#options.say(`Port ${usual} is in use, so the console takes another one.`);
    const { process: child, ended } = this.#spawn(cluster, port);
    this.#child = child;
    this.#ended = ended.then((end) => this.#onEnd(end));
    return new Promise((resolve) => {
      void this.#ended.then(() => resolve(undefined));
      child?.on('message', (message: FromConsole) => {
        if ('url' in message) resolve(message.url);
        // The empty callback keeps `send` from emitting an error if the console has exited meanwhile.
        else
          void this.#obey(members, message.order).then((answer) =>
            child.send({ ...answer, call: message.call }, () => undefined),
          );
      });
    });
  }

  #spawn({ tls, portBase }: Supervised, port: number): Child {
    const rights = `write,operate${this.#options.faults ? ',faults' : ''}`;
    const flags = ['--listen', `${HOST}:${port}`, '--port-base', String(portBase), '--allow', rights];
    // Drop the SYNOD_ variables, except the store's user and password. They may be meant for the roles or for another
    // cluster.
    const isPassedOn = (name: string): boolean => !name.startsWith('SYNOD_') || STORE_LOGIN.includes(name);
    const env = {
      ...Object.fromEntries(Object.entries(process.env).filter(([name]) => isPassedOn(name))),
      // Without TLS, no variable is needed: the console finds the local cluster's secret in the same way as synodctl.
      ...(tls === undefined ? {} : tlsVariables(tls as Required<TlsFiles>)),
    };
    const given = [this.#options.main ?? MAIN, ...flags];
    return startChild({ command: process.execPath, arguments: given, env, logFile: this.#logFile, hasChannel: true });
  }

  async #obey(members: FaultedMembers, order: Order | undefined): Promise<Omit<FromSupervisor, 'call'>> {
    try {
      if (order !== undefined && !this.#options.faults)
        throw new SynodError('PERMISSION_DENIED', 'the cluster was started without --faults');
      // While the cluster is stopping, ignore an order to revive a member, and refuse one to kill or pause.
      if (order === undefined || (this.#isStopping && order.what === 'revive')) return { faulted: members.all };
      if (this.#isStopping) throw new SynodError('UNAVAILABLE', 'the cluster is stopping');
      if (await members.obey(order))
        this.#options.say(`The console has ${DONE[order.what]} ${order.role} ${order.id}.`);
      return { faulted: members.all };
    } catch (error) {
      const { code, outcome } =
        error instanceof SynodError ? error : ({ code: 'INTERNAL', outcome: 'unknown' } as const);
      return { faulted: members.all, error: { code, message: messageOf(error), outcome } };
    }
  }

  async #onEnd({ how, output: last }: End): Promise<void> {
    if (this.#isStopping) return;
    const text = last.replaceAll('\n', ' ').slice(0, 500);
    this.#options.say(
      `The console ${how}${text === '' ? '' : `: ${text}`} (log ${this.#logFile}). The cluster goes on without it.`,
    );
    // Revive the members that the console has killed or paused, because nothing else would.
    await this.#members?.reviveAll();
  }
}

const DONE = { kill: 'killed', pause: 'paused', revive: 'brought back' } as const;

/** Tracks the members that the console has killed or paused. */
class FaultedMembers {
  readonly #cluster: Supervised;
  #faulted: readonly (FaultedList[number] & { readonly pid: number })[] = [];

  constructor(cluster: Supervised) {
    this.#cluster = cluster;
  }

  /** The members that are still killed or paused. Those that were restarted or removed by other means are dropped. */
  get all(): FaultedList {
    this.#faulted = this.#faulted.filter(({ role, id, what, pid }) => {
      try {
        const now = this.#cluster.pid(role, id);
        return now === pid || (now === undefined && what === 'kill');
      } catch {
        return false;
      }
    });
    return this.#faulted.map(({ role, id, what }) => ({ role, id, what }));
  }

  /**
   * Kills, pauses or revives a member, and resolves with whether its state changed. Rejects with NOT_FOUND for an
   * unknown member, and with FAILED_PRECONDITION for killing or pausing one that is not running.
   */
  async obey({ what, role, id }: Order): Promise<boolean> {
    const cluster = this.#cluster;
    const pid = cluster.pid(role, id);
    const isIt = (each: FaultedList[number]): boolean => each.role === role && each.id === id;
    const was = this.all.find(isIt)?.what;
    if (was === (what === 'revive' ? undefined : what)) return false;
    const others = this.#faulted.filter((each) => !isIt(each));
    if (what === 'revive') {
      this.#faulted = others;
      if (was === 'pause') cluster.kill(role, id, 'SIGCONT');
      else await cluster.restart(role, id);
      return true;
    }
    if (pid === undefined || was === 'kill') throw new SynodError('FAILED_PRECONDITION', `${role} ${id} does not run`);
    this.#faulted = [...others, { role, id, what, pid }];
    if (what === 'pause') cluster.kill(role, id, 'SIGSTOP');
    else await cluster.keepDown(role, id);
    return true;
  }

  async reviveAll(only?: 'pause'): Promise<void> {
    const chosen = this.all.filter(({ what }) => what === (only ?? what));
    await Promise.allSettled(chosen.map(({ role, id }) => this.obey({ what: 'revive', role, id })));
  }
}
