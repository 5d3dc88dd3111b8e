/** How kuttl turns a `command` into arguments, without a shell. Pure. */

/** Splits at white space outside quotes. A backslash escapes any character outside single quotes. @throws Error */
export function splitWords(text: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  /** The character that ends the current quotation or comment. */
  let end: string | undefined;
  let isEscaped = false;
  for (const character of text) {
    if (isEscaped) [word, isEscaped] = [(word ?? '') + character, false];
    else if (character === end) end = undefined;
    else if (end === '\n') continue;
    else if (character === '\\' && end !== "'") isEscaped = true;
    else if (end !== undefined) word = (word ?? '') + character;
    else if (character === '"' || character === "'") [word, end] = [word ?? '', character];
    else if (character === '#' && word === undefined) end = '\n';
    else if (!' \t\r\n'.includes(character)) word = (word ?? '') + character;
    else if (word !== undefined) {
      words.push(word);
      word = undefined;
    }
  }
  if (isEscaped) throw new Error('it ends with a backslash');
  if (end !== undefined && end !== '\n') throw new Error(`a closing ${end} is missing`);
  return word === undefined ? words : [...words, word];
}

/** Appends `--namespace`, unless the command has that flag before any `--`. */
export function withNamespace(words: readonly string[], namespace: string): readonly string[] {
  const flag = words.find((each) => /^(?:--$|--namespace(?:=|$)|-n)/u.test(each));
  return flag === undefined || flag === '--' ? [...words, '--namespace', namespace] : words;
}
