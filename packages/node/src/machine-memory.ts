/** The memory limit and the OOM kills of this process's cgroup, v1 or v2. */
import { accessSync, constants, statfsSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { readOrEmpty } from './read-or-empty.ts';

const TMPFS_MAGIC = 0x01_02_19_94;

/** Returns '' for a file that cannot be read. */
type Read = (path: string) => string;

/** The contents of these files in the cgroup, then in each ancestor. A container may see its own cgroup as the root. */
function readCgroups(names: readonly string[], read: Read): readonly string[] {
  if (process.platform !== 'linux') return [];
  const lines = read('/proc/self/cgroup')
    .split('\n')
    .map((line) => line.split(':'));
  const v1 = lines.find(([, controllers = '']) => controllers.split(',').includes('memory'));
  const parts = (v1 ?? lines.find(([id]) => id === '0') ?? []).slice(2).join(':').split('/');
  const root = v1 === undefined ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory';
  return parts.flatMap((_, up) => names.map((name) => read(join(root, ...parts.slice(0, parts.length - up), name))));
}

/** The machine's memory, or a lower cgroup limit. Unlike `process.constrainedMemory()`, it includes the ancestors' limits. */
export function memoryLimitBytes(read: Read = readOrEmpty): number {
  const limits = readCgroups(['memory.max', 'memory.high', 'memory.limit_in_bytes'], read).map(Number);
  return Math.min(totalmem(), ...limits.filter((bytes) => bytes > 0));
}

/** Returns the directory if files can be written there that do not count against the memory limit, as those of a tmpfs do. */
export function diskBackedDir(dir: string): string | undefined {
  try {
    accessSync(dir, constants.W_OK);
    return statfsSync(dir).type === TMPFS_MAGIC ? undefined : dir;
  } catch {
    return undefined;
  }
}

/** Tells the kernel's OOM kills from other SIGKILLs, by the cgroup's counter. */
export class OomKills {
  readonly #read: Read;
  #attributed: number;
  #lastVictim: number | undefined;

  constructor(read: Read = readOrEmpty) {
    this.#read = read;
    this.#attributed = this.#count();
  }

  /** Whether an OOM kill explains the SIGKILL of this process. Each of the components in one process may ask. */
  explains(pid: number): boolean {
    if (pid === this.#lastVictim) return true;
    if (this.#count() <= this.#attributed) return false;
    this.#attributed++;
    this.#lastVictim = pid;
    return true;
  }

  #count(): number {
    const texts = readCgroups(['memory.events.local', 'memory.oom_control'], this.#read);
    // The root of cgroup v2 has no counter.
    return Number(/^oom_kill (\d+)$/mu.exec([...texts, this.#read('/proc/vmstat')].join('\n'))?.[1] ?? 0);
  }
}
