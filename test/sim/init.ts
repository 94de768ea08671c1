/**
 * Runs the production steps of cluster initialization as an operator. Its requests cross the lossy network, and only
 * the saved record carries over between steps.
 */
import { initialise } from '../../services/acceptor/reconfiguration/founding.ts';
import { SynodError } from '#shared/base/errors.ts';
import { stepInit } from '#shared/reconfiguration/init.ts';
import type { Initialised, InitRecord } from '#shared/reconfiguration/init.ts';
import type { Disks } from '#shared/membership/introduction.ts';
import type { SimAcceptor } from './acceptor.ts';
import type { World } from './node.ts';

/** The timeout of a call and the pause between two steps, in milliseconds. */
const CALL_MS = 150;
const PAUSE_MS = 10;

export class SimInit {
  record: InitRecord;
  readonly #world: World;

  constructor(world: World, record: InitRecord) {
    this.#world = world;
    this.record = record;
  }

  /** Repeats init steps until the record is marked as finished. */
  run(): void {
    const world = this.#world;
    const first = world.membersOf(undefined);
    world.stir();
    stepInit(this.record, {
      acceptors: first.map(({ id }) => id),
      call: (id, roster) => this.#call(first[id - 1] as SimAcceptor, roster),
      save: (record) => {
        this.record = record;
      },
    }).then(
      ({ record }) => {
        if (record.isFinished !== true) world.schedule.after(PAUSE_MS, this.run.bind(this));
      },
      (error: unknown) => {
        if (!(error instanceof SynodError)) return world.fail(error);
        world.count('init refuses other disks');
      },
    );
  }

  #call(acceptor: SimAcceptor, roster: Disks | undefined): Promise<Initialised> {
    const world = this.#world;
    return new Promise((done, failed) => {
      world.schedule.after(CALL_MS + 4 * world.setup.delayMs, () => {
        world.stir();
        failed(new SynodError('UNAVAILABLE', 'no answer'));
      });
      world.network.send('operator', acceptor.name, () => {
        acceptor.receive(() => {
          world.stir();
          try {
            if (acceptor.own !== undefined) done(initialise(acceptor.own, roster));
          } catch (error) {
            if (!(error instanceof SynodError)) throw error;
            failed(error);
          }
        });
      });
    });
  }
}
