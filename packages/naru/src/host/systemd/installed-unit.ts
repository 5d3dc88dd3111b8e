import { readFile, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import { serviceEntry } from '../../base/installation.ts';
import type { NodeOptions } from '../../spec/options.ts';
import { kindOf } from '../../state/data-dir.ts';
import { diskVolumesOf } from '../../state/volume-directories.ts';
import { ServiceManager } from './service-manager.ts';
import { settingsOf, unitText, type UnitSettings } from './unit-file.ts';

const resolved = async (path: string): Promise<string> => await realpath(path).catch(() => path);

/** The unit that naru manages for a data directory. Its methods throw a RefusedError if systemctl fails. */
export class InstalledUnit {
  readonly name: string;
  readonly settings: UnitSettings;
  readonly #manager: ServiceManager;

  constructor(manager: ServiceManager, name: string, settings: UnitSettings) {
    this.#manager = manager;
    this.name = name;
    this.settings = settings;
  }

  get file(): string {
    return join(this.#manager.unitDir, this.name);
  }

  /** The command that shows the supervisor's output. */
  get journalCommand(): string {
    return ['journalctl', ...this.#manager.flags, '--unit', this.name].join(' ');
  }

  /** The text of a unit that runs this installation of naru. @throws UsageError if a path cannot be written in a unit */
  async text(options: NodeOptions): Promise<string> {
    const { dataDir } = this.settings;
    const volumeDir = diskVolumesOf(options);
    return unitText({
      ...this.settings,
      realDataDir: await resolved(dataDir),
      volumeDirs: volumeDir === undefined ? [] : [volumeDir, await resolved(volumeDir)],
      kind: kindOf(dataDir) ?? 'cluster',
      scope: this.#manager.scope,
      node: process.execPath,
      entry: serviceEntry,
    });
  }

  /**
   * Writes the unit, so that its next start runs this installation. A running supervisor is not affected.
   * @returns whether the file has changed
   */
  async refresh(options: NodeOptions): Promise<boolean> {
    const text = await this.text(options);
    if (text === (await readFile(this.file, 'utf8').catch(() => undefined))) return false;
    await writeDurably(this.file, text, { mode: 0o644 }).catch((cause: Error) => {
      throw new RefusedError(`failed to write ${this.file}: ${cause.message}`, { cause });
    });
    await this.#manager.systemctl(['daemon-reload']);
    return true;
  }

  async enable(): Promise<void> {
    await this.#manager.systemctl(['enable', this.name]);
  }

  /** Whether the supervisor runs in this unit, or systemd is about to restart it. */
  async isActive(): Promise<boolean> {
    const state = await this.#manager.systemctl(['show', '--property=ActiveState', '--value', this.name]);
    return !['inactive', 'failed', ''].includes(state);
  }

  /** Resolves when the supervisor has reported readiness, and rejects if it exits first. The signal ends only the wait. */
  async start(signal: AbortSignal): Promise<void> {
    await this.#manager.systemctl(['start', this.name], signal);
  }

  /** Stops the supervisor gracefully, or cancels its restart. @returns whether the unit was active */
  async stop(): Promise<boolean> {
    const wasActive = await this.isActive();
    if (wasActive) await this.#manager.systemctl(['stop', this.name]);
    return wasActive;
  }

  /** Disables and deletes the unit, which must be stopped. The user's drop-in files stay. */
  async remove(): Promise<void> {
    try {
      await this.#manager.systemctl(['disable', this.name]);
    } finally {
      await rm(this.file, { force: true });
    }
    await this.#manager.systemctl(['daemon-reload']);
    // systemd lists a failed unit even after its file is gone. For any other, this command fails.
    await this.#manager.systemctl(['reset-failed', this.name]).catch(() => undefined);
  }
}

/** Finds the current user's unit for a data directory, which may have been deleted or be named through a symbolic link. */
export async function findUnit(dataDir: string, env: NodeJS.ProcessEnv): Promise<InstalledUnit | undefined> {
  const manager = new ServiceManager(env);
  for (const { name, text } of await manager.services()) {
    const settings = settingsOf(text);
    if (settings !== undefined && (await resolved(settings.dataDir)) === (await resolved(dataDir)))
      return new InstalledUnit(manager, name, settings);
  }
  return undefined;
}
