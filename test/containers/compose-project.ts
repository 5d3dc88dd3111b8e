/** A copy of this checkout in which compose commands are typed, with this machine's Docker engine or a private one. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { TAP } from 'tap';
import type { KubeList, Pod } from '@naru/api';
import { eventually, reservePortBase } from '@naru/testkit';
import { loadBusybox } from './busybox-image.ts';
import { DockerEngine } from './docker-engine.ts';
import { runBuild } from './image-build.ts';
import { prepareRegistry, registryServices } from './nginx-registry.ts';
import { ShellSession } from '../e2e/shell-session.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');

const { portBase } = await reservePortBase();
/** The published ports. Ten NodePorts are published. */
export const ports = {
  api: portBase,
  http: portBase + 1,
  https: portBase + 2,
  dashboard: portBase + 3,
  firstNodePort: portBase + 10,
} as const;

export const patiently = { deadlineMs: 300_000 } as const;
export const NGINX = /Welcome to nginx/u;
export const ingress = `http://127.0.0.1:${ports.http}/`;
/** The response to a write may be lost when a server restarts; the next attempt then finds the object. */
export const written = /"ConfigMap"|"AlreadyExists"/u;

/** Replaces the default ports in a command of the manual. */
export const withOwnPorts = (command: string): string =>
  command.replaceAll(/644[38]/gu, (port) => String(port === '6443' ? ports.api : ports.http));
/** The URL at which a NodePort is published. */
export const published = (nodePort: string | number): string =>
  `http://127.0.0.1:${Number(nodePort) - 30_080 + ports.firstNodePort}/`;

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
  readonly #env: NodeJS.ProcessEnv;

  private constructor(engine: DockerEngine | undefined, dir: string) {
    this.engine = engine;
    this.dir = dir;
    const { COMPOSE_FILE: _files, ...inherited } = engine?.env ?? process.env;
    this.#env = {
      ...inherited,
      COMPOSE_PROJECT_NAME: 'naru-test',
      NARU_API_PORT: String(ports.api),
      NARU_HTTP_PORT: String(ports.http),
      NARU_HTTPS_PORT: String(ports.https),
      NARU_DASHBOARD_PORT: String(ports.dashboard),
      NARU_NODE_PORTS: `${ports.firstNodePort}-${ports.firstNodePort + 9}`,
    };
    this.shell = new ShellSession({ cwd: dir, env: this.#env });
  }

  /** Opens a project that ends with the test, or skips the whole test file. */
  static async open(t: TAP): Promise<ComposeProject> {
    const isInstalled = await hasEngine();
    const engine = isInstalled ? undefined : await DockerEngine.start();
    if (!isInstalled && engine === undefined) {
      t.plan(0, 'no Docker engine with Compose answers, and none can be started: that needs Debian and root');
      process.exit(0);
    }
    const project = new ComposeProject(engine, await mkdtemp(join(engine?.dir ?? tmpdir(), 'naru-compose-')));
    t.teardown(async () => await project[Symbol.asyncDispose]());
    return project;
  }

  readonly type = async (command: string): Promise<string> => await this.shell.type(command);
  /** All output of a command that must fail. */
  readonly failure = async (command: string): Promise<string> => await this.type(`if ${command} 2>&1; then exit 1; fi`);
  readonly lines = async (command: string): Promise<string[]> =>
    (await this.type(command)).split('\n').filter((each) => each !== '');
  /** Waits until curl succeeds with these arguments. */
  readonly answer = async (args: string): Promise<string> =>
    await eventually(async () => await this.type(`curl -sf -m 5 ${args}`), patiently);
  readonly naru = async (...args: readonly string[]): Promise<string> =>
    await this.type(`docker compose exec -T naru naru ${args.join(' ')} < /dev/null`);
  /** The output that an attached `docker compose up` would have shown. */
  readonly terminal = async (): Promise<string> => await this.type('docker compose logs naru');
  readonly build = async (command: string): Promise<void> => await runBuild(command, { cwd: this.dir, env: this.#env });

  readonly apply = async (...items: readonly object[]): Promise<void> => {
    await writeFile(join(this.dir, 'list.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await this.type('kubectl apply -f list.json');
  };
  readonly loadBusybox = async (): Promise<string> =>
    await loadBusybox(
      async (_load, archive) => await this.type(`docker compose exec -T naru naru load - < ${archive}`),
    );

  /** Creates a ConfigMap with the README's alias for curl. @returns the response */
  readonly write = async (name: string): Promise<string> =>
    await this.type(
      `k $API/api/v1/namespaces/default/configmaps -H 'content-type: application/json' -d '{"metadata":{"name":"${name}"}}'`,
    );
  readonly pods = async (): Promise<readonly Pod[]> =>
    (JSON.parse(await this.type('k $API/api/v1/namespaces/default/pods')) as KubeList<Pod>).items;

  /** Waits until the default namespace has this many pods, and all are ready. */
  readonly allReady = async (count: number): Promise<void> => {
    await eventually(async () => {
      const items = await this.pods();
      const ready = items.filter(({ status }) =>
        status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True'),
      );
      if (items.length !== count || ready.length < count)
        throw new Error(`${ready.length} of ${items.length} are ready, want ${count}`);
    }, patiently);
  };

  /** Waits for the ready line of the container's current start. */
  readonly ready = async (): Promise<void> => {
    const container = '$(docker compose ps --quiet naru)';
    const log = `docker logs --since $(docker inspect --format '{{.State.StartedAt}}' ${container}) ${container}`;
    await eventually(async () => {
      const text = await this.type(`${log} 2>&1`);
      if (!text.includes('The cluster is ready')) throw new Error(text);
    }, patiently);
  };

  /** Flags for `docker build` and `docker run`. The private engine's containers have no route to the package mirrors. */
  get buildFlags(): string {
    return this.engine === undefined ? '' : '--network=host';
  }

  /** Copies the sources, and builds naru's images and the registry's nginx. */
  async prepare(): Promise<void> {
    const { stdout } = await run('git', ['ls-files', '--cached', '--others', '--exclude-standard'], { cwd: root });
    for (const file of stdout.trim().split('\n'))
      if (existsSync(join(root, file))) await cp(join(root, file), join(this.dir, file));
    await this.override([]);
    await this.engine?.importNodeImage('node:24-trixie-slim');
    await Promise.all([
      this.build('docker compose build'),
      prepareRegistry(this.build, { dir: join(this.dir, 'registry'), flags: this.buildFlags }),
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
    // For test programs that run on a node.
    const checkout = { services: { 'node-1': { volumes: [`${root}:/checkout:ro`] } } };
    await writeFile(join(this.dir, 'checkout.json'), JSON.stringify(checkout));
    await writeFile(join(this.dir, 'test.json'), JSON.stringify(own));
    await writeFile(
      join(this.dir, '.env'),
      `COMPOSE_FILE=${['docker-compose.yml', ...files, 'test.json', 'checkout.json'].join(':')}\n`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.engine !== undefined) await this.engine[Symbol.asyncDispose]();
    else await this.shell.type('docker compose down --volumes --remove-orphans').catch(() => undefined);
    await rm(this.dir, { recursive: true, force: true });
  }
}
