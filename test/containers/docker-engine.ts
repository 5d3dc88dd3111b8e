/**
 * A Docker engine for tests, on Debian and as root: unpacked from Debian's packages, in a process and a mount namespace of its own. So
 * when it ends, by whatever way, its containers, their processes and mounts end with it.
 *
 * Its networks are bridges of this machine without iptables and without a way out; published ports are served by processes. Only
 * builds use the machine's network, where they ask for it.
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chmod, cp, mkdir, mkdtemp, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '@naru/testkit';
import { debianMirror, ensureDocker, onPath } from '../../scripts/programs.ts';
import { copyNode } from '../../scripts/node-copy.ts';
import { runBuild } from './image-build.ts';
import { cachedArchive } from './image-cache.ts';

const run = promisify(execFile);
const START_TIMEOUT_MS = 60_000;
const RESTART_TIMEOUT_MS = 180_000;

/**
 * Runs the engine in ENGINE_DIR, and cleans up the machine when the engine or the test process exits for any reason. Its PID 1 reaps
 * orphans.
 */
const GUARDIAN = `
trap 'exec > /dev/null 2>&1; kill -KILL $engine' TERM
unshare --mount --pid --fork --mount-proc --kill-child \\
  sh -c 'mount -t tmpfs tmpfs /run && exec docker-init -s -- sh -c "$0" sh "$@"' 'while dockerd "$@"; do :; done' "$@" &
engine=$!
wait $engine
wait $engine
ip link delete "$BRIDGE" 2> /dev/null
cgroups() { find /sys/fs/cgroup -depth -type d -path "*/$(basename "$ENGINE_DIR")*" "$@" 2> /dev/null; }
for _ in $(seq 100); do
  cgroups -delete
  [ -z "$(cgroups)" ] && break
  sleep 0.1
done
rm -rf --one-file-system "$ENGINE_DIR" || { sleep 2; rm -rf --one-file-system "$ENGINE_DIR"; }
`;

export class DockerEngine implements AsyncDisposable {
  /** With these, `docker` and `docker compose` use this engine. */
  readonly env: NodeJS.ProcessEnv;
  /** The `com.docker.network.bridge.name` for Compose's network. A bridge with this name is deleted with the engine. */
  readonly bridge: string;
  /** Is deleted with the engine. */
  readonly dir: string;
  readonly #programs: string;
  readonly #stop = new AbortController();
  #process: ChildProcess | undefined;

  private constructor(dir: string, programs: string) {
    this.dir = dir;
    this.#programs = programs;
    this.bridge = `naru-dk${process.pid}`;
    this.env = {
      ...process.env,
      PATH: [join(programs, 'usr', 'bin'), join(programs, 'usr', 'sbin'), process.env['PATH']].join(delimiter),
      DOCKER_HOST: `unix://${join(dir, 'docker.sock')}`,
      DOCKER_CONFIG: join(dir, 'config'),
      TMPDIR: dir,
    };
  }

  /** `group` is the ID of a group that may use the engine. @returns undefined if this machine cannot run one */
  static async start({ group }: { readonly group?: number } = {}): Promise<DockerEngine | undefined> {
    const programs = await ensureDocker();
    if (programs === undefined) return undefined;
    const engine = new DockerEngine(await mkdtemp(join(tmpdir(), 'naru-engine-')), programs);
    try {
      await engine.#start(group);
      return engine;
    } catch (error) {
      await engine[Symbol.asyncDispose]();
      throw error;
    }
  }

