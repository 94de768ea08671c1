/**
 * Translation of user-facing text into Chinese. The English text stands where it is used, and is the key into a catalogue:
 *
 *     text('{who} has lost its disk', { who })
 *
 * - `{name}` is a placeholder. The caller must give a value for every placeholder of the English text and of its translation.
 * - Anything after a `|` is never shown. It tells apart equal English texts that have different translations.
 *
 * A missing translation or value is a type error, and `test/tidy/translations.test.ts` finds unused translations.
 * This file imports nothing, so that the console's page can use it in the browser.
 */
export type Language = 'en' | 'zh';

/** One text in both languages. */
export type Text = Readonly<Record<Language, string>>;

/** Maps English texts to Chinese ones. */
type Catalogue = Readonly<Record<string, string>>;

type Value = string | number | bigint | Text;

type Placeholders<Template> = Template extends `${string}{${infer Name}}${infer Rest}`
  ? Name | Placeholders<Rest>
  : never;

/** The arguments that follow the English text: an object with the values of its placeholders, if there are any. */
export type Values<C extends Catalogue, English extends keyof C> = [Placeholders<English | C[English]>] extends [never]
  ? []
  : [values: Readonly<Record<Placeholders<English | C[English]>, Value>>];

export type Translate<C extends Catalogue> = <English extends keyof C & string>(
  english: English,
  ...values: Values<C, English>
) => Text;

export function createTranslator<C extends Catalogue>(catalogue: C): Translate<C> {
  return (english: string, values: Readonly<Record<string, Value>> = {}) => {
    const fill = (template: string, language: Language): string =>
      template.replaceAll(/\{(\w+)\}/g, (_, name: string) => {
        const value = values[name];
        return typeof value === 'object' ? value[language] : String(value);
      });
    return { en: fill(english.replace(/\|.*/, ''), 'en'), zh: fill(catalogue[english] ?? english, 'zh') };
  };
}
