import type { ServerResponse } from 'node:http';

/**
 * Adds a Warning header, encoded in UTF-8 as upstream. A warning with control characters is dropped, because it is invalid in a
 * header.
 */
export function addWarning(response: ServerResponse, text: string): void {
  if (/\p{Cc}/u.test(text)) return;
  const quoted = text.replaceAll(/["\\]/gu, String.raw`\$&`);
  response.appendHeader('warning', `299 - "${Buffer.from(quoted).toString('latin1')}"`);
}
