import { useRef, useState } from 'preact/hooks';

interface Held<T> {
  readonly shown: T;
  readonly isHeld: boolean;
  /** For the element that holds it. */
  readonly handlers: {
    readonly onPointerEnter: () => void;
    readonly onPointerLeave: () => void;
    readonly onFocusIn: (event: FocusEvent) => void;
    readonly onFocusOut: (event: FocusEvent) => void;
  };
}

/**
 * A live value stands still under the pointer or the focus, so that a link opens what it showed. `query` names what the value answers: the
 * answer to another query is shown at once. Undefined: the value is not live.
 */
export function useHeld<T>(newest: T, query: string | undefined): Held<T> {
  const [isPointed, setIsPointed] = useState(false);
  const [focused, setFocused] = useState<Node>();
  const kept = useRef({ query, value: newest });
  // An element that is removed may lose the focus without an event.
  const isHeld = query !== undefined && (isPointed || focused?.isConnected === true);
  if (!isHeld || kept.current.query !== query) kept.current = { query, value: newest };
  const handlers: Held<T>['handlers'] = {
    onPointerEnter: () => setIsPointed(true),
    onPointerLeave: () => setIsPointed(false),
    onFocusIn: ({ target }) => setFocused(target as Node),
    onFocusOut: ({ currentTarget, relatedTarget }) => {
      if (!(currentTarget as Node).contains(relatedTarget as Node | null)) setFocused(undefined);
    },
  };
  return { shown: kept.current.value, isHeld, handlers };
}
