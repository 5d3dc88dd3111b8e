/** Files of variables as a subset of what shells read (KEP-3721): `NAME='value'`, which may have several lines, and comments. */

/** The value of `key`; undefined if the file has none. @throws Error naming the line that cannot be read */
export function readEnvFile(text: string, key: string): string | undefined {
  const lines = text.split('\n');
  for (let i = 0; i < lines.length; i++) {
    const line = (lines[i] ?? '').replace(/^[ \t]+/u, '').replace(/\r$/u, '');
    if (line === '' || line.startsWith('#')) continue;
    const invalid = (why: string): Error => new Error(`invalid environment variable format at line ${i + 1}: ${why}`);
    const equals = line.indexOf('=');
    if (equals === -1) throw invalid("missing '='");
    const name = line.slice(0, equals);
    if (name.trim() === '') throw invalid('empty variable name');
    if (/[ \t]$/u.test(name)) throw invalid("whitespace before '=' is not allowed");
    let rest = line.slice(equals + 1);
    let value = '';
    // What follows a blank is no value any more.
    if (/^[ \t]/u.test(rest)) {
      if (!isBlankOrComment(rest)) throw invalid("unexpected content after whitespace following '='");
    } else {
      if (!rest.startsWith("'")) throw invalid('value must be enclosed in single quotes');
      rest = rest.slice(1);
      while (!rest.includes("'")) {
        value += `${rest}\n`;
        i++;
        if (i >= lines.length) throw invalid('unclosed single quote');
        rest = (lines[i] ?? '').replace(/\r$/u, '');
      }
      const end = rest.indexOf("'");
      value += rest.slice(0, end);
      if (!isBlankOrComment(rest.slice(end + 1))) throw invalid('unexpected content after closing quote');
    }
    if (name === key) return value;
  }
  return undefined;
}

/** Nothing, or a comment after a blank. */
const isBlankOrComment = (text: string): boolean => /^(?:[ \t]*|[ \t]+#.*)$/u.test(text);
