/** Self-describing test values: each contains its own name, and any corrupted byte can be detected. */

/** Builds a value. The one named `v17.300` consists of that name and 300 bytes derived from the number 17. */
export function valueOf(number: number, bytes: number): { readonly name: string; readonly value: Uint8Array } {
  const name = `v${number}.${bytes}`;
  return { name, value: Buffer.concat([Buffer.from(`${name} `), Buffer.alloc(bytes, filling(number))]) };
}

/** Returns a value's name. A corrupted value gets a name starting with "damaged:", which no client has proposed. */
export function nameIn(value: Uint8Array): string {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const name = bytes.subarray(0, Math.max(0, bytes.indexOf(' '))).toString('latin1');
  const [, number, length] = /^v(\d+)\.(\d+)$/.exec(name) ?? [];
  const isWhole = number !== undefined && bytes.equals(valueOf(Number(number), Number(length)).value);
  return isWhole ? name : `damaged: ${bytes.subarray(0, 40).toString('latin1')}`;
}

function filling(number: number): Uint8Array {
  return Buffer.from(`${number * 7_919};`);
}
