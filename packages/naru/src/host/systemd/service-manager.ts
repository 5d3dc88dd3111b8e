import { readdir, readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { BULK_TIMEOUT_MS, runProgram, type ProgramError } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import type { Scope } from './unit-file.ts';

export interface UnitFile {
  readonly name: string;
  readonly text: string;
}

/** The systemd instance of the current user: the host's for root, and the user's own otherwise. */
export class ServiceManager {
  readonly scope: Scope = process.geteuid?.() === 0 ? 'system' : 'user';
  readonly #env: NodeJS.ProcessEnv;

  constructor(env: NodeJS.ProcessEnv) {
    this.#env = env;
  }

  /** The directory of the administrator's units. */
  get unitDir(): string {
    const { XDG_CONFIG_HOME: config, HOME: home } = this.#env;
    if (this.scope === 'system') return '/etc/systemd/system';
    return join(config || join(home || homedir(), '.config'), 'systemd', 'user');
  }

  /** The flags that select this instance in systemctl and journalctl. */
  get flags(): readonly string[] {
    return this.scope === 'user' ? ['--user'] : [];
  }

  /** The services in `unitDir`. One that is masked or unreadable has no text. */
  async services(): Promise<readonly UnitFile[]> {
    let names: readonly string[];
    try {
      names = await readdir(this.unitDir);
    } catch {
      // Also for a user without an account, and so without a home directory.
      return [];
    }
    const read = async (name: string): Promise<UnitFile> => ({
      name,
      text: await readFile(join(this.unitDir, name), 'utf8').catch(() => ''),
    });
    return await Promise.all(names.filter((each) => each.endsWith('.service')).map(read));
  }

  /**
   * Runs systemctl. The signal ends only the command: systemd continues a job that it has queued.
   * @returns its output
   * @throws RefusedError with systemctl's message
   */
  async systemctl(args: readonly string[], signal?: AbortSignal): Promise<string> {
    const all = [...this.flags, ...args];
    // A unit stops only after its pods, which have their own grace periods.
    const options = { env: this.#env, signal, timeoutMs: BULK_TIMEOUT_MS };
    const { stdout } = await runProgram('systemctl', all, options).catch((cause: ProgramError) => {
      const reason = cause.code === 'ENOENT' ? 'systemctl is not installed' : cause.reason;
      throw new RefusedError(`\`systemctl ${all.join(' ')}\` failed: ${reason}`, { cause });
    });
    return stdout.trim();
  }

  /** @throws RefusedError unless the instance responds */
  async requireRunning(): Promise<void> {
    // In a chroot, systemctl succeeds and prints nothing.
    const reason = await this.systemctl(['show', '--property=Version']).then(
      (version) => (version === '' ? 'systemctl ignores commands in a chroot' : undefined),
      (error: Error) => error.message,
    );
    if (reason === undefined) return;
    const remedy =
      this.scope === 'user'
        ? 'A user unit needs systemd and a login session, not su or sudo.'
        : 'Under another init system, run `naru up` or `naru join` in the foreground as a service.';
    throw new RefusedError(`systemd is not available: ${reason}\n${remedy}`);
  }
}
