/** Runs commands one after another, as in an interactive shell. */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { promisify } from 'node:util';
import { eventually } from '@naru/testkit';

const run = promisify(execFile);
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;
const SLOW_MACHINE_MS = 300_000;

/** Quotes a string as one shell word. */
export function quote(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/** A long-running command and its output so far. */
export class Terminal {
  shown = '';
  readonly #process: ChildProcess;
  #hasEnded = false;

  constructor(child: ChildProcess) {
    this.#process = child.once('close', () => (this.#hasEnded = true));
    for (const stream of [child.stdout, child.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => (this.shown += text));
  }

  /** Waits for output. @throws Error if the command ends without it */
  async sees(words: RegExp): Promise<void> {
    const check = (): void => {
      if (!words.test(this.shown)) throw new Error(`${String(words)} is not in:\n${this.shown}`);
    };
    await eventually(() => this.#hasEnded || check(), { deadlineMs: SLOW_MACHINE_MS });
    check();
  }

  /** Ctrl-C; resolves when it has ended. */
  async interrupt(): Promise<void> {
    const { pid, exitCode, signalCode } = this.#process;
    if (pid === undefined || exitCode !== null || signalCode !== null) return;
    const ended = new Promise((resolve) => this.#process.once('close', resolve));
    process.kill(-pid, 'SIGINT');
    await ended;
  }
}

export class ShellSession {
  readonly #options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv };
  /** Aliases and variables of the commands so far. */
  readonly #settings: string[] = [];

  constructor(options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv }) {
    this.#options = options;
  }

  /** Runs a command to its end. @returns its output @throws Error when it fails */
  async type(command: string): Promise<string> {
    if (/^(alias |export |[A-Z]+=)/u.test(command)) this.#settings.push(command);
    const { stdout } = await run('sh', ['-ec', this.#script(command)], {
      ...this.#options,
      maxBuffer: OUTPUT_BYTES_MAX,
    });
    return stdout;
  }

  open(command: string): Terminal {
    return new Terminal(
      spawn('sh', ['-ec', this.#script(command)], {
        ...this.#options,
        detached: true,
        stdio: ['ignore', 'pipe', 'pipe'],
      }),
    );
  }

  #script(command: string): string {
    return [...this.#settings, command].join('\n');
  }
}
