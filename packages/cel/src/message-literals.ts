/**
 * Rewrites the message literals of mutations, such as `Object{spec: Object.spec{replicas: 1}}` and `JSONPatch{op: "add", …}`,
 * as map literals, which cel-js can evaluate. Type names are dropped and field names are quoted:
 *
 *     message = TYPE { "." NAME } "{" [ FIELD ":" expression { "," FIELD ":" expression } ] "}"
 */
const messageTypes: ReadonlySet<string> = new Set(['Object', 'JSONPatch']);
const tokens =
  /(?:[bB]?[rR]|[rR][bB])("{3}|'{3}|["'])[^]*?(?:\1|$)|[bB]?("{3}|'{3}|["'])(?:\\(?:[^]|$)|[^\\])*?(?:\2|$)|\/\/[^\n]*|[A-Za-z_]\w*(?:\s*\.\s*[A-Za-z_]\w*)*(?:\s*\{)?|[^]/gu;

/** The kind of an open bracket: a message literal or any other. */
type Bracket = 'message' | 'other';

export function withoutMessages(expression: string): string {
  const open: Bracket[] = [];
  let result = '';
  /** Whether the next identifier in a message literal is a field name. */
  let expectsField = false;
  for (const [token] of expression.matchAll(tokens)) {
    const isMessage = token.length > 1 && token.endsWith('{') && messageTypes.has(/^\w+/u.exec(token)?.[0] ?? '');
    const isField = expectsField && open.at(-1) === 'message' && /^[A-Za-z_]\w*$/u.test(token);
    if (isMessage) {
      open.push('message');
      expectsField = true;
      result += '{';
    } else if (isField) {
      expectsField = false;
      result += JSON.stringify(token);
    } else {
      if (/[([{]$/u.test(token)) open.push('other');
      else if (token === ')' || token === ']' || token === '}') open.pop();
      else if (token === ',' && open.at(-1) === 'message') expectsField = true;
      result += token;
    }
  }
  return result;
}
