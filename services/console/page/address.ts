/** The state of each view lives in the URL, as `#/view?name=value`, so that a link reproduces the view. */
import { useEffect, useState } from 'preact/hooks';

export type Params = Readonly<Record<string, string | undefined>>;

export interface Address {
  readonly view: string;
  readonly params: Params;
  /**
   * Changes URL parameters; undefined or '' removes one. With `replace`, no history entry is added, which suits changes
   * made while typing.
   */
  readonly set: (changes: Params, options?: { readonly replace?: boolean }) => void;
}

export function linkTo(view: string, params: Params = {}): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) if (value !== undefined && value !== '') query.set(name, value);
  return `#/${view}${query.size === 0 ? '' : `?${query.toString()}`}`;
}

function read(hash: string): Pick<Address, 'view' | 'params'> {
  const [, view = '', query = ''] = /^#\/([^?]*)\??(.*)$/s.exec(hash) ?? [];
  return { view, params: Object.fromEntries(new URLSearchParams(query)) };
}

const set: Address['set'] = (changes, { replace = false } = {}) => {
  const { view, params } = read(location.hash);
  const link = linkTo(view, { ...params, ...changes });
  if (replace) location.replace(link);
  else location.assign(link);
};

export function useAddress(): Address {
  const [, redraw] = useState(location.hash);
  useEffect(() => {
    const changed = (): void => redraw(location.hash);
    addEventListener('hashchange', changed);
    changed();
    return () => removeEventListener('hashchange', changed);
  }, []);
  return { ...read(location.hash), set };
}
