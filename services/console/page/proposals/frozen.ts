import { useRef, useState } from 'preact/hooks';

interface Frozen<T> {
  readonly shown: T;
  readonly isFrozen: boolean;
  /** Event handlers for the element that displays the value. */
  readonly handlers: {
    readonly onPointerEnter: () => void;
    readonly onPointerLeave: () => void;
    readonly onFocusIn: (event: FocusEvent) => void;
    readonly onFocusOut: (event: FocusEvent) => void;
  };
}

/**
 * Freezes a live value while the pointer or the focus is on its element, so that a link does not change just before the
 * click. `query` identifies the request that produced the value: when it changes, the new value is shown at once. Pass
 * undefined for a value that is not live.
 */
export function useFrozen<T>(newest: T, query: string | undefined): Frozen<T> {
  const [isPointed, setIsPointed] = useState(false);
  const [focused, setFocused] = useState<Node>();
  const kept = useRef({ query, value: newest });
  // Check `isConnected`, because a removed element can lose the focus without firing an event.
  const isHeld = query !== undefined && (isPointed || focused?.isConnected === true);
  if (!isHeld || kept.current.query !== query) kept.current = { query, value: newest };
  const handlers: Frozen<T>['handlers'] = {
    onPointerEnter: () => setIsPointed(true),
    onPointerLeave: () => setIsPointed(false),
    onFocusIn: ({ target }) => setFocused(target as Node),
    onFocusOut: ({ currentTarget, relatedTarget }) => {
      if (!(currentTarget as Node).contains(relatedTarget as Node | null)) setFocused(undefined);
    },
  };
  return { shown: kept.current.value, isFrozen: isHeld, handlers };
}
