/**
 * The language and the theme. These are personal choices, so they are kept in the browser's storage rather than in the
 * URL.
 */
interface Preferences {
  language: 'en' | 'zh';
  theme: 'light' | 'dark';
}

const chosen: Preferences = {
  language: (stored('language') ?? navigator.language).startsWith('zh') ? 'zh' : 'en',
  theme:
    (stored('theme') ?? (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : '')) === 'dark'
      ? 'dark'
      : 'light',
};
apply();

export function preferred<Name extends keyof Preferences>(name: Name): Preferences[Name] {
  return chosen[name];
}

export function prefer<Name extends keyof Preferences>(name: Name, value: Preferences[Name]): void {
  chosen[name] = value;
  apply();
  try {
    localStorage.setItem(`synod.${name}`, value);
  } catch {
    // A browser may forbid storage. The choice then lasts until the page is closed.
  }
}

function stored(name: keyof Preferences): string | null {
  try {
    return localStorage.getItem(`synod.${name}`);
  } catch {
    return null;
  }
}

function apply(): void {
  document.documentElement.lang = chosen.language === 'zh' ? 'zh-CN' : 'en';
  document.documentElement.dataset['theme'] = chosen.theme;
}
