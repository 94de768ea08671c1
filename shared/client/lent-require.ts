/**
 * @grpc/grpc-js requires Node's own modules while it loads, and a bundle in ESM has no `require`. esbuild then looks for a global one,
 * which importing this file provides.
 */
const isLent = !('require' in globalThis);
if (isLent) Object.assign(globalThis, { require: (name: string) => process.getBuiltinModule(name) });

export function takeBackRequire(): void {
  if (isLent) Reflect.deleteProperty(globalThis, 'require');
}
