/** Commands that the user can paste into a shell. Pure. */
import { shellWord } from '@naru/component';

/** A path as a word for the user's shell, which is PowerShell on Windows. */
export function pathWord(path: string, platform = process.platform): string {
  if (platform !== 'win32') return shellWord(path);
  return /^[\w\\/.:-]+$/u.test(path) ? path : `'${path.replaceAll("'", "''")}'`;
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
