/** The dialogs of the acts. What is wished for is in the address; the button does only what the preview below the form shows. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { VERBS } from '../../api/members.ts';
import type { ChangePreview, ChangeWish, Members, MoveWish, Preview, Side, Verb } from '../../api/members.ts';
import { useAddress } from '../address.ts';
import { said, t } from '../language.ts';
import { Confirm } from '../parts/act.tsx';
import { Failed } from '../parts/card.tsx';
import { failureOf, request } from '../requests.ts';
import type { Loaded } from '../requests.ts';
import { Says, Table, verbName } from './parts.tsx';

const CLOSED = { act: undefined, id: undefined, address: undefined, quorum: undefined, log: undefined, to: undefined };
/** A preview is asked for once nothing was typed for so long. Milliseconds. */
const TYPING_MS = 400;

export function Acts({ cluster }: { readonly cluster: Members }): VNode | null {
  const { act } = useAddress().params;
  if (act === 'move') return <MoveDialog cluster={cluster} />;
  const verb = VERBS.find((each) => each === act);
  return verb === undefined ? null : <ChangeDialog key={verb} verb={verb} cluster={cluster} />;
}

/** The preview of exactly this wish, and a way to ask again. It is never renewed unasked: one confirms what one has read. */
function usePreview<Wish, Value>(
  wish: Wish | undefined,
  ask: (wish: Wish, signal: AbortSignal) => Promise<Value>,
): Previewing<Value> {
  const [attempt, setAttempt] = useState(0);
  const key = JSON.stringify([wish, attempt]);
  const [loaded, setLoaded] = useState<Loaded<Value> & { key?: string }>({});
  useEffect(() => {
    if (wish === undefined) return undefined;
    const stop = new AbortController();
    const timer = setTimeout(() => {
      ask(wish, stop.signal).then(
        (value) => stop.signal.aborted || setLoaded({ key, value }),
        (error: unknown) => stop.signal.aborted || setLoaded({ key, failure: failureOf(error) }),
      );
    }, TYPING_MS);
    return () => {
      clearTimeout(timer);
      stop.abort();
    };
  }, [key]);
  return { ...(loaded.key === key ? loaded : {}), isWished: wish !== undefined, again: () => setAttempt(attempt + 1) };
}

interface Previewing<Value> extends Loaded<Value> {
  readonly isWished: boolean;
  readonly again: () => void;
}

function ChangeDialog({ verb, cluster }: { readonly verb: Verb; readonly cluster: Members }): VNode {
  const { params, set } = useAddress();
  const { id, address, quorum } = params;
  const given: ChangeWish = verb === 'quorum' ? { verb, quorum } : { verb, id: Number(id), address, quorum };
  const wish = (verb === 'quorum' ? quorum : id) === undefined ? undefined : given;
  const preview = usePreview(wish, (wished, signal) => request('membersPreview', wished, signal));
  const { value } = preview;
  const [title, hint] = wordsOf(verb, id ?? '');
  const stays = t('as it is', '保持不变');
  return (
    <Confirm
      title={title}
      label={verbName(verb)}
      run={value && (() => request('membersChange', { wish: given, previewed: value.previewed }))}
      onClose={() => set(CLOSED)}
    >
      <p class="muted">{hint}</p>
      <div class="members-form">
        {verb === 'add' && <Field name="id" label={t('Id', '编号')} />}
        {(verb === 'add' || verb === 'replace') && (
          <Field
            name="address"
            label={t('Address, if it is a new one', '地址（如果是新的）')}
            placeholder="host:7101"
          />
        )}
        <Field
          name="quorum"
          label={t('Quorum system', '法定人数系统')}
          placeholder={verb === 'quorum' ? cluster.history[0]?.quorum : stays}
        />
      </div>
      {verb === 'quorum' && (
        <div class="row">
          {cluster.systems.map((system) => (
            <button
              key={system}
              type="button"
              class="members-small"
              aria-pressed={system === quorum}
              onClick={() => set({ quorum: system }, { replace: true })}
            >
              {system}
            </button>
          ))}
        </div>
      )}
      <Previewed preview={preview}>{value !== undefined && <Sides preview={value} />}</Previewed>
    </Confirm>
  );
}

function wordsOf(verb: Verb, id: string): readonly [title: string, hint: string] {
  const words = {
    replace: [
      t(`Replace acceptor ${id}`, `替换接受者 ${id}`),
      t(
        'For an acceptor whose disk is lost. Start it with an empty data folder first.',
        '用于磁盘已丢失的接受者。请先用空的数据目录启动它。',
      ),
    ],
    add: [
      t('Add an acceptor', '添加接受者'),
      t(
        'Start it first, with an empty data folder and the settings of the others.',
        '请先用空的数据目录和其他接受者的设置启动它。',
      ),
    ],
    remove: [
      t(`Remove acceptor ${id}`, `移除接受者 ${id}`),
      t('It leaves the configuration, whether it runs or not.', '无论是否在运行，它都会退出配置。'),
    ],
    quorum: [
      t('Set the quorum system', '设置法定人数系统'),
      t(
        'sizes:3,2 means that any 3 elect and any 2 choose. You can also type grid:…, weighted:… or sets:….',
        'sizes:3,2 表示任意 3 个可以选举，任意 2 个可以选定。也可以输入 grid:…、weighted:… 或 sets:…。',
      ),
    ],
  } as const;
  return words[verb];
}

