/**
 * The dialogs for operator actions. Any web site can open a link, so a link only fills in the form, and nothing is sent
 * before a click. A new acceptor's address is never taken from a link, because the cluster connects to it with its
 * credentials.
 */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { VERBS } from '../../api/members.ts';
import type { ChangePreview, ChangeRequest, Members, MoveRequest, Preview, Side, Verb } from '../../api/members.ts';
import { useAddress } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Confirm } from '../parts/act.tsx';
import { Failed } from '../parts/card.tsx';
import { AssessmentState } from '../parts/state.tsx';
import { toFailure, request } from '../requests.ts';
import type { Loaded } from '../requests.ts';
import { ChangeNotice } from './configuration.tsx';
import { Table, verbName } from './parts.tsx';

const CLOSED = { act: undefined, id: undefined, quorum: undefined, log: undefined, to: undefined };

export function Acts({ cluster }: { readonly cluster: Members }): VNode | null {
  const { act } = useAddress().params;
  /** The number of the configuration that the user's last change created. */
  const [made, setMade] = useState<number>();
  if (act === 'move') return <MoveDialog cluster={cluster} />;
  const verb = VERBS.find((each) => each === act);
  if (verb !== undefined) return <ChangeDialog key={verb} verb={verb} cluster={cluster} onMade={setMade} />;
  return made === undefined ? null : (
    <ChangeNotice number={made} cluster={cluster} onClose={() => setMade(undefined)} />
  );
}

/**
 * Fetches the preview of a request on demand, and hides it when the request changes. It is never refreshed
 * automatically, so the user confirms exactly what they have read.
 */
function usePreview<Input, Value>(
  input: Input | undefined,
  previewOf: (input: Input) => Promise<Value>,
): Previewing<Value> {
  const key = JSON.stringify([input]);
  const [last, setLast] = useState<Loaded<Value> & { key: string }>();
  const loaded = last?.key === key ? last : undefined;
  const isAsking = loaded !== undefined && loaded.value === undefined && loaded.failure === undefined;
  const ask = (): void => {
    if (input === undefined || isAsking) return;
    const asking = { key };
    const end = (answer: Loaded<Value>): void => setLast((now) => (now === asking ? { key, ...answer } : now));
    setLast(asking);
    previewOf(input).then(
      (value) => end({ value }),
      (error: unknown) => end({ failure: toFailure(error) }),
    );
  };
  return { value: loaded?.value, failure: loaded?.failure, isComplete: input !== undefined, isAsking, ask };
}

interface Previewing<Value> extends Loaded<Value> {
  readonly isComplete: boolean;
  readonly isAsking: boolean;
  readonly ask: () => void;
}

interface ChangeProps {
  readonly verb: Verb;
  readonly cluster: Members;
  readonly onMade: (number: number) => void;
}

function ChangeDialog({ verb, cluster, onMade }: ChangeProps): VNode {
  const { params, set } = useAddress();
  const { id, quorum } = params;
  const [typed, setTyped] = useState('');
  const hasAddress = verb === 'add' || verb === 'replace';
  const address = typed === '' ? undefined : typed;
  const given: ChangeRequest = verb === 'quorum' ? { verb, quorum } : { verb, id: Number(id), address, quorum };
  const input = (verb === 'quorum' ? quorum : id) === undefined ? undefined : given;
  const preview = usePreview(input, (input) => request('members.preview', input));
  const { value } = preview;
  const standbys = cluster.members.filter((row) => row.standby !== undefined && String(row.id) === id);
  // Show the id only if it is a number, so that a crafted link cannot inject text into the dialog.
  const [title, hint] = wordsOf(verb, /^\d{1,9}$/.exec(id ?? '')?.[0] ?? '');
  const stays = t('as it is');
  return (
    <Confirm
      title={title}
      label={verbName(verb)}
      run={
        value &&
        (async () => onMade((await request('members.change', { wish: given, previewed: value.previewed })).number))
      }
      waiting={t('The acceptors make their new journals and agree. That can take a minute.')}
      onClose={() => set(CLOSED)}
    >
      <p class="muted">{hint}</p>
      <Previewed preview={preview} more={value !== undefined && <Sides preview={value} />}>
        <div class="members-form">
          {verb === 'add' && <Field name="id" label={t('Id')} />}
          {hasAddress && (
            <label>
              {t('Address, if it is a new one')}
              <input
                value={typed}
                placeholder={t('host:7101')}
                spellcheck={false}
                onInput={({ currentTarget }) => setTyped(currentTarget.value)}
              />
            </label>
          )}
          <Field
            name="quorum"
            label={t('Quorum system')}
            placeholder={verb === 'quorum' ? cluster.history[0]?.quorum : stays}
          />
        </div>
        {verb === 'quorum' && (
          <Choices
            of={cluster.systems}
            chosen={quorum}
            onChoose={(system) => set({ quorum: system }, { replace: true })}
          />
        )}
        {hasAddress && standbys.length > 0 && (
          <Choices of={standbys.map((row) => row.lasting ?? row.address)} chosen={address} onChoose={setTyped}>
            <span class="hint">{t('The console found it at')}</span>
          </Choices>
        )}
        {hasAddress && <p class="hint">{callText(cluster.hasTls)}</p>}
      </Previewed>
    </Confirm>
  );
}

