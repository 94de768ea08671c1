import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isChinese, t } from '../language.ts';

/** What a member or the system said itself. That is English, so the Chinese page shows it only on request. */
export function Quote({ children }: { readonly children: string | undefined }): VNode | null {
  const [isOpen, setIsOpen] = useState(false);
  if (children === undefined || children === '') return null;
  return (
    <span class="quote">
      {isChinese() && (
        <button type="button" aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
          {t('English original')}
        </button>
      )}
      {(isOpen || !isChinese()) && <span lang="en">{children}</span>}
    </span>
  );
}
