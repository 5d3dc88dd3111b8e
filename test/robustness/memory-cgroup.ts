import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';

const SAMPLE_MS = 100;
const [, own] = /^\d+:memory:(.*)$/mu.exec(readFileSync('/proc/self/cgroup', 'utf8')) ?? [];

/** In v2, a cgroup that has processes cannot give its children a memory limit. */
export const whyNoMemoryCgroup = (): string | false =>
  (own === undefined || process.getuid?.() !== 0) && 'needs root and the memory controller of cgroup v1';

/** A memory cgroup below the test's own, without swap. */
export class MemoryCgroup implements AsyncDisposable {
  readonly #dir = join('/sys/fs/cgroup/memory', own ?? '', `naru-test-${process.pid}`);
  readonly #sampler: NodeJS.Timeout;
  #peakBytes = 0;

  constructor(limitMib: number) {
    mkdirSync(this.#dir);
    for (const file of ['memory.limit_in_bytes', 'memory.memsw.limit_in_bytes'].map((name) => join(this.#dir, name)))
      if (existsSync(file)) writeFileSync(file, String(limitMib * 2 ** 20));
    this.#sampler = setInterval(() => {
      this.#peakBytes = Math.max(this.#peakBytes, this.#counter('memory.stat', 'rss'));
    }, SAMPLE_MS);
  }

  /** The arguments of `sh` that run a command in the cgroup. */
  wrap(command: readonly string[]): readonly string[] {
    return ['-c', 'echo $$ >"$0" && exec "$@"', join(this.#dir, 'cgroup.procs'), ...command];
  }

  get oomKills(): number {
    return this.#counter('memory.oom_control', 'oom_kill');
  }

  /** The most anonymous memory since the last call. */
  takePeakMib(): number {
    const peak = Math.round(this.#peakBytes / 2 ** 20);
    this.#peakBytes = 0;
    return peak;
  }

  #counter(file: string, name: string): number {
    const lines = readFileSync(join(this.#dir, file), 'utf8').split('\n');
    return Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#sampler);
    await eventually(() => rmdirSync(this.#dir));
  }
}
