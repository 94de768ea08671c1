/** Finds the strings of a JSON text, and the commas and brackets outside them. Each takes far longer to parse than to send. */
export function marksIn(json: string): IterableIterator<RegExpExecArray> {
  return json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[,]/g);
}