function Sides({ preview: { before, after } }: { readonly preview: ChangePreview }): VNode {
  const rows: readonly (readonly [string, (side: Side) => ComponentChildren])[] = [
    [t('Acceptors', '接受者'), ({ acceptors }) => acceptors.join(', ')],
    [t('Quorums', '法定人数'), ({ quorum }) => <code>{quorum}</code>],
    [t('Survives', '能容忍失去'), ({ survives }) => <Says verdict={survives} />],
    [t('With those that answer', '只算有应答的'), ({ survivesNow }) => <Says verdict={survivesNow} />],
  ];
  const heads = [
    t('Configuration', '配置'),
    t(`${before.number}: before`, `${before.number}：之前`),
    t(`${after.number}: after`, `${after.number}：之后`),
  ];
  return (
    <>
      <Table label={t('Before and after', '之前与之后')} heads={heads}>
        {rows.map(([head, cell]) => (
          <tr key={head}>
            <th scope="row">{head}</th>
            <td>{cell(before)}</td>
            <td>{cell(after)}</td>
          </tr>
        ))}
      </Table>
      <p>
        {t(
          'Every log elects its leader anew, and each acceptor needs space for a second journal. Only a further change undoes this one. Until it is done, keep the acceptors running and delete no disk.',
          '每个日志都会重新选举领导者，每个接受者都需要第二份 journal 的空间。只有再次变更才能撤销。完成之前，请保持接受者运行，不要删除任何磁盘。',
        )}
      </p>
    </>
  );
}

function MoveDialog({ cluster }: { readonly cluster: Members }): VNode {
  const { params, set } = useAddress();
  const { log = '', to } = params;
  const given: MoveWish = { log, to: Number(to) };
  const preview = usePreview(log === '' || to === undefined ? undefined : given, (wish, signal) =>
    request('membersMovePreview', wish, signal),
  );
  const { value } = preview;
  return (
    <Confirm
      title={t('Move a leader', '迁移领导者')}
      label={t('Move', '迁移')}
      run={value && (() => request('membersMove', { ...given, previewed: value.previewed }))}
      onClose={() => set(CLOSED)}
    >
      <div class="members-form">
        <Field name="log" label={t('Log', '日志')} />
        <label>
          {t('New leader', '新的领导者')}
          <select
            value={to ?? ''}
            onChange={({ currentTarget }) => set({ to: currentTarget.value }, { replace: true })}
          >
            <option value="">{t('Choose …', '请选择……')}</option>
            {cluster.members
              .filter(({ role }) => role === 'proposer')
              .map(({ id, state }) => (
                <option key={id} value={String(id)}>{`${t('proposer', '提议者')} ${id} · ${said(state.text)}`}</option>
              ))}
          </select>
        </label>
      </div>
      <Previewed preview={preview} />
    </Confirm>
  );
}

interface FieldProps {
  /** Of its parameter in the address. */
  readonly name: string;
  readonly label: string;
  readonly placeholder?: string | undefined;
}

function Field({ name, label, placeholder }: FieldProps): VNode {
  const { params, set } = useAddress();
  return (
    <label>
      {label}
      <input
        value={params[name] ?? ''}
        placeholder={placeholder}
        spellcheck={false}
        onInput={({ currentTarget }) => set({ [name]: currentTarget.value }, { replace: true })}
      />
    </label>
  );
}

function Previewed({
  preview,
  children,
}: {
  readonly preview: Previewing<Preview>;
  readonly children?: ComponentChildren;
}): VNode {
  const { value, failure, isWished, again } = preview;
  return (
    <div class="members-preview stack" aria-live="polite">
      <div class="row">
        <h3>{t('What it means', '这意味着什么')}</h3>
        <button type="button" class="quiet members-small" disabled={!isWished} onClick={again}>
          {t('Preview again', '重新预览')}
        </button>
      </div>
      {failure !== undefined && <Failed failure={failure} />}
      {failure === undefined && value === undefined && (
        <p class="empty">
          {isWished
            ? t('Asking the cluster …', '正在询问集群……')
            : t('Fill in the form to see a preview.', '填写后即可看到预览。')}
        </p>
      )}
      {value !== undefined && (
        <>
          <ul>
            {value.changes.map((change) => (
              <li key={change.en}>{said(change)}</li>
            ))}
          </ul>
          {value.risks.map((risk) => (
            <Says key={risk.text.en} verdict={risk} />
          ))}
          {children}
          <pre>{value.command}</pre>
        </>
      )}
    </div>
  );
}
