/**
 * Where modules below `platform` report what an operator should read. Long texts are cut, and lines with a message that comes very often
 * are left out, except those with the field `audit: true`. So a message quotes no caller: what varies goes into the fields.
 */
export interface Log {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
  fatal(fields: object, message: string): void;
}
