/** The Overview: whether clients can read and write, and which member has a problem. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Overview } from '../../api/overview.ts';
import { useAddress } from '../address.ts';
import { t } from '../language.ts';
import { Await, Card } from '../parts/card.tsx';
import { useFeed, useLastDefined } from '../requests.ts';
import { useSession } from '../session.ts';
import { Backup } from './backup.tsx';
import { Logs, Waits } from './lists.tsx';
import { Matrix, MatrixLegend } from './matrix.tsx';
import { MembersPicture } from './picture.tsx';
import { Stores } from './stores.tsx';
import { Troubles, VerdictBanner } from './verdict.tsx';

export function OverviewView(): VNode {
  const { params } = useAddress();
  const wanted = Number(params['at'] ?? NaN);
  const at = useSession().source === 'recording' && wanted >= 0 && Number.isFinite(wanted) ? wanted : undefined;
  // Request the next moment only after the previous response, because the server processes the whole recording for each
  // request.
  const [asked, setAsked] = useState(at);
  const { value, failure } = useFeed('overview', { at: asked });
  const isAnswered = (value ?? failure) !== undefined;
  useEffect(() => {
    if (isAnswered) setAsked(at);
  }, [at, asked, isAnswered]);
  // While the slider moves, keep showing the previous moment until the next one arrives.
  const kept = useLastDefined(value);
  return (
    <>
      <h1 class="unseen">{t('Overview')}</h1>
      <Await loaded={{ value: kept, failure }}>{(overview) => <Body overview={overview} at={at} />}</Await>
    </>
  );
}

function Body({ overview, at }: { readonly overview: Overview; readonly at: number | undefined }): VNode {
  const { span, stores } = overview;
  const troubles = t('Problems');
  return (
    <>
      <VerdictBanner verdict={overview.verdict} />
      {span !== undefined && <Moment lengthMs={Math.ceil(span.lastAtMs - span.firstAtMs)} at={at} />}
      <div class="ov-grid">
        <Card title={troubles} class="ov-trouble-card">
          <div class="ov-trouble-list" role="group" aria-label={troubles} tabIndex={0}>
            <Troubles overview={overview} />
          </div>
        </Card>
        <Card
          title={t('Members')}
          hint={t('A write is committed once a quorum of acceptors votes for it. Learners serve the stores.')}
        >
          <MembersPicture overview={overview} />
        </Card>
        <Card title={t('Who hears whom')} hint={t('A row speaks, a column listens. Times are round trips.')}>
          <Matrix overview={overview} />
          <MatrixLegend />
        </Card>
        <div class="ov-side">
          <Card
            title={t('Who leads what')}
            hint={t('In etcd, a ballot is a term, a slot is an index, and chosen is committed.')}
          >
            <Logs overview={overview} />
          </Card>
          {span === undefined && (
            <Card title={t('Waiting')}>
              <Waits overview={overview} />
            </Card>
          )}
        </div>
        {stores !== undefined && stores.total > 0 && (
          <Card title={t('Stores')} class="ov-stores-card">
            <Stores stores={stores} />
          </Card>
        )}
        {span === undefined && (
          <Card title={t('Backup')} class="ov-backup-card">
            <Backup overview={overview} />
          </Card>
        )}
      </div>
    </>
  );
}

/** The slider that selects a moment of a recording. */
function Moment({ lengthMs, at = lengthMs }: { readonly lengthMs: number; readonly at: number | undefined }): VNode {
  const { set } = useAddress();
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`;
  return (
    <label class="card ov-moment">
      {t('Moment')}
      <input
        type="range"
        min={0}
        max={lengthMs}
        value={at}
        onInput={({ currentTarget }) => set({ at: currentTarget.value }, { replace: true })}
      />
      <span class="muted">{`${seconds(Math.min(at, lengthMs))} / ${seconds(lengthMs)}`}</span>
    </label>
  );
}
