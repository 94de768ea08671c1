/**
 * The logger interface for modules that cannot import `shared/process`. Long texts are truncated, and lines with a very
 * frequent message are dropped unless they have the field `audit: true`. So keep the message constant, and put anything
 * that varies into the fields.
 */
export interface Log {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
  fatal(fields: object, message: string): void;
}
