import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Failure } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { Failed } from '../parts/card.tsx';
import { failureOf } from '../requests.ts';

/** For acts without a question of their own. `notice` shows the last failure, where it moves nothing. */
export function useActs(): { readonly run: (act: Promise<unknown>) => void; readonly notice: VNode | null } {
  const [failure, setFailure] = useState<Failure>();
  const run = (act: Promise<unknown>): void => {
    setFailure(undefined);
    act.catch((error: unknown) => setFailure(failureOf(error)));
  };
  const notice =
    failure === undefined ? null : (
      <div class="floating pl-notice">
        <Failed failure={failure} isAct />
        <button type="button" onClick={() => setFailure(undefined)}>
          {t('Close', '关闭')}
        </button>
      </div>
    );
  return { run, notice };
}
