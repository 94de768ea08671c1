/**
 * Finds the strings of a JSON text, and the commas, braces and opening brackets outside them. Their number indicates the cost
 * of parsing, which can be high even for a short text.
 */
export function marksIn(json: string): IterableIterator<RegExpExecArray> {
  return json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[,]/g);
}
