/**
 * Fetches a URL over a new connection. Servers close an idle keep-alive connection after 5 s, and on a slow machine a
 * request could race with that.
 */
export function getPage(url: string): Promise<Response> {
  return fetch(url, { headers: { connection: 'close' } });
}
