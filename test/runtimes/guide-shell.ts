import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import type { Machines } from '../containers/machines.ts';
import { stepsOf } from '../e2e/manual.ts';

export const IMAGE = 'docker.io/library/busybox:1.37';
const main = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');

/** The shell of a user who follows the guides on the machine `server`. Its home and working directory is that of the machines. */
export class GuideShell {
  readonly #machines: Machines;
  readonly #dir: string;
  readonly #replacements: Readonly<Record<string, string>>;

  private constructor(machines: Machines, dir: string, replacements: Readonly<Record<string, string>>) {
    this.#machines = machines;
    this.#dir = dir;
    this.#replacements = { '/var/lib/naru': machines.dataDirOf('server'), ...replacements };
  }

  /** Boots the machine. @param options.replacements the test's values for the paths and addresses in the commands */
  static async boot(
    machines: Machines,
    options: { readonly dir: string; readonly busybox: string; readonly replacements?: Record<string, string> },
  ): Promise<GuideShell> {
    const { dir, busybox, replacements = {} } = options;
    const shell = new GuideShell(machines, dir, replacements);
    mkdirSync(join(dir, 'bin'));
    shell.addProgram('sudo', 'exec "$@"');
    shell.addProgram('naru', `exec ${process.execPath} ${main} "$@"`);
    await writeBusyboxImage(join(dir, 'busybox.tar'), { name: IMAGE, busybox });
    await machines.boot('server');
    await machines.overlaySystem('server');
    return shell;
  }

  addProgram(name: string, script: string): void {
    writeFileSync(join(this.#dir, 'bin', name), `#!/bin/sh -e\n${script}\n`, { mode: 0o755 });
  }

  async type(script: string): Promise<string> {
    const adapted = Object.entries(this.#replacements).reduce((text, [from, to]) => text.replaceAll(from, to), script);
    const variables = [`HOME=${this.#dir}`, `PATH=${join(this.#dir, 'bin')}:${process.env['PATH']}`];
    return await this.#machines.within('server', 'env', '--unset=KUBECONFIG', ...variables, 'sh', '-ec', adapted);
  }

  /** Runs the commands of a section in one shell. */
  async follow(page: string, heading: string): Promise<string> {
    return await this.type((await stepsOf(page, heading)).map(({ script }) => script).join(''));
  }

  /** Starts a cluster that kubectl then uses. */
  async start(dataDir: string, flags: string): Promise<void> {
    await this.type(`naru up --compact --detach --data-dir ${dataDir} ${flags}
      mkdir -p .kube && cp ${dataDir}/admin.kubeconfig .kube/config`);
  }

  async startServer(): Promise<void> {
    await this.start('/var/lib/naru', '--host-node');
    await this.type('naru load busybox.tar --data-dir /var/lib/naru');
  }

  async apply(...items: readonly object[]): Promise<void> {
    writeFileSync(join(this.#dir, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await this.type('kubectl apply -f objects.json');
  }
}
