/** The error for invalid input to an operator's tool. It is declared in base because the client parses the same settings. */
export { UsageError } from '../base/usage.ts';
