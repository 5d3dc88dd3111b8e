import { copyFile, mkdir, readdir } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { runProgram, type Result } from '@naru/testkit';
import { ensureKubectl } from '../../scripts/programs.ts';
import { copyNode } from '../../scripts/node-copy.ts';
import { env } from './tarball.ts';

const NOBODY = 65_534;
export const TIMEOUT_MS = 600_000;
/** The oldest Node that the package supports. */
export const OLDEST_NODE = '22.19.0';
export const isRoot = process.getuid?.() === 0;
const asUser = isRoot ? ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'] : [];

interface RunOptions {
  /** A command that starts the user's command, with the privileges of this process. */
  readonly wrapper?: readonly string[] | undefined;
  readonly timeoutMs?: number;
  readonly allowFailure?: boolean;
}

/** A user without root, who has a new home, a temporary directory, Node, kubectl, a project and `../naru.tgz`. */
export class UserProject {
  readonly #directory: string;
  readonly #env: NodeJS.ProcessEnv;

  private constructor(directory: string) {
    this.#directory = directory;
    this.#env = {
      ...Object.fromEntries(
        Object.entries(env).filter(([name]) => !/^(?:NARU_|TAP|XDG_|NODE_COMPILE_CACHE)/u.test(name)),
      ),
      HOME: this.path('home'),
      TMPDIR: this.path('npm-tmp'),
      PATH: [this.path('bin'), env['PATH']].join(delimiter),
      NO_COLOR: '1',
    };
  }

  /**
   * @param directory empty, and reachable by all users
   * @param addFiles writes more files, which then belong to the user too
   */
  static async create(
    directory: string,
    tarball: string,
    addFiles?: (user: UserProject) => Promise<void>,
  ): Promise<UserProject> {
    const user = new UserProject(directory);
    for (const each of ['bin', 'home', 'npm-tmp', 'tmp', 'project']) await mkdir(user.path(each));
    // The checkout may be in a directory that the user cannot read.
    await copyNode(directory);
    await copyFile(await ensureKubectl(), user.path('bin', 'kubectl'));
    await copyFile(tarball, user.path('naru.tgz'));
    await addFiles?.(user);
    if (isRoot) await runProgram('chown', ['-R', `${NOBODY}:${NOBODY}`, directory]);
    return user;
  }

  path(...parts: readonly string[]): string {
    return join(this.#directory, ...parts);
  }

  async run(command: readonly string[], { wrapper = [], ...options }: RunOptions = {}): Promise<Result> {
    const [program = '', ...args] = [...wrapper, ...asUser, ...command];
    return await runProgram(program, args, {
      cwd: this.path('project'),
      env: this.#env,
      timeoutMs: TIMEOUT_MS,
      ...options,
    });
  }

  async npmInstall(args: readonly string[]): Promise<void> {
    const registry = (await runProgram('npm', ['config', 'get', 'registry'], { env })).stdout.trim();
    await this.run(['npm', 'install', '--no-audit', `--registry=${registry}`, ...args]);
  }

  /** @returns the directory of its `node` */
  async installOldestNode(): Promise<string> {
    const name = `node-linux-${process.arch}`;
    await this.npmInstall(['--prefix=old-node', `${name}@${OLDEST_NODE}`]);
    return this.path('project', 'old-node', 'node_modules', name, 'bin');
  }

  /** Runs Node with an empty temporary directory, and checks that it is empty afterwards. */
  async node(t: Test, args: readonly string[], wrapper?: readonly string[]): Promise<Result> {
    const result = await this.run(['env', `TMPDIR=${this.path('tmp')}`, 'node', ...args], { wrapper });
    t.strictSame(await readdir(this.path('tmp')), [], 'no temporary file is left');
    return result;
  }
}
