import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const V1_ROOT = '/sys/fs/cgroup/blkio';
const V1_LIMIT = 'blkio.throttle.write_bps_device';
const V2_ROOT = '/sys/fs/cgroup';
const EXIT_POLLS_MAX = 300;

const isV1 = existsSync(join(V1_ROOT, V1_LIMIT));

export function whyNoIoCgroup(): string | false {
  const controllers = join(V2_ROOT, 'cgroup.subtree_control');
  const isV2 = existsSync(controllers) && /\bio\b/u.test(readFileSync(controllers, 'utf8'));
  return !isV1 && !isV2 && `needs the blkio controller of cgroup v1, or io in ${controllers}`;
}

/** A cgroup that can throttle writes. Disposal or the end of this process removes it, once its processes have exited. */
export class IoCgroup implements Disposable {
  readonly #directory = join(isV1 ? V1_ROOT : V2_ROOT, `naru-bench-${process.pid}`);
  readonly #processes = join(this.#directory, 'cgroup.procs');
  readonly #remove = (): void => {
    // An exit handler cannot await, and a killed process first finishes its throttled writes.
    for (let i = 0; i < EXIT_POLLS_MAX && readFileSync(this.#processes).length > 0; i++) execFileSync('sleep', ['0.1']);
    rmdirSync(this.#directory);
  };

  constructor() {
    mkdirSync(this.#directory);
    process.once('exit', this.#remove);
  }

  add(pid: number): void {
    writeFileSync(this.#processes, String(pid));
  }

  /** `device` is MAJOR:MINOR. v1 throttles the writes that a process syncs, but not the kernel's background writeback. */
  limitWrites(device: string, bytesPerSecond: number): void {
    if (isV1) writeFileSync(join(this.#directory, V1_LIMIT), `${device} ${bytesPerSecond}`);
    else writeFileSync(join(this.#directory, 'io.max'), `${device} wbps=${bytesPerSecond}`);
  }

  [Symbol.dispose](): void {
    process.off('exit', this.#remove);
    this.#remove();
  }
}
