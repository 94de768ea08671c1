/** The quorums with their what-if, and the losses that are survived just now. */
import type { VNode } from 'preact';
import type { Losses, Phase, Quorums, Seat } from '../../api/members.ts';
import type { Health, Told } from '../../api/protocol.ts';
import { useAddress } from '../address.ts';
import { said, t } from '../language.ts';
import { Card, Failed } from '../parts/card.tsx';
import { Says, Shape, State } from '../parts/state.tsx';
import { useKept, useQuery } from '../requests.ts';
import { andMore } from '../units.ts';

export function QuorumsCard({ now }: { readonly now: Quorums }): VNode {
  const { params, set } = useAddress();
  const ticked = (params['lose'] ?? '').split(',');
  const lost = now.seats.map(({ id }) => id).filter((id) => ticked.includes(String(id)));
  const asked = useQuery('members.whatIf', lost.length === 0 ? null : { lost }, JSON.stringify(now));
  const picture = lost.length === 0 ? now : asked.value;
  // The picture before stays, greyed, until the answer is there.
  const { seats, columns, phases } = useKept(picture) ?? now;
  const stale = picture === undefined ? 'stale' : '';
  const toggle = (id: number): void =>
    set(
      { lose: (lost.includes(id) ? lost.filter((each) => each !== id) : [...lost, id]).join(',') },
      { replace: true },
    );
  const reset = (
    <button type="button" class="quiet" disabled={lost.length === 0} onClick={() => set({ lose: undefined })}>
      {t('Back to now', '回到现状')}
    </button>
  );
  const hint = t(
    'A quorum is a set of acceptors that can act without the others. Each one that elects shares an acceptor with each one that chooses, so a new leader always hears of what was chosen.',
    '法定人数是不需要其他接受者就能行动的一组接受者。每个能选举的集合与每个能选定值的集合至少共有一个接受者，所以新的领导者总能得知已选定的值。',
  );
  return (
    <Card title={t('Quorums', '法定人数')} hint={hint} tools={reset}>
      <fieldset class="members-what-if">
        <legend class="unseen">{t('What if these acceptors were lost?', '如果失去这些接受者会怎样？')}</legend>
        <div
          class={`members-seats ${columns === undefined ? '' : 'grid'} ${stale}`}
          style={{ '--columns': columns ?? 1 }}
        >
          {seats.map((seat) => (
            <SeatBox key={seat.id} seat={seat} isTicked={lost.includes(seat.id)} onToggle={() => toggle(seat.id)} />
          ))}
        </div>
        <p class="members-answer" role="status">
          {asked.value === undefined ? (
            <span class="muted">
              {lost.length === 0
                ? t('What if? Tick acceptors to pretend that they are lost.', '如果……？勾选接受者，假设它们已失效。')
                : t('No answer yet …', '还没有结果……')}
            </span>
          ) : (
            <State health={asked.value.verdict.health}>
              {t('What if: ', '假设：') + said(asked.value.verdict.text)}
            </State>
          )}
        </p>
      </fieldset>
      {asked.failure !== undefined && <Failed failure={asked.failure} />}
      <div class={stale}>
        {phases.map((phase) => (
          <PhaseRow key={phase.phase} phase={phase} />
        ))}
      </div>
    </Card>
  );
}

function SeatBox({
  seat,
  isTicked,
  onToggle,
}: {
  readonly seat: Seat;
  readonly isTicked: boolean;
  readonly onToggle: () => void;
}): VNode {
  const { id, state, weight } = seat;
  const states: Record<Seat['state'], readonly [Health, string]> = {
    up: ['good', t('votes', '投票')],
    full: ['bad', t('full', '已满')],
    out: ['bad', t('out', '失效')],
    pretended: ['unknown', t('as if lost', '假设失效')],
  };
  const [health, word] = states[state];
  return (
    <label class={`members-seat is-${state}`}>
      <input type="checkbox" checked={isTicked} disabled={state === 'out' && !isTicked} onChange={onToggle} />
      <span class="unseen">{t('acceptor', '接受者')} </span>
      <span class="members-dot">{id}</span> <State health={health}>{word}</State>
      {weight !== undefined && <span class="hint">{t(`weight ${weight}`, `权重 ${weight}`)}</span>}
    </label>
  );
}

function PhaseRow({ phase: { phase, rule, verdict, quorums, more } }: { readonly phase: Phase }): VNode {
  const [title, term] = {
    phase2: [t('To choose a value', '选定一个值'), t('phase 2', '第二阶段')],
    phase1: [t('To elect or to read', '选出领导者，或读取'), t('phase 1', '第一阶段')],
    fast: [t('To choose without a leader', '不经领导者选定'), t('fast', '快速')],
  }[phase];
  return (
    <div class="members-line">
      <div>
        <h3>{title}</h3>
        <span class="muted">{`${said(rule)} · ${term ?? ''}`}</span>
        <Says told={verdict} />
      </div>
      <ul class="members-sets">
        {quorums.map(({ ids, lacks }) => (
          <li key={ids.join()} class={lacks.length === 0 ? 'is-whole' : 'is-broken'}>
            {ids.map((id) => (
              <span key={id} class={lacks.includes(id) ? 'members-dot is-gone' : 'members-dot'}>
                {id}
                <span class="unseen">{lacks.includes(id) ? t(' missing, ', ' 缺席，') : ', '}</span>
              </span>
            ))}
          </li>
        ))}
        <More count={more} />
      </ul>
    </div>
  );
}

function More({ count }: { readonly count: number }): VNode | null {
  return count === 0 ? null : <li class="members-more">{andMore(count)}</li>;
}

export function LossesCard({ losses, verdict }: { readonly losses: readonly Losses[]; readonly verdict: Told }): VNode {
  const outcomes: Partial<Record<Health, string>> = {
    good: t('survived', '能容忍'),
    warn: t('only current leaders go on', '只有现任领导者能继续'),
    bad: t('stops the cluster', '使集群停止'),
  };
  return (
    <Card
      title={t('Losses survived just now', '此刻能容忍的失效')}
      hint={t('Besides the acceptors that are out already.', '不算已经失效的接受者。')}
    >
      {losses.length > 0 && <Says told={verdict} />}
      {losses.length === 0 && (
        <p class="empty">
          {t(
            'None: there is no quorum. Bring acceptors back with their disks.',
            '无：没有法定人数。请让接受者带着各自的磁盘恢复运行。',
          )}
        </p>
      )}
      {losses.map(({ count, verdict: survived, ways, more }) => (
        <div key={count} class="members-line">
          <div>
            <h3>{t(`Losing ${count} more`, `再失去 ${count} 个`)}</h3>
            <Says told={survived} />
          </div>
          <ul class="members-sets">
            {ways.map(({ ids, health }) => (
              <li key={ids.join()} class={`members-way ${health}`} title={outcomes[health]}>
                <Shape health={health} />
                {ids.join(' + ')}
                <span class="unseen">: {outcomes[health]}</span>
              </li>
            ))}
            <More count={more} />
          </ul>
        </div>
      ))}
    </Card>
  );
}
