/** Manages the focus in the Store view, so that keyboard and screen reader users do not lose their place. */
import { useEffect, useRef } from 'preact/hooks';

/**
 * Moves the focus to a card's title when a key is opened in that card, or when the focused element in it is removed.
 */
export function useFocus(key: string): void {
  const shown = useRef(key);
  useEffect(() => {
    if (key !== shown.current && !(document.activeElement instanceof HTMLInputElement))
      focusTitle(document.querySelector('.store-key'));
    shown.current = key;
  }, [key]);
  useEffect(() => {
    let last: Element | null | undefined;
    let card: Element | null | undefined;
    const note = (): void => {
      last = document.activeElement;
      card = last?.closest('.card');
    };
    const removals = new MutationObserver(() => {
      if (last?.isConnected !== false || document.activeElement !== document.body) return;
      focusTitle(card?.isConnected === true ? card : document.querySelector('.card'));
    });
    addEventListener('focusin', note);
    removals.observe(document.body, { childList: true, subtree: true });
    return () => {
      removeEventListener('focusin', note);
      removals.disconnect();
    };
  }, []);
}

function focusTitle(card: Element | null): void {
  const title = card?.querySelector('h2');
  title?.setAttribute('tabindex', '-1');
  title?.focus({ preventScroll: true });
}
