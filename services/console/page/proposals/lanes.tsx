/** The two diagrams of a proposal: a large one with labels and arrows, and a small strip for the list. */
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Proposal, Row, Step } from '../../api/proposals.ts';
import { inUserLanguage, t } from '../language.ts';
import { Scroll } from '../parts/card.tsx';
import { MemberName } from '../parts/state.tsx';
import { duration } from '../units.ts';
import { placeSteps } from './layout.ts';

/** The height of a lane, and the margin for the first and last label, in pixels. */
const LANE = 50;
const MARGIN = 34;

const MARKS: Readonly<Record<Step['shape'], string>> = {
  step: 'm-4.5 0a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0 -9 0',
  disk: 'm-4.5 -4.5h9v9h-9z',
  goal: 'm0 -7l7 7l-7 7l-7 -7z',
  trouble: 'm0 -7l7 12h-14z',
};

interface LanesProps {
  readonly proposal: Proposal;
  /** The index of the selected step. Later steps are drawn faintly. */
  readonly current?: number | undefined;
}

export function Lanes({ proposal: { lanes, steps, sentence }, current }: LanesProps): VNode {
  const frame = useRef<HTMLDivElement>(null);
  const [room, setRoom] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setRoom(Math.floor(entry?.contentRect.width ?? 0)));
    if (frame.current !== null) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);
  const xs = placeSteps(steps, Math.max(0, room - 2 * MARGIN)).map((x) => x + MARGIN);
  const width = Math.max(room, ...xs.map((x) => Math.floor(x + MARGIN)));
  const points = steps.map(({ lane }, at) => ({ x: xs[at] ?? 0, y: middleOf(lane) }));
  const classOf = (at: number): string =>
    `${lanes[steps[at]?.lane ?? 0]?.role ?? ''}${at > (current ?? Infinity) ? ' proposals-later' : ''}`;
  return (
    <div class="proposals-lanes">
      <div aria-hidden="true">
        {lanes.map(({ role, id }) => (
          <div key={`${role}${id}`} class="proposals-lane-name">
            <MemberName role={role} id={id} />
          </div>
        ))}
      </div>
      <div ref={frame}>
        <Scroll label={t('Lanes')}>
          <svg width={width} height={lanes.length * LANE} role="img" aria-label={inUserLanguage(sentence)}>
            {lanes.map(({ role, remark }, at) => (
              <g key={at} class={role}>
                <rect class="proposals-band" y={at * LANE + 1} width={width} height={LANE - 2} rx="6" />
                {remark === undefined ? (
                  <path class="proposals-rail" d={railOf(points.filter((_, nth) => steps[nth]?.lane === at))} />
                ) : (
                  <text class="proposals-remark" x="14" y={middleOf(at) + 4}>
                    {inUserLanguage(remark)}
                  </text>
                )}
              </g>
            ))}
            {steps.flatMap(({ from }, at) =>
              from.map((sender) => (
                <path
                  key={`${sender} ${at}`}
                  class={`proposals-arrow ${classOf(sender)} ${at > (current ?? Infinity) ? 'proposals-later' : ''}`}
                  d={arrowOf(points[sender], points[at])}
                />
              )),
            )}
            {steps.map((step, at) => {
              const before = steps.findLastIndex(({ lane }, nth) => nth < at && lane === step.lane);
              return (
                <g key={at} class={classOf(at)}>
                  <Mark step={step} at={points[at]} beforeX={xs[before]} isCurrent={at === current} />
                </g>
              );
            })}
          </svg>
        </Scroll>
      </div>
    </div>
  );
}

interface Point {
  readonly x: number;
  readonly y: number;
}
const ORIGIN: Point = { x: 0, y: 0 };

interface MarkProps {
  readonly step: Step;
  readonly at: Point | undefined;
  /** The x of the previous mark in the same lane. */
  readonly beforeX: number | undefined;
  readonly isCurrent: boolean;
}

function Mark({ step: { shape, name, told, afterMs }, at: { x, y } = ORIGIN, beforeX, isCurrent }: MarkProps): VNode {
  return (
    <>
      <title>{inUserLanguage(told)}</title>
      {isCurrent && <circle class="proposals-current" cx={x} cy={y} r="11" />}
      <path class={`proposals-mark proposals-${shape}`} d={`M${x} ${y}${MARKS[shape]}`} />
      <text class={`proposals-name proposals-${shape}`} x={x} y={y - 11}>
        {inUserLanguage(name)}
      </text>
      {beforeX !== undefined && afterMs !== undefined && (
        <text class="proposals-time" x={(x + beforeX) / 2} y={y + 16}>
          {duration(afterMs)}
        </text>
      )}
    </>
  );
}

function middleOf(lane: number): number {
  return lane * LANE + LANE / 2 + 2;
}

function railOf(points: readonly Point[]): string {
  const [{ x, y } = ORIGIN] = points;
  return `M${x} ${y}H${points.at(-1)?.x ?? x}`;
}

/** Returns the SVG path of an arrow that ends just short of its target mark. */
function arrowOf(from = ORIGIN, to = ORIGIN): string {
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const back = (length: number, turn = 0): string =>
    `${(to.x - length * Math.cos(angle + turn)).toFixed(1)} ${(to.y - length * Math.sin(angle + turn)).toFixed(1)}`;
  return `M${from.x} ${from.y}L${back(5)}M${back(11, 0.25)}L${back(5)}L${back(11, -0.25)}`;
}

const STRIP_ROLES = ['proposer', 'acceptor', 'learner'] as const;

/**
 * The small diagram, with one lane per role. `spanMs` is the time at the right edge; later steps are drawn at that
 * edge.
 */
export function Strip({ strip, spanMs }: { readonly strip: Row['strip']; readonly spanMs: number }): VNode {
  const xOf = (ms: number): string => (2 + 196 * Math.min(1, ms / spanMs)).toFixed(1);
  return (
    <svg class="proposals-strip" viewBox="0 0 200 24" preserveAspectRatio="none" aria-hidden="true">
      {STRIP_ROLES.map((role, at) => {
        const [times, y] = [strip[role], 4 + at * 8];
        const line = times.length === 0 ? '' : `M${xOf(times[0] ?? 0)} ${y}H${xOf(times.at(-1) ?? 0)}`;
        return (
          <g key={role} class={role}>
            <path d={line} />
            <path d={times.map((ms) => `M${xOf(ms)} ${y}h0.01`).join('')} />
          </g>
        );
      })}
    </svg>
  );
}