function callText(hasTls: boolean): string {
  return hasTls
    ? t('For the preview, an acceptor calls the new one.')
    : t(
        'For the preview, an acceptor calls the new one and sends it the cluster’s secret. Give only an address that you trust.',
      );
}

interface ChoicesProps {
  readonly of: readonly string[];
  readonly chosen: string | undefined;
  readonly onChoose: (choice: string) => void;
  readonly children?: ComponentChildren;
}

function Choices({ of, chosen, onChoose, children }: ChoicesProps): VNode {
  return (
    <div class="row">
      {children}
      {of.map((choice) => (
        <button
          key={choice}
          type="button"
          class="members-small"
          aria-pressed={choice === chosen}
          onClick={() => onChoose(choice)}
        >
          {choice}
        </button>
      ))}
    </div>
  );
}

function wordsOf(verb: Verb, id: string): readonly [title: string, hint: string] {
  const words = {
    replace: [
      t('Replace acceptor {id}', { id }),
      t('For an acceptor whose disk is lost. Start it with an empty data directory first.'),
    ],
    add: [t('Add an acceptor'), t('Start it first, with an empty data directory and the settings of the others.')],
    remove: [t('Remove acceptor {id}', { id }), t('It leaves the configuration, whether it runs or not.')],
    quorum: [
      t('Set the quorum system'),
      t('sizes:3,2 means that any 3 elect and any 2 choose. You can also type grid:…, weighted:… or sets:….'),
    ],
  } as const;
  return words[verb];
}

function Sides({ preview: { before, after } }: { readonly preview: ChangePreview }): VNode {
  const rows: readonly (readonly [string, (side: Side) => ComponentChildren])[] = [
    [t('Acceptors'), ({ acceptors }) => acceptors.join(', ')],
    [t('Quorums'), ({ quorum }) => <code>{quorum}</code>],
    [t('Survives'), ({ survives }) => <AssessmentState assessment={survives} />],
    [t('With those that can vote'), ({ survivesNow }) => <AssessmentState assessment={survivesNow} />],
  ];
  const heads = [
    t('Configuration'),
    t('{number}: before', { number: before.number }),
    t('{number}: after', { number: after.number }),
  ];
  return (
    <>
      <Table label={t('Before and after')} heads={heads}>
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
        )}
      </p>
    </>
  );
}

function MoveDialog({ cluster }: { readonly cluster: Members }): VNode {
  const { params, set } = useAddress();
  const { log = '', to } = params;
  const given: MoveRequest = { log, to: Number(to) };
  const store = cluster.leaders.shown.find((each) => each.log === log)?.store;
  const preview = usePreview(log === '' || to === undefined ? undefined : given, (input) =>
    request('members.previewMove', input),
  );
  const { value } = preview;
  return (
    <Confirm
      title={store === undefined ? t('Move a leader') : t('Move the leader of store {store}', { store })}
      label={t('Move')}
      run={value && (() => request('members.move', { ...given, previewed: value.previewed }))}
      onClose={() => set(CLOSED)}
    >
      <Previewed preview={preview}>
        <div class="members-form">
          <Field name="log" label={t('Log')} />
          <label>
            {t('New leader')}
            <select
              value={to ?? ''}
              onChange={({ currentTarget }) => set({ to: currentTarget.value }, { replace: true })}
            >
              <option value="">{t('Choose …')}</option>
              {cluster.members
                .filter(({ role }) => role === 'proposer')
                .map(({ id, state }) => (
                  <option
                    key={id}
                    value={String(id)}
                  >{`${t('proposer')} ${id} · ${inUserLanguage(state.text)}`}</option>
                ))}
            </select>
          </label>
        </div>
      </Previewed>
    </Confirm>
  );
}

interface FieldProps {
  /** The name of the URL parameter that the field edits. */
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

interface PreviewedProps {
  readonly preview: Previewing<Preview>;
  /** Extra content below the changes and the risks. */
  readonly more?: ComponentChildren;
  /** The form's input fields. */
  readonly children: ComponentChildren;
}

function Previewed({ preview, more, children }: PreviewedProps): VNode {
  const { value, failure, isComplete: isWished, isAsking, ask } = preview;
  const submit = (event: Event): void => {
    event.preventDefault();
    ask();
  };
  return (
    <form class="stack" onSubmit={submit}>
      {children}
      <div class="members-preview stack">
        <div class="row">
          <h3>{t('What it means')}</h3>
          <button
            type="submit"
            class={value === undefined ? 'primary' : undefined}
            aria-disabled={!isWished || isAsking}
          >
            {t('Preview')}
          </button>
        </div>
        <div class="stack" aria-live="polite">
          {failure !== undefined && <Failed failure={failure} />}
          {failure === undefined && value === undefined && (
            <p class="empty">
              {isAsking
                ? t('Asking the cluster …')
                : t('Fill in the form and press “Preview”. A preview changes nothing.')}
            </p>
          )}
          {value !== undefined && (
            <>
              <ul>
                {value.changes.map((change) => (
                  <li key={change.en}>{inUserLanguage(change)}</li>
                ))}
              </ul>
              {value.risks.map((risk) => (
                <AssessmentState key={risk.text.en} assessment={risk} />
              ))}
              {more}
              <pre>{value.command}</pre>
            </>
          )}
        </div>
      </div>
    </form>
  );
}
