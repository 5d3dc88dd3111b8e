import { mkdir, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { reservePortBase } from '@naru/testkit';
import type { UserProject } from '../user-project.ts';

/** Texts, or objects to write as JSON, by relative path. */
export type Files = Readonly<Record<string, string | object>>;

/** A user's shell in a directory of its own, with an installed `naru` and the ports for one cluster. Disposal deletes the cluster. */
export class Installation implements AsyncDisposable {
  readonly dir: string;
  readonly portBase: number;
  /** The command, such as `npx naru`. */
  readonly naru: string;
  /** The package's directory. */
  readonly packageDir: string;
  readonly #user: UserProject;
  readonly #path: readonly string[];

  private constructor(user: UserProject, options: InstallationOptions, portBase: number) {
    this.#user = user;
    this.#path = options.path ?? [];
    this.dir = options.dir;
    this.naru = options.naru ?? 'naru';
    this.packageDir = options.packageDir;
    this.portBase = portBase;
  }

  static async open(user: UserProject, options: InstallationOptions): Promise<Installation> {
    await user.run(['mkdir', '-p', options.dir]);
    return new Installation(user, options, (await reservePortBase()).portBase);
  }

  /** Runs a script. @returns its stdout @throws Error with its output if it fails */
  async sh(script: string): Promise<string> {
    const path = [...this.#path, '$PATH'].join(delimiter);
    const prelude = `cd '${this.dir}'; export PATH="${path}" KUBECONFIG="$PWD/.naru/admin.kubeconfig" no_proxy='*'`;
    return (await this.#user.run(['sh', '-ec', `${prelude}\n${script}`])).stdout;
  }

  async write(files: Files): Promise<void> {
    for (const [name, content] of Object.entries(files)) {
      const path = join(this.dir, name);
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, typeof content === 'string' ? content : JSON.stringify(content));
    }
  }

  async apply(manifests: string): Promise<string> {
    return await this.sh(`kubectl apply -f - <<'EOF'\n${manifests}\nEOF`);
  }

  /** Evaluates a JSONPath. @param what the arguments of `kubectl get` */
  async field(what: string, path: string): Promise<string> {
    return await this.sh(`kubectl get ${what} -o 'jsonpath={${path}}'`);
  }

  async up(flags: readonly string[]): Promise<string> {
    return await this.sh(`${this.naru} up --detach --port-base=${this.portBase} ${flags.join(' ')}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.sh(`${this.naru} reset`);
  }
}

interface InstallationOptions {
  readonly dir: string;
  readonly packageDir: string;
  readonly naru?: string;
  /** Directories to put first on the PATH. */
  readonly path?: readonly string[];
}
