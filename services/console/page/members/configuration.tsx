/** The configuration with its history and its last change, and who leads. */
import type { VNode } from 'preact';
import type { ChangeProgress, Members, PastConfiguration } from '../../api/members.ts';
import { linkTo, useAddress } from '../address.ts';
import { t } from '../language.ts';
import { ActButton } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { Shape } from '../parts/state.tsx';
import { andMore } from '../units.ts';
import { Bar, English, MemberLink, NONE, Says, Table, dateText } from './parts.tsx';

export function ConfigurationCard({ cluster: { history, progress } }: { readonly cluster: Members }): VNode {
  const { params, set } = useAddress();
  const [current] = history;
  if (current === undefined)
    return (
      <Card title={t('Configuration', '配置')}>
        <p class="empty">
          {t(
            'No acceptor reports its configuration. The table below says which ones answer.',
            '没有接受者给出它的配置。下表列出了哪些接受者有应答。',
          )}
        </p>
      </Card>
    );
  const isOpen = params['history'] !== undefined;
  const tools = (
    <>
      {history.length > 1 && (
        <button type="button" aria-pressed={isOpen} onClick={() => set({ history: isOpen ? undefined : 'all' })}>
          {t('History', '历史')}
        </button>
      )}
      <ActButton right="operate" onClick={() => set({ act: 'quorum' })}>
        {t('Set the quorum system', '设置法定人数系统')}
      </ActButton>
    </>
  );
  return (
    <Card title={t(`Configuration ${current.number}`, `配置 ${current.number}`)} tools={tools}>
      <div class="stack">
        <ol class="members-history">
          {(isOpen ? history : [current]).map((each) => (
            <Past key={each.number} past={each} />
          ))}
        </ol>
        {progress !== undefined && <Progress progress={progress} />}
      </div>
    </Card>
  );
}

function Past({ past: { number, acceptors, quorum, change, by, atMs } }: { readonly past: PastConfiguration }): VNode {
  return (
    <li value={number}>
      {t('acceptors', '接受者')} <b>{acceptors.join(', ')}</b> · <code>{quorum}</code>
      <p class="hint">
        {number === 1 ? (
          t('the first, from the settings', '第一个配置，来自设置')
        ) : (
          <English>{`${change} · ${by || NONE} · ${dateText(atMs)}`}</English>
        )}
      </p>
    </li>
  );
}

function Progress({ progress: { stage, verdict, members } }: { readonly progress: ChangeProgress }): VNode {
  const stages = [
    ['agreed', t('Agreed', '已达成一致'), t('the successor is chosen', '后继配置已选定')],
    ['closed', t('Closed', '已关闭'), t('the old one decides no more', '旧配置不再作决定')],
    ['done', t('Done', '已完成'), t('the votes are copied', '投票已复制')],
  ] as const;
  const reached = stages.findIndex(([name]) => name === stage);
  return (
    <>
      <ol class="members-stages">
        {stages.map(([name, title, meaning], at) => (
          <li key={name} class={at <= reached ? 'good' : 'unknown'} aria-current={at === reached ? 'step' : undefined}>
            <b>
              <Shape health={at <= reached ? 'good' : 'unknown'} /> {title}
            </b>
            <p class="hint">{at <= reached ? meaning : t('not yet', '尚未')}</p>
          </li>
        ))}
      </ol>
      <Says verdict={verdict} />
      {members.map(({ id, verdict: doing, copied, logs, trouble }) => (
        <p key={id} class="row">
          <MemberLink role="acceptor" id={id} />
          {logs > 0 && <Bar part={copied} of={logs} />}
          <Says verdict={doing} />
          <span class="hint">
            <English>{trouble}</English>
          </span>
        </p>
      ))}
    </>
  );
}

export function LeadersCard({ cluster: { leaders, leadersMore: more } }: { readonly cluster: Members }): VNode {
  const { set } = useAddress();
  const title = t('Leaders', '领导者');
  const tools = (
    <ActButton right="operate" onClick={() => set({ act: 'move' })}>
      {t('Move a leader', '迁移领导者')}
    </ActButton>
  );
  return (
    <Card title={title} tools={tools}>
      {leaders.length === 0 ? (
        <p class="empty">
          {t(
            'No log has a leader. A log gets one with its next proposal.',
            '没有日志有领导者。日志会随下一个提案得到领导者。',
          )}
        </p>
      ) : (
        <Table label={title} heads={[t('Log', '日志'), t('Leader', '领导者'), t('Actions', '操作')]}>
          {leaders.map(({ log, leader, canMove }) => (
            <tr key={log} class="members-leader">
              <th scope="row">
                <a href={linkTo('proposals', { log })}>{log}</a>
              </th>
              <td>
                <MemberLink role="proposer" id={leader} />
              </td>
              <td>
                {canMove ? (
                  <ActButton
                    right="operate"
                    class="members-small"
                    label={t(`Move the leader of ${log}`, `迁移 ${log} 的领导者`)}
                    onClick={() => set({ act: 'move', log })}
                  >
                    {t('Move', '迁移')}
                  </ActButton>
                ) : (
                  <span class="muted">{t('Synod’s own log', 'Synod 自己的日志')}</span>
                )}
              </td>
            </tr>
          ))}
        </Table>
      )}
      {more > 0 && (
        <p class="hint">{andMore(more) + t('. “Move a leader” takes any name.', '。“迁移领导者”可以输入任意名称。')}</p>
      )}
    </Card>
  );
}
