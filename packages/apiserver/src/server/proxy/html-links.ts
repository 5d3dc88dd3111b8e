/** Rewrites the links in proxied HTML pages (k8s.io/apimachinery/pkg/util/proxy). */

/** By element, the attributes that are URLs. */
const urlAttributes: Readonly<Record<string, readonly string[]>> = {
  a: ['href'],
  applet: ['codebase'],
  area: ['href'],
  audio: ['src'],
  base: ['href'],
  blockquote: ['cite'],
  body: ['background'],
  button: ['formaction'],
  command: ['icon'],
  del: ['cite'],
  embed: ['src'],
  form: ['action'],
  frame: ['longdesc', 'src'],
  head: ['profile'],
  html: ['manifest'],
  iframe: ['longdesc', 'src'],
  img: ['longdesc', 'src', 'usemap'],
  input: ['src', 'usemap', 'formaction'],
  ins: ['cite'],
  link: ['href'],
  object: ['classid', 'codebase', 'data', 'usemap'],
  q: ['cite'],
  script: ['src'],
  source: ['src'],
  video: ['poster', 'src'],
};

/** Elements whose content is raw text up to their end tag. */
const rawTextElements: ReadonlySet<string> = new Set([
  'iframe',
  'noembed',
  'noframes',
  'noscript',
  'script',
  'style',
  'textarea',
  'title',
  'xmp',
]);

/** An unterminated tag or comment longer than this is treated as text. */
export const MARKUP_CHARS_MAX = 256 * 1024;

interface Piece {
  /** Where the next piece begins. */
  readonly end: number;
  readonly text: string;
  /** The name of the raw text element whose content follows this piece. */
  readonly rawText?: string;
}

/** Rewrites the URLs in streamed HTML. All other bytes are preserved. */
export class HtmlLinks {
  readonly #rewrite: (url: string) => string;
  #rest = '';
  /** The raw text element that the parser is inside, if any. */
  #element: string | undefined;

  constructor(rewrite: (url: string) => string) {
    this.#rewrite = rewrite;
  }

  /** Consumes a chunk and returns the output that is complete. Incomplete markup stays buffered. */
  push(chunk: string): string {
    const text = this.#rest + chunk;
    const settled: string[] = [];
    let at = 0;
    while (at < text.length) {
      const piece = this.#next(text, at);
      if (piece !== undefined) {
        settled.push(piece.text);
        at = piece.end;
        this.#element = piece.rawText;
      } else if (text.length - at > MARKUP_CHARS_MAX) settled.push(text.charAt(at++));
      else break;
    }
    this.#rest = text.slice(at);
    return settled.join('');
  }

  /** Returns the text that is still buffered at the end of the page. */
  end(): string {
    return this.#rest;
  }

  /** Parses the piece that starts at `at`. Returns undefined if it is incomplete. */
  #next(text: string, at: number): Piece | undefined {
    const upTo = (end: number, rawText?: string): Piece => ({
      end,
      text: text.slice(at, end),
      ...(rawText === undefined ? {} : { rawText }),
    });
    if (this.#element !== undefined) {
      // Safe regex: the name is one of `rawTextElements`.
      const close = new RegExp(`</${this.#element}`, 'giu');
      close.lastIndex = at;
      const found = close.exec(text);
      if (found !== null) return upTo(found.index + found[0].length);
      const safe = text.length - this.#element.length - 1;
      return safe > at ? upTo(safe, this.#element) : undefined;
    }
    const open = text.indexOf('<', at);
    if (open !== at) return upTo(open === -1 ? text.length : open);
    const next = text[at + 1];
    if (next === undefined) return undefined;
    if (/[a-z]/iu.test(next)) return this.#startTag(text, at);
    if (!'!?/'.includes(next)) return upTo(at + 1);
    if (next === '!' && text.length < at + 4) return undefined;
    const last = text.startsWith('<!--', at) ? '-->' : '>';
    const end = text.indexOf(last, at + 2);
    return end === -1 ? undefined : upTo(end + last.length);
  }

  #startTag(text: string, start: number): Piece | undefined {
    let at = start + 1;
    const take = (pattern: RegExp): string => {
      pattern.lastIndex = at;
      const [found = ''] = pattern.exec(text) ?? [];
      at += found.length;
      return found;
    };
    const element = take(/[^\s/>]*/uy).toLowerCase();
    const urls = Object.hasOwn(urlAttributes, element) ? (urlAttributes[element] ?? []) : [];
    const settled: string[] = [];
    let from = start;
    for (;;) {
      take(/[\s/]*/uy);
      if (at >= text.length) return undefined;
      if (text[at] === '>') break;
      const name = take(/[^\s/>][^\s/>=]*/uy).toLowerCase();
      if (take(/\s*=\s*/uy) === '') continue;
      const quote = take(/["']/uy);
      const valueStart = at;
      const valueEnd = quote === '' ? at + take(/[^\s>]*/uy).length : text.indexOf(quote, at);
      if (valueEnd === -1) return undefined;
      at = valueEnd + quote.length;
      if (!urls.includes(name)) continue;
      settled.push(text.slice(from, valueStart), this.#rewrite(text.slice(valueStart, valueEnd)));
      from = valueEnd;
    }
    const end = at + 1;
    settled.push(text.slice(from, end));
    const piece = { end, text: settled.join('') };
    return rawTextElements.has(element) ? { ...piece, rawText: element } : piece;
  }
}
