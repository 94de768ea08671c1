/**
 * Traps commands that read a clock or draw a random number. Running a command twice and comparing the results is not
 * enough, because both runs may well see the same time.
 */

const SOURCES: readonly (readonly [owner: object, method: string, name: string])[] = [
  [Date, 'now', 'Date.now()'],
  [Math, 'random', 'Math.random()'],
  [performance, 'now', 'performance.now()'],
  [crypto, 'randomUUID', 'crypto.randomUUID()'],
  [crypto, 'getRandomValues', 'crypto.getRandomValues()'],
  ...('Temporal' in globalThis ? temporalSources((globalThis.Temporal as { Now: object }).Now) : []),
];

function temporalSources(now: object): (readonly [object, string, string])[] {
  return Object.getOwnPropertyNames(now).map((method) => [now, method, `Temporal.Now.${method}()`]);
}

/**
 * Runs synchronous code, and throws if it read a clock or a random number. The error's stack points to the offending
 * line.
 */
export function withoutAmbientInput<T>(run: () => T): T {
  let found: Error | undefined;
  const forbid = (name: string): never => {
    throw (found ??= new Error(
      `the command is not deterministic: it calls ${name}. Use tx.now, or put the value into the input`,
    ));
  };
  const trappedDate = new Proxy(Date, {
    construct: (target, given, as) =>
      given.length === 0 ? forbid('new Date()') : (Reflect.construct(target, given, as) as object),
    apply: () => forbid('Date()'),
  });
  const restorers = [
    ...SOURCES.map(([owner, method, name]) => replace(owner, method, () => forbid(name))),
    replace(globalThis, 'Date', trappedDate),
  ];
  try {
    const result = run();
    // Throw again, in case the command has caught the error.
    if (found !== undefined) throw found;
    return result;
  } finally {
    for (const restore of restorers) restore();
  }
}

function replace(owner: object, property: string, value: unknown): () => void {
  const before = Object.getOwnPropertyDescriptor(owner, property);
  Object.defineProperty(owner, property, { value, configurable: true, writable: true });
  return () => {
    if (before === undefined) Reflect.deleteProperty(owner, property);
    else Object.defineProperty(owner, property, before);
  };
}
