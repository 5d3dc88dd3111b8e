/** Parses env files (KEP-3721), a subset of shell syntax: comments and `NAME='value'`, where a value may span lines. */

/** The value of `key`; undefined if the file does not define it. @throws Error that names the invalid line */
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
    // Whitespace after `=` means an empty value, and only a comment may follow.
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

/** Whether the rest of a line is blank, or whitespace followed by a comment. */
const isBlankOrComment = (text: string): boolean => /^(?:[ \t]*|[ \t]+#.*)$/u.test(text);
