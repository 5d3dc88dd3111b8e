/** Percent-decodes the user extra key in a header name. A key with an invalid escape is returned unchanged, as upstream. */
export function unescapeExtraKey(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
