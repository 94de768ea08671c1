/** The version of Synod, as every role tells it; the same as in package.json, which a test compares. */
export const VERSION = '0.4.0-dev';
