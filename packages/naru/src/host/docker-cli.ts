/** Runs the `docker` command, which knows the user's engine, contexts and credentials on every platform. */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { runProgram, streamProgram, type ProgramError } from '@naru/node';
import { RefusedError } from '../base/errors.ts';

/** A running `docker` command. The caller must read both output streams. */
export interface DockerProcess {
  readonly child: ChildProcessWithoutNullStreams;
  /** Resolves with the exit status once the output has ended. Rejects if `docker` cannot be run, or if reading the input fails. */
  readonly exited: Promise<number>;
}

interface StartOptions {
  /** Default: no input. With `open`, the caller writes to `child.stdin`. */
  readonly input?: Readable | Buffer | 'open';
  /** Keeps the terminal's Ctrl-C from reaching the command. */
  readonly ignoresCtrlC?: boolean;
}

/** Calls `use` with each line of a stream. */
export function eachLine(stream: Readable, use: (line: string) => void): void {
  createInterface({ input: stream }).on('line', use);
}

const NOT_INSTALLED = 'docker is not installed';

function refusalOf([command]: readonly string[], cause: ProgramError): RefusedError {
  return new RefusedError(cause.code === 'ENOENT' ? NOT_INSTALLED : `docker ${command}: ${cause.reason}`, { cause });
}

export class DockerCli {
  readonly #env: NodeJS.ProcessEnv;

  constructor(env: NodeJS.ProcessEnv) {
    this.#env = env;
  }

  /** Starts a command without a deadline, such as one that follows the cluster or relays a user's command. */
  start(args: readonly string[], { input = Buffer.alloc(0), ignoresCtrlC = false }: StartOptions = {}): DockerProcess {
    const child = spawn('docker', args, { env: this.#env, detached: ignoresCtrlC, windowsHide: true });
    // A command that exits without reading its input reports the reason itself.
    child.stdin.on('error', () => undefined);
    const exited = new Promise<number>((resolve, reject) => {
      child.once('error', (cause: NodeJS.ErrnoException) => {
        const problem = cause.code === 'ENOENT' ? NOT_INSTALLED : `failed to run docker: ${cause.message}`;
        reject(new RefusedError(problem, { cause }));
      });
      child.once('close', (code) => resolve(code ?? 1));
      if (input instanceof Readable) {
        input.once('error', (error) => {
          reject(error);
          child.kill();
        });
        child.once('close', () => input.destroy());
        input.pipe(child.stdin);
      } else if (input !== 'open') child.stdin.end(input);
    });
    return { child, exited };
  }

  /** @returns the command's stdout @throws RefusedError with Docker's message */
  async output(args: readonly string[], options: { input?: Buffer; timeoutMs?: number } = {}): Promise<string> {
    const { stdout } = await runProgram('docker', args, { ...options, env: this.#env }).catch((cause: ProgramError) => {
      throw refusalOf(args, cause);
    });
    return stdout;
  }

  /** The command's stdout. The stream fails with Docker's message if the command does. */
  stream(args: readonly string[]): Readable {
    return Readable.from(this.#read(args), { objectMode: false });
  }

  /**
   * Describes a container, image, network or volume; undefined if it does not exist.
   * @throws RefusedError if the engine does not answer
   */
  async inspect<T>(type: 'container' | 'image' | 'network' | 'volume', name: string): Promise<T | undefined> {
    try {
      return (JSON.parse(await this.output([type, 'inspect', name])) as readonly T[])[0];
    } catch (error) {
      const isMissing = /no such (?:container|image|network|volume|object)|network \S+ not found/iu;
      if (isMissing.test((error as Error).message)) return undefined;
      throw error;
    }
  }

  async *#read(args: readonly string[]): AsyncGenerator<Buffer> {
    try {
      yield* streamProgram('docker', args, { env: this.#env });
    } catch (error) {
      throw refusalOf(args, error as ProgramError);
    }
  }
}