  async #start(group: number | undefined): Promise<void> {
    const dir = this.dir;
    if (group !== undefined) await chmod(dir, 0o711);
    await mkdir(join(dir, 'config'));
    await symlink(join(this.#programs, 'usr', 'libexec', 'docker', 'cli-plugins'), join(dir, 'config', 'cli-plugins'));
    const flags = [
      `--host=${this.env['DOCKER_HOST']}`,
      ...['data-root', 'exec-root'].map((name) => `--${name}=${join(dir, name)}`),
      `--pidfile=${join(dir, 'docker.pid')}`,
      `--cgroup-parent=/${basename(dir)}`,
      '--bridge=none',
      '--iptables=false',
      '--ip6tables=false',
      '--ip-forward=false',
      ...(group === undefined ? [] : [`--group=${group}`]),
    ];
    this.#process = spawn('setpriv', ['--pdeathsig=TERM', 'sh', '-c', GUARDIAN, 'sh', ...flags], {
      env: { ...this.env, ENGINE_DIR: dir, BRIDGE: this.bridge },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let log = '';
    for (const stream of [this.#process.stdout, this.#process.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => (log = (log + text).slice(-10_000)));
    const ended = once(this.#process, 'exit').then(() => {
      throw new Error(`dockerd ended:\n${log}`);
    });
    const answers = eventually(async () => await run('docker', ['info'], { env: this.env }), {
      deadlineMs: START_TIMEOUT_MS,
    });
    await Promise.race([answers, ended]);
  }

  async #daemonPid(): Promise<number> {
    return Number((await run('pgrep', ['--full', `^dockerd --host=${this.env['DOCKER_HOST']}`])).stdout);
  }

  /** Like `systemctl restart docker`: the daemon stops its containers, and the next one applies their restart policies. */
  async restart(): Promise<void> {
    const before = await this.#daemonPid();
    process.kill(before, 'SIGTERM');
    await eventually(
      async () => (await this.#daemonPid()) !== before && (await run('docker', ['info'], { env: this.env })),
      { deadlineMs: RESTART_TIMEOUT_MS },
    );
  }

  /**
   * Makes an image like Docker Hub's `node:24-SUITE-slim`: Debian with this Node and npm, and with this machine's registry and
   * certificates for npm.
   */
  async importNodeImage(name: string): Promise<void> {
    const [, suite = ''] = name.split('-');
    const archive = await cachedArchive(
      `node-${process.version}-${suite}`,
      async (file) => await this.#writeNodeImage(file, suite),
    );
    await run('docker', ['import', '--change', 'CMD ["node"]', archive, name], { env: this.env });
  }

  async #writeNodeImage(archive: string, suite: string): Promise<void> {
    const layer = join(this.dir, 'layer');
    const local = join(layer, 'usr', 'local');
    const npm = dirname(dirname(await realpath((await onPath('npm')) ?? '')));
    // In /usr/local/lib, Node's libraries would replace Debian's for every program.
    await copyNode(join(local, 'node'));
    await mkdir(join(local, 'bin'));
    await symlink('../node/bin/node', join(local, 'bin', 'node'));
    // npm looks for its global configuration next to Node.
    await symlink('../etc', join(local, 'node', 'etc'));
    await cp(npm, join(local, 'lib', 'node_modules', 'npm'), { recursive: true });
    await symlink('../lib/node_modules/npm/bin/npm-cli.js', join(local, 'bin', 'npm'));
    const get = async (key: string): Promise<string> => (await run('npm', ['config', 'get', key])).stdout.trim();
    const [registry, configured] = await Promise.all([get('registry'), get('cafile')]);
    const cafile = configured === 'null' ? process.env['NODE_EXTRA_CA_CERTS'] : configured;
    const settings = [`registry=${registry}`];
    if (cafile !== undefined) {
      await cp(cafile, join(local, 'etc', 'ca.pem'));
      settings.push('cafile=/usr/local/etc/ca.pem');
    }
    await mkdir(join(local, 'etc'), { recursive: true });
    await writeFile(join(local, 'etc', 'npmrc'), `${settings.join('\n')}\n`);
    // The image uses this machine's mirror, and so needs its setting for the mirror's old indexes.
    const { stdout: validity } = await run('apt-config', ['dump', 'Acquire::Check-Valid-Until']);
    await mkdir(join(layer, 'etc', 'apt', 'apt.conf.d'), { recursive: true });
    await writeFile(join(layer, 'etc', 'apt', 'apt.conf.d', '90mirror'), validity);
    const flags = `--verbose --mode=root --variant=apt --include=libstdc++6 --customize-hook='sync-in ${layer} /'`;
    await runBuild(`exec mmdebstrap ${flags} ${suite} '${archive}' '${await debianMirror()}'`, {
      env: this.env,
      signal: this.#stop.signal,
    });
    await rm(layer, { recursive: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    const guardian = this.#process;
    if (guardian === undefined || guardian.exitCode !== null || guardian.signalCode !== null) return;
    guardian.kill('SIGTERM');
    await once(guardian, 'exit');
  }
}
