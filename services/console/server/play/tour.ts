/** A guided tour: one demonstration of `synodctl demo`, played scene by scene for the page. */
import { messageOf } from '#shared/base/errors.ts';
import { playDemo } from '#shared/ops/demo/demos.ts';
import type { Demo } from '#shared/ops/demo/demos.ts';
import type { Stage } from '#shared/ops/demo/stage.ts';
import type { Narrator } from '#shared/ops/demo/narrator.ts';
import type { Reach } from '#shared/ops/reach.ts';
import { nameOf } from '#shared/ops/language.ts';
import type { Step } from '#shared/ops/trace/rows.ts';
import { keyOf } from '../../api/overview.ts';
import type { Who } from '../../api/overview.ts';
import { FAULT_MINUTES } from '../../api/play.ts';
import type { ChartRow, Tour, TourName, TourScene } from '../../api/play.ts';
import type { Text, Assessment } from '../../api/protocol.ts';
import { text } from '../language.ts';

const ROWS_MAX = 40;
const WAIT_MS_MAX = FAULT_MINUTES * 60_000;
/** The most pauses between scenes through which any demonstration keeps a fault or a proposal pending. */
const PAUSES_MAX = 2;

export class RunningTour {
  /** Resolves when the tour has ended. */
  readonly over: Promise<void>;
  #tour: Tour;
  /** The members whose faults could not be healed, over all attempts. */
  readonly #unhealed = new Map<string, Who>();
  #faultMs = 0;
  #claims = 0;
  readonly #stop = new AbortController();
  /** How many scenes the user has asked for. A second attempt replays these without waiting. */
  #allowed = 1;
  #goOn: (() => void) | undefined;
  /** Finishes the current scene, by replacing its full list of rows with its main steps. */
  #endScene: (() => void) | undefined;

  constructor(name: TourName, demo: Demo, reach: Reach) {
    this.#tour = {
      name,
      state: 'playing',
      title: demo.about,
      lanes: [],
      scenes: [],
      next: null,
      note: null,
      end: null,
    };
    this.over = playDemo(demo, reach, {
      demo: name,
      kill: undefined,
      signal: this.#stop.signal,
      pauseMsMax: PAUSES_MAX * WAIT_MS_MAX,
      narrator: (stage) => this.#createNarrator(stage),
      onAgain: (quote) =>
        this.#set({
          note: { health: 'unknown', text: text('Played again, with another log.'), quote },
        }),
      onClosed: ({ unhealed, faultMs }) => {
        this.#endScene?.();
        this.#faultMs = faultMs;
        for (const member of unhealed) this.#unhealed.set(keyOf(member), member);
      },
    }).then(
      () => {
        const all = this.#claims;
        const narration = text('All {all} statements match the members’ events.', { all });
        this.#end('done', { health: 'good', text: narration });
      },
      (error: unknown) => {
        if (this.#stop.signal.aborted)
          this.#end('stopped', { health: 'unknown', text: this.#stop.signal.reason as Text });
        else
          this.#end('failed', {
            health: 'bad',
            text: text('The tour has failed.'),
            quote: messageOf(error),
          });
      },
    );
  }

  get shown(): Tour {
    return this.#tour;
  }

  get isRunning(): boolean {
    return this.#tour.state === 'playing' || this.#tour.state === 'waiting';
  }

  next(played: number): void {
    // Ignore a duplicate request, from a double click or from another page.
    if (this.#tour.state !== 'waiting' || played !== this.#tour.scenes.length) return;
    this.#allowed = played + 1;
    this.#goOn?.();
  }

  stop(why: Text): Promise<void> {
    this.#stop.abort(why);
    this.#goOn?.();
    return this.over;
  }

  #createNarrator(stage: Stage): Narrator {
    this.#set({ lanes: stage.lanes, scenes: [] });
    return {
      title: (title) => this.#set({ title }),
      before: (next) => this.#wait(next),
      scene: (narration, isPictured) => {
        this.#endScene?.();
        const scene = { text: narration, lines: [], rows: [], rowsOmitted: 0 };
        this.#set({ scenes: [...this.#tour.scenes, scene] });
        this.#endScene = () => {
          this.#endScene = undefined;
          if (isPictured) this.#change(() => chartOf(stage.picture.scenes().at(-1)?.steps.map(rowOf) ?? [], 0));
        };
      },
      say: (narration) => this.#change(({ lines }) => ({ lines: [...lines, { text: narration }] })),
      claim: (narration, check) => this.#change(({ lines }) => ({ lines: [...lines, { text: narration, check }] })),
      row: (row) => {
        if (this.#endScene === undefined) return;
        this.#change(({ rows, rowsOmitted }) =>
          chartOf([...rows, rowOf({ ...row, from: [row.from], shaded: [] })], rowsOmitted),
        );
      },
      // This is called only for an attempt in which all claims held.
      end: (claims) => {
        this.#claims = claims;
        this.#endScene?.();
      },
    };
  }

  async #wait(next: Text): Promise<void> {
    this.#endScene?.();
    if (this.#tour.scenes.length >= this.#allowed && !this.#stop.signal.aborted) {
      const why = text('Nobody pressed Next for {faultMinutes} minutes.', { faultMinutes: FAULT_MINUTES });
      const timer = setTimeout(() => void this.stop(why), WAIT_MS_MAX);
      this.#set({ state: 'waiting', next });
      await new Promise<void>((resolve) => (this.#goOn = resolve));
      clearTimeout(timer);
      this.#set({ state: 'playing', next: null });
    }
    this.#stop.signal.throwIfAborted();
  }

  #end(state: Tour['state'], told: Assessment): void {
    this.#set({
      state,
      next: null,
      end: { ...told, ...withHealing(told, [...this.#unhealed.values()], this.#faultMs) },
    });
  }

  #set(changes: Partial<Tour>): void {
    this.#tour = { ...this.#tour, ...changes };
  }

  /**
   * Updates the last scene. Updates are ignored once the tour is stopped, because they would describe an interrupted
   * run.
   */
  #change(changes: (scene: TourScene) => Partial<TourScene>): void {
    const last = this.#tour.scenes.at(-1);
    if (last === undefined || this.#stop.signal.aborted) return;
    this.#set({ scenes: this.#tour.scenes.with(-1, { ...last, ...changes(last) }) });
  }
}

/**
 * Appends to a tour's result whether its faults were healed. `faultMs` is how long unhealed faults last before they
 * expire.
 */
export function withHealing(
  { health, text: outcome }: Assessment,
  unhealed: readonly Who[],
  faultMs: number,
): Assessment {
  if (unhealed.length === 0) return { health, text: text('{outcome} Its faults are healed.', { outcome }) };
  const [names, minutes] = [nameOf(...unhealed), Math.ceil(faultMs / 60_000)];
  return {
    health: health === 'bad' ? health : 'warn',
    text: text(
      '{outcome} No answer from {names}: its faults there may last up to {minutes} minutes. Use “Heal everything”.',
      { outcome, names, minutes },
    ),
  };
}

function rowOf({ from, to, shaded, text: en, zh, part }: Step): ChartRow {
  return { from, to, shaded, text: { en, zh }, part };
}

function chartOf(all: readonly ChartRow[], omitted: number): Pick<TourScene, 'rows' | 'rowsOmitted'> {
  const rows = all.slice(0, ROWS_MAX);
  return { rows, rowsOmitted: omitted + all.length - rows.length };
}
