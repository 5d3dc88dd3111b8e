import type { HttpResponse } from '@naru/component/http2';

/** Beyond this many characters in total, warnings are truncated to CHARACTERS_EACH_MAX, and then dropped, as upstream. */
const CHARACTERS_MAX = 4096;
const CHARACTERS_EACH_MAX = 256;

/** The Warning headers of a response. They are sent even if the request fails. */
export class Warnings {
  readonly #response: HttpResponse;
  readonly #texts = new Set<string>();
  #characters = 0;
  #isTruncating = false;

  constructor(response: HttpResponse) {
    this.#response = response;
  }

  /** Ignores a duplicate, and a text with control characters, which is invalid in a header. */
  add(text: string): void {
    if (this.#response.headersSent || (this.#isTruncating && this.#characters >= CHARACTERS_MAX)) return;
    if (text === '' || this.#texts.has(text) || /\p{Cc}/u.test(text)) return;
    this.#texts.add(text);
    this.#append(text);
    if (this.#isTruncating || this.#characters <= CHARACTERS_MAX) return;
    this.#isTruncating = true;
    this.#characters = 0;
    this.#response.removeHeader('warning');
    for (const each of this.#texts) this.#append(each);
  }

  #append(text: string): void {
    const characters = Array.from(text).slice(0, this.#isTruncating ? CHARACTERS_EACH_MAX : undefined);
    this.#characters += characters.length;
    const quoted = characters.join('').replaceAll(/["\\]/gu, String.raw`\$&`);
    this.#response.appendHeader('warning', `299 - "${Buffer.from(quoted).toString('latin1')}"`);
  }
}
