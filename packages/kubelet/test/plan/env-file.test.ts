import t from '@naru/testkit/tap';
import { readEnvFile } from '../../src/plan/env-file.ts';

await t.test('env files follow shell quoting, and malformed lines are rejected', async (t) => {
  const file = ['# those of the build', "A='1' # one", "  B='two", "lines='", 'EMPTY= ', "C='#'"].join('\n');
  t.equal(readEnvFile(file, 'A'), '1');
  t.equal(readEnvFile(file, 'B'), 'two\nlines=');
  t.equal(readEnvFile(file, 'EMPTY'), '');
  t.equal(readEnvFile(file.replaceAll('\n', '\r\n'), 'C'), '#');
  t.equal(readEnvFile(file, 'D'), undefined);
  const refused: readonly [string, string][] = [
    ['A', "line 1: missing '='"],
    ["='1'", 'line 1: empty variable name'],
    ["\nA ='1'", "line 2: whitespace before '=' is not allowed"],
    ['A=1', 'line 1: value must be enclosed in single quotes'],
    ["A= '1'", "line 1: unexpected content after whitespace following '='"],
    ["A='1'#", 'line 1: unexpected content after closing quote'],
    ["A='1", 'unclosed single quote'],
  ];
  for (const [text, message] of refused) t.throws(() => readEnvFile(text, 'A'), { message: new RegExp(message, 'u') });
});
