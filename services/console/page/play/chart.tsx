/**
 * The message-sequence chart of a tour's scene. Each member has a vertical lane, time runs downwards, and each row's
 * text is next to the lanes.
 */
import type { VNode } from 'preact';
import type { ChartRow, TourScene } from '../../api/play.ts';
import { inUserLanguage, t } from '../language.ts';

/** The lane width and the arrowhead size, in pixels. */
const LANE = 30;
const ARROW = 8;

const ROLES: Readonly<Record<string, string>> = { p: 'proposer', a: 'acceptor', l: 'learner' };

export function Chart({ lanes, scene }: { readonly lanes: readonly string[]; readonly scene: TourScene }): VNode {
  return (
    <figure class="pl-chart" aria-live="off" style={{ '--lanes': `${lanes.length * LANE}px`, '--lane': `${LANE}px` }}>
      <div class="pl-heads" aria-hidden="true">
        {lanes.map((lane) => (
          <span key={lane} class={`member ${ROLES[lane.charAt(0)] ?? ''}`}>
            {lane}
          </span>
        ))}
      </div>
      <ol>
        {scene.rows.map((row, at) => (
          <li key={at} data-part={row.part}>
            <Drawn lanes={lanes} row={row} />
            <code>
              <span class="unseen">{`${row.from.join(', ')}${row.to.length > 0 ? ` ${t('to')} ${row.to.join(', ')}` : ''}: `}</span>
              {inUserLanguage(row.text)}
            </code>
          </li>
        ))}
      </ol>
      {scene.rowsOmitted > 0 && (
        <figcaption class="hint">{t('and {rowsOmitted} more rows', { rowsOmitted: scene.rowsOmitted })}</figcaption>
      )}
    </figure>
  );
}

function Drawn({ lanes, row }: { readonly lanes: readonly string[]; readonly row: ChartRow }): VNode {
  const xOf = (lane: string): number => (lanes.indexOf(lane) + 0.5) * LANE;
  const [from, to] = [row.from.map(xOf), row.to.map(xOf)];
  const [sender = 0] = from;
  return (
    <span class="pl-drawn" aria-hidden="true">
      <svg>
        {row.shaded.map((lane) => (
          <rect key={lane} class="pl-shade" x={xOf(lane) - LANE / 2 + 3} width={LANE - 6} height="100%" />
        ))}
        {lanes.map((lane) => (
          <line
            key={lane}
            class={row.shaded.includes(lane) ? 'pl-life pl-off' : 'pl-life'}
            x1={xOf(lane)}
            x2={xOf(lane)}
            y2="100%"
          />
        ))}
        {to.length > 0 && <path class="pl-wire" d={`M${Math.min(...from, ...to)} 13H${Math.max(...from, ...to)}`} />}
        {from.map((x) => (
          <circle key={x} cx={x} cy="13" r="4" />
        ))}
        {to.map((x) => (
          <path key={x} d={`M${x} 13l${x > sender ? -ARROW : ARROW} -5v10z`} />
        ))}
      </svg>
    </span>
  );
}
