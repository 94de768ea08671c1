/** The connectivity matrix. Each cell shows whether messages from its row's member reach its column's member. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { keyOf } from '../../api/overview.ts';
import type { LinkState, Overview, Who } from '../../api/overview.ts';
import type { Health } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { Scroll } from '../parts/card.tsx';
import { MemberName, Shape, roleName } from '../parts/state.tsx';
import { duration } from '../units.ts';

interface MatrixProps {
  readonly overview: Pick<Overview, 'members' | 'hearings'>;
  /** If set, each cell of two members that exchange messages becomes a button. */
  readonly onCell?: ((from: Who, to: Who) => void) | undefined;
  /** Whether an injected fault cuts this direction. */
  readonly isCut?: ((from: Who, to: Who) => boolean) | undefined;
}

const HEALTHS: Readonly<Record<LinkState['state'], Health>> = {
  heard: 'good',
  slow: 'warn',
  unheard: 'bad',
  unknown: 'unknown',
};

function nameOf({ role, id }: Who): string {
  return `${roleName(role)} ${id}`;
}

function wordsOf({ from, to, state, roundTripMs }: LinkState): string {
  const [speaker, hearer] = [nameOf(from), nameOf(to)];
  const words = {
    heard: t('{hearer} hears {speaker}', { hearer, speaker }),
    slow: t('{hearer} hears {speaker} late', { hearer, speaker }),
    unheard: t('{hearer} does not hear {speaker}', { hearer, speaker }),
    unknown: t('not known whether {hearer} hears {speaker}', { hearer, speaker }),
  }[state];
  return roundTripMs === undefined ? words : `${words}, ${t('round trip')} ${duration(roundTripMs)}`;
}

/** The row and column offset for each arrow key. */
const ARROWS: Readonly<Record<string, readonly [number, number]>> = {
  ArrowUp: [-1, 0],
  ArrowDown: [1, 0],
  ArrowLeft: [0, -1],
  ArrowRight: [0, 1],
};

/** Moves the focus to the next button in the direction of an arrow key. */
function moveFocus(event: KeyboardEvent): void {
  const arrow = ARROWS[event.key];
  const from = (event.target as Element).closest('td');
  if (arrow === undefined || from === null || event.altKey || event.metaKey) return;
  event.preventDefault();
  const { rowIndex } = from.parentElement as HTMLTableRowElement;
  for (let steps = 1; ; steps++) {
    const cell = from.closest('table')?.rows[rowIndex + steps * arrow[0]]?.cells[from.cellIndex + steps * arrow[1]];
    if (cell === undefined) return;
    const button = cell.querySelector('button');
    if (button !== null) return button.focus();
  }
}

function pairOf({ from, to }: Pick<LinkState, 'from' | 'to'>): string {
  return `${keyOf(from)} ${keyOf(to)}`;
}

interface CellProps extends Omit<MatrixProps, 'overview'> {
  readonly hearing: LinkState;
  /** True for the single cell at which the Tab key stops. */
  readonly isStop: boolean;
  readonly onFocus: () => void;
}

function Cell({ hearing, onCell, isCut, isStop, onFocus }: CellProps): VNode {
  const { from, to, state, roundTripMs } = hearing;
  const cut = isCut?.(from, to) ?? false;
  const words = `${wordsOf(hearing)}${cut ? t(' (cut)') : ''}`;
  const figure = state === 'unheard' ? t('unheard') : roundTripMs === undefined ? '' : duration(roundTripMs);
  const shared = {
    class: `ov-cell ${HEALTHS[state]}${cut ? ' ov-cut' : ''}`,
    title: words,
    'data-from': keyOf(from),
    'data-to': keyOf(to),
    'data-state': state,
  };
  const inside = (
    <>
      <Shape health={HEALTHS[state]} />
      <span aria-hidden="true">{cut ? t('cut') : figure}</span>
      <span class="unseen">{words}</span>
    </>
  );
  if (onCell === undefined) return <div {...shared}>{inside}</div>;
  return (
    <button
      type="button"
      {...shared}
      tabIndex={isStop ? 0 : -1}
      onFocus={onFocus}
      onKeyDown={moveFocus}
      onClick={() => onCell(from, to)}
    >
      {inside}
    </button>
  );
}

export function Matrix({ overview: { members, hearings }, onCell, isCut }: MatrixProps): VNode {
  const byPair = new Map(hearings.map((hearing) => [pairOf(hearing), hearing]));
  const [focused, setFocused] = useState('');
  const stop = byPair.get(focused) ?? hearings[0];
  const edge = (at: number): string => (members[at]?.role === members[at - 1]?.role ? '' : 'ov-first');
  return (
    <Scroll label={t('The matrix of who hears whom')}>
      <table class="ov-matrix" style={{ minWidth: `${92 + members.length * 54}px` }}>
        <thead>
          <tr>
            <th scope="col">{t('from ↓ to →')}</th>
            {members.map((to, at) => (
              <th key={keyOf(to)} scope="col" class={edge(at)}>
                <span class={`member ${to.role}`}>
                  <small>{roleName(to.role)}</small> {to.id}
                </span>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {members.map((from, row) => (
            <tr key={keyOf(from)} class={edge(row)}>
              <th scope="row">
                <MemberName role={from.role} id={from.id} />
              </th>
              {members.map((to, at) => {
                const hearing = byPair.get(pairOf({ from, to }));
                return (
                  <td key={keyOf(to)} class={edge(at)}>
                    {hearing !== undefined && (
                      <Cell
                        hearing={hearing}
                        onCell={onCell}
                        isCut={isCut}
                        isStop={hearing === stop}
                        onFocus={() => setFocused(pairOf(hearing))}
                      />
                    )}
                  </td>
                );
              })}
            </tr>
          ))}
        </tbody>
      </table>
    </Scroll>
  );
}

export function MatrixLegend(): VNode {
  const words = [
    ['good', t('heard')],
    ['warn', t('slow')],
    ['bad', t('unheard')],
    ['unknown', t('not known')],
  ] as const;
  return (
    <p class="hint ov-legend">
      {words.map(([health, word]) => (
        <span key={health}>
          <Shape health={health} /> {word}
        </span>
      ))}
      <span>{t('empty: they need not talk')}</span>
    </p>
  );
}
