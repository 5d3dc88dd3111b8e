import { attempt } from '@naru/api/attempt';

/** Percent-decodes the user extra key in a header name. A key with an invalid escape is returned unchanged, as upstream. */
export function unescapeExtraKey(text: string): string {
  return attempt(() => decodeURIComponent(text)) ?? text;
}
