/** Gets a page over a connection of its own. A server closes one that is kept after 5 s, and on a slow machine a request can cross with that. */
export function getPage(url: string): Promise<Response> {
  return fetch(url, { headers: { connection: 'close' } });
}
