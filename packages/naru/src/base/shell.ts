/** Commands that the user can paste into a shell. Pure. */
import { shellWord } from '@naru/component';

/** A path as a word for the user's shell, which is PowerShell or cmd.exe on Windows. */
export function pathWord(path: string, platform = process.platform): string {
  if (platform !== 'win32') return shellWord(path);
  if (/^[\w\\/.:-]+$/u.test(path)) return path;
  // Only double quotes work in both shells, but PowerShell interprets these characters in them.
  return /["$`]/u.test(path) ? `'${path.replaceAll("'", "''")}'` : `"${path}"`;
}

/** The commands that act on the data directory at hand. `join` and `token` are mentioned for other hosts. */
const SUGGESTION =
  /`naru ((?:up|down|upgrade|reset|service|status|logs|member|backup|restore|restart|resume)\b[^`]*)`/gu;

/** Completes each `naru COMMAND` in a message, unless it already names a data directory. */
export function completeCommands(message: string, commandLine: (command: string) => string): string {
  return message.replaceAll(SUGGESTION, (all, command: string) =>
    command.includes('--data-dir') ? all : `\`${commandLine(command)}\``,
  );
}
