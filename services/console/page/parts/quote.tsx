import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isChinese, t } from '../language.ts';

/**
 * Shows an original message from a member or the operating system. Such messages are in English, so the Chinese page
 * hides them behind a button.
 */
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
