/** A copy of this checkout in which compose commands are typed, with this machine's Docker engine or a private one. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { DockerEngine } from './docker-engine.ts';
import { prepareRegistry, registryServices } from './nginx-registry.ts';
import { ShellSession } from '../e2e/shell-session.ts';
import { buildImages } from './tickets.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');

/** The ingress follows a changed API port by itself. */
export const ports = { api: 26_443, http: 16_448, https: 16_449, firstNodePort: 31_080 } as const;

async function hasEngine(): Promise<boolean> {
  return await run('docker', ['compose', 'ls']).then(
    () => true,
    () => false,
  );
}

export class ComposeProject implements AsyncDisposable {
  /** Undefined with the machine's own engine. */
  readonly engine: DockerEngine | undefined;
  readonly dir: string;
  readonly shell: ShellSession;

  private constructor(engine: DockerEngine | undefined, dir: string) {
    this.engine = engine;
    this.dir = dir;
    const { COMPOSE_FILE: _files, ...inherited } = engine?.env ?? process.env;
    const env = {
      ...inherited,
      COMPOSE_PROJECT_NAME: 'naru-test',
      NARU_API_PORT: String(ports.api),
      NARU_NODE_PORTS: `${ports.firstNodePort}-${ports.firstNodePort + 9}`,
    };
    this.shell = new ShellSession({ cwd: dir, env });
  }

  /** @returns undefined if there is no engine and none can be started */
  static async open(): Promise<ComposeProject | undefined> {
    const isInstalled = await hasEngine();
    const engine = isInstalled ? undefined : await DockerEngine.start();
    if (!isInstalled && engine === undefined) return undefined;
    return new ComposeProject(engine, await mkdtemp(join(engine?.folder ?? tmpdir(), 'naru-compose-')));
  }

  /** Copies the sources, and builds naru's images and those that pods run. */
  async prepare(): Promise<void> {
    const { stdout } = await run('git', ['ls-files', '--cached', '--others', '--exclude-standard'], { cwd: root });
    for (const file of stdout.trim().split('\n'))
      if (existsSync(join(root, file))) await cp(join(root, file), join(this.dir, file));
    await this.override([]);
    await this.engine?.importNodeImage('node:24-bookworm-slim');
    const type = async (command: string): Promise<string> => await this.shell.type(command);
    const flags = this.engine === undefined ? '' : '--network=host';
    await Promise.all([
      type('docker compose build'),
      prepareRegistry(type, { dir: join(this.dir, 'registry'), flags }),
      buildImages(type, { folder: this.dir, flags }),
    ]);
  }

  /** Makes every later command use docker-compose.yml, these files, and the settings of the test. */
  async override(files: readonly string[]): Promise<void> {
    const services = registryServices(join(this.dir, 'registry'));
    // Builds fetch packages through this machine's network, which the private engine's containers do not reach.
    const build = { network: 'host' };
    const own =
      this.engine === undefined
        ? { services }
        : {
            services: { ...services, naru: { build }, 'node-1': { ...services['node-1'], build } },
            networks: { default: { driver_opts: { 'com.docker.network.bridge.name': this.engine.bridge } } },
          };
    await writeFile(join(this.dir, 'test.json'), JSON.stringify(own));
    await writeFile(
      join(this.dir, '.env'),
      `COMPOSE_FILE=${['docker-compose.yml', ...files, 'test.json'].join(':')}\n`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.engine !== undefined) await this.engine[Symbol.asyncDispose]();
    else await this.shell.type('docker compose down --volumes --remove-orphans').catch(() => undefined);
    await rm(this.dir, { recursive: true, force: true });
  }
}
