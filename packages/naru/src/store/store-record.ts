/**
 * Store state that is kept outside the members' directories. A member with an empty directory needs it to distinguish a new
 * cluster from a lost disk. Each file is replaced atomically:
 *
 *   state             `new` until the store has had a leader, then `existing`
 *   NAME.empty        the member has no data and is waiting to be replaced
 *   NAME.replacement  a replacement is in progress (JSON)
 *   NAME.prepared     the replacement for which the member's old files have been set aside
 */
import { existsSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import type { Placement, ControlPlane } from '../machine/machine.ts';

export interface Replacement {
  /** The request time, formatted for use in file names. It identifies the replacement. */
  readonly requestedAt: string;
  /** ID of the member to remove, in hexadecimal; undefined if there is none. */
  readonly oldId?: string | undefined;
  /** The new member's `--initial-cluster` value; set once the member has been added. */
  readonly initialCluster?: string | undefined;
  /** Why the last step has not been completed. */
  readonly waitingFor?: string | undefined;
}

export class StoreRecord {
  readonly #dir: string;

  constructor({ recordDir }: Pick<Placement, 'recordDir'>) {
    this.#dir = recordDir;
  }

  /** Only an explicit `new` permits a bootstrap. A missing or damaged record means `existing`. */
  async state(): Promise<'new' | 'existing'> {
    return (await this.#read('state')) === 'new' ? 'new' : 'existing';
  }

  async setState(state: 'new' | 'existing'): Promise<void> {
    await writeDurably(join(this.#dir, 'state'), `${state}\n`);
  }

  exists(): boolean {
    return existsSync(join(this.#dir, 'state'));
  }

  /**
   * Creates the record if there is none. Existing clusters may lack it, so the caller derives `isNew` from the cluster's other
   * files.
   */
  async initialize({ isNew }: { readonly isNew: boolean }): Promise<void> {
    if (!this.exists()) await this.setState(isNew ? 'new' : 'existing');
  }

  isEmpty(name: string): boolean {
    return existsSync(join(this.#dir, `${name}.empty`));
  }

  async markEmpty(name: string): Promise<void> {
    if (!this.isEmpty(name)) await writeDurably(join(this.#dir, `${name}.empty`), '');
  }

  async clearEmpty(name: string): Promise<void> {
    await this.#remove(`${name}.empty`);
  }

  /** The member's pending replacement. A damaged file counts as none; `naru member replace` rewrites it. */
  async replacement(name: string): Promise<Replacement | undefined> {
    const text = await this.#read(`${name}.replacement`);
    if (text === undefined) return undefined;
    try {
      const replacement = JSON.parse(text) as Replacement;
      return /^\w+$/u.test(replacement.requestedAt.valueOf()) ? replacement : undefined;
    } catch {
      return undefined;
    }
  }

  async requestReplacement(name: string, oldId: bigint | undefined): Promise<Replacement> {
    const replacement = { requestedAt: new Date().toISOString().replaceAll(/\W/gu, ''), oldId: oldId?.toString(16) };
    await writeDurably(join(this.#dir, `${name}.replacement`), JSON.stringify(replacement));
    return replacement;
  }

  /** Does nothing if a later request has superseded this replacement. */
  async updateReplacement(name: string, replacement: Replacement): Promise<void> {
    if ((await this.replacement(name))?.requestedAt === replacement.requestedAt)
      await writeDurably(join(this.#dir, `${name}.replacement`), JSON.stringify(replacement));
  }

  async endReplacement(name: string): Promise<void> {
    await this.#remove(`${name}.replacement`);
  }

  async isPrepared(name: string, { requestedAt }: Replacement): Promise<boolean> {
    return (await this.#read(`${name}.prepared`)) === requestedAt;
  }

  async markPrepared(name: string, { requestedAt }: Replacement): Promise<void> {
    await writeDurably(join(this.#dir, `${name}.prepared`), `${requestedAt}\n`);
  }

  /** Synchronous, because the supervisor reads the record every second, and the thread pool would multiply its wakeups. */
  async #read(file: string): Promise<string | undefined> {
    try {
      return readFileSync(join(this.#dir, file), 'utf8').trim();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }

  async #remove(file: string): Promise<void> {
    await rm(join(this.#dir, file), { force: true });
  }
}

/** Updates the record after a restore or a join: the store exists, and unfinished replacements are obsolete. */
export async function resetRecord(placement: Pick<ControlPlane, 'recordDir' | 'members'>): Promise<void> {
  const record = new StoreRecord(placement);
  await record.setState('existing');
  for (const { name } of placement.members) {
    await record.endReplacement(name);
    await record.clearEmpty(name);
  }
}
