/**
 * A host for an ordinary user: private mount and network namespaces with an account, subordinate IDs and /dev/net/tun. Its only
 * interface is loopback, and nothing changes on the real host.
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '@naru/testkit';
import { makeBundles } from '@naru/bundler';
import { ensureKubectl } from '../../scripts/programs.ts';
import { copyNode } from '../../scripts/node-copy.ts';
import { quote } from '../e2e/shell-session.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');
const ID_COUNT = 65_536;

/** The checkout and kubectl are bind-mounted, because they may be below a directory that only root can enter. */
const SETUP = `set -e
ip link set lo up
mkdir checkout home etc
touch bin/kubectl
mount --rbind "$CHECKOUT" checkout
mount --bind "$KUBECTL" bin/kubectl
mount -t tmpfs -o mode=755 tmpfs etc
mkdir etc/upper etc/work
mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/etc/upper,workdir=$PWD/etc/work" overlay /etc
echo "ada:x:$ID:$ID::$PWD/home:/bin/sh" >> /etc/passwd
echo "ada:x:$ID:" >> /etc/group
echo "ada:$((ID + 1)):${ID_COUNT}" | tee /etc/subuid > /etc/subgid
chown "$ID:$ID" home
mount -t tmpfs -o mode=755 tmpfs /dev/net
mknod -m 666 /dev/net/tun c 10 200
mount --make-rshared /
echo ready
exec cat`;

export class RootlessHost implements AsyncDisposable {
  readonly home: string;
  readonly dataDir: string;
  readonly uid: number;
  /** Variables to add to the user's environment. */
  readonly env: Record<string, string> = {};
  readonly #dir: string;
  readonly #holder: ChildProcess;

  private constructor(dir: string, uid: number, holder: ChildProcess) {
    this.#dir = dir;
    this.#holder = holder;
    this.uid = uid;
    this.home = join(dir, 'home');
    this.dataDir = join(this.home, '.naru');
  }

  /** `uid` and the 65536 IDs after it must be unused. */
  static async create(uid: number): Promise<RootlessHost> {
    // The user cannot write to the checkout.
    await makeBundles(root);
    const dir = await mkdtemp(join(tmpdir(), 'naru-rootless-'));
    await chmod(dir, 0o755);
    await copyNode(dir);
    const env = {
      ...process.env,
      CHECKOUT: root,
      KUBECTL: await ensureKubectl(),
      ID: `${uid}`,
    };
    const holder = spawn('unshare', ['--net', '--mount', 'sh', '-c', SETUP], {
      cwd: dir,
      env,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await Promise.race([once(holder.stdout, 'data'), once(holder, 'exit')]);
    if (holder.exitCode !== null) throw new Error('failed to set up the namespaces');
    return new RootlessHost(dir, uid, holder);
  }

  /** The arguments of nsenter that run a command as the user, with Debian's PATH for users. */
  #asUser(command: readonly string[]): string[] {
    const env = {
      PATH: `${join(this.#dir, 'bin')}:/usr/local/bin:/usr/bin:/bin`,
      HOME: this.home,
      KUBECONFIG: join(this.dataDir, 'admin.kubeconfig'),
      NODE_COMPILE_CACHE: join(this.home, 'compile-cache'),
      ...this.env,
    };
    const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
    const ids = [`--setuid=${this.uid}`, `--setgid=${this.uid}`];
    return [...this.#enter(), ...ids, 'env', '-i', `--chdir=${this.home}`, ...variables, ...command];
  }

  #enter(): string[] {
    return [`--target=${this.#holder.pid}`, '--net', '--mount'];
  }

  /** A path in the checkout, as the user sees it. */
  inCheckout(path: string): string {
    return join(this.#dir, 'checkout', path);
  }

  get naruCommand(): readonly string[] {
    return ['node', this.inCheckout('packages/naru/src/main.ts')];
  }

  spawn(...command: readonly string[]) {
    return spawn('nsenter', this.#asUser(command), { stdio: ['ignore', 'pipe', 'inherit'], detached: true });
  }

  spawnAsRoot(...command: readonly string[]) {
    return spawn('nsenter', [...this.#enter(), ...command], { stdio: ['ignore', 'pipe', 'inherit'] });
  }

  /** The shell command that runs a script as the user. */
  shellCommand(script: string): string {
    return ['exec nsenter', ...this.#asUser(['sh', '-ec', script]).map(quote)].join(' ');
  }

  readonly run = async (...command: readonly string[]): Promise<string> =>
    (await run('nsenter', this.#asUser(command))).stdout;
  readonly runAsRoot = async (...command: readonly string[]): Promise<string> =>
    (await run('nsenter', [...this.#enter(), ...command])).stdout;
  readonly naru = async (...args: readonly string[]): Promise<string> => await this.run(...this.naruCommand, ...args);
  readonly kubectl = async (...args: readonly string[]): Promise<string> => await this.run('kubectl', ...args);

  /** The running processes of the user and the subordinate IDs. */
  async processes(): Promise<readonly { readonly pid: number; readonly name: string; readonly parent: number }[]> {
    const found = [];
    for (const pid of (await readdir('/proc')).map(Number).filter(Number.isInteger)) {
      const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
      const field = (name: string): string => new RegExp(`^${name}:\\s+(\\S+)`, 'mu').exec(status)?.[1] ?? '';
      const offset = Number(field('Uid')) - this.uid;
      if (offset >= 0 && offset <= ID_COUNT && field('State') !== 'Z')
        found.push({ pid, name: field('Name'), parent: Number(field('PPid')) });
    }
    return found;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.naru('down', '--grace-period=0s').catch(() => undefined);
    await eventually(async () => {
      const left = await this.processes();
      for (const { pid } of left) process.kill(pid, 'SIGKILL');
      return left.length === 0;
    });
    this.#holder.stdin?.end();
    await once(this.#holder, 'exit');
    await rm(this.#dir, { recursive: true });
  }
}
