/** The words of the command that replays a trial. On Windows they must survive PowerShell, cmd.exe and npm's shims. */
import { pathWord } from '../base/shell.ts';

/** JSON. On Windows it has single quotes, because PowerShell drops the double quotes in a program's arguments. */
export function encodeReplay(fault: object, platform = process.platform): string {
  const json = JSON.stringify(fault);
  return platform === 'win32' ? json.replaceAll("'", '\\u0027').replaceAll('"', "'") : json;
}

/** @throws SyntaxError */
export const decodeReplay = (text: string): unknown =>
  JSON.parse(text.includes('"') ? text : text.replaceAll("'", '"'));

/** PowerShell does not pass a bare -- to a shim. */
export const replayWord = (word: string, platform = process.platform): string =>
  platform === 'win32' && word === '--' ? '"--"' : pathWord(word, platform);
