/** The translated texts of the console's server. */
import { createTranslator } from '#shared/base/translation.ts';
import { CHINESE } from './zh.ts';

export const text = createTranslator(CHINESE);
