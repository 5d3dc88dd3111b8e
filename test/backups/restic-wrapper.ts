import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import { ensureRestic } from '../../scripts/programs.ts';

export interface ResticCall {
  readonly machine: string;
  readonly timeMs: number;
  readonly commandLine: string;
  readonly environment: string;
}

/** Shell conditions, which see restic's arguments and environment, and the name of the machine as `$machine`. */
export interface Breakpoint {
  /** Selects the call. */
  readonly call: string;
  /** The progress at which it is stopped. By default, it has locked the repository, which must be a directory. */
  readonly progress?: string;
}

export interface StoppedRestic {
  readonly machine: string;
  /** In that machine's PID namespace. */
  readonly pid: string;
}

const HAS_LOCK = '[ -n "$(find "$RESTIC_REPOSITORY/locks" -type f -newer "$dir/hit" ! -name "*tmp*")" ]';

/** At a breakpoint, restic gets the lowest priority and 1 MiB/s, so that it does not outrun the loop that watches it. */
const script = (restic: string): string => `#!/bin/sh
dir=\${0%/*} machine=$(uname -n)
printf '%s\\t%s\\t%s\\t%s\\n' "$machine" "$(date +%s%3N)" "$*" "$(env | tr '\\n\\t' '  ')" >> "$dir/calls"
if [ -e "$dir/cheap-keys" ] && { [ "$1" = init ] || [ "$1 $2" = 'key add' ]; }; then
  while kill -STOP $$; do sleep 0.5; kill -CONT $$; sleep 0.1; done < /dev/null > /dev/null 2>&1 &
fi
if [ -e "$dir/breakpoint" ] && . "$dir/breakpoint" && is_call "$@" && mv "$dir/breakpoint" "$dir/hit"; then
  (
    while kill -0 $$ && ! has_progress "$@"; do sleep 0.01; done
    kill -STOP $$ && echo "$machine $$" > "$dir/stopped"
  ) < /dev/null > /dev/null 2>&1 &
  exec nice -n 19 ${restic} --limit-upload=1024 --limit-download=1024 "$@"
fi
exec ${restic} "$@"
`;

/** A program named restic that records each call, and then becomes the real one. It can stop that in the middle of its work. */
export class ResticWrapper {
  readonly #dir: string;

  private constructor(dir: string) {
    this.#dir = dir;
  }

  static async install(dir: string): Promise<ResticWrapper> {
    await writeFile(join(dir, 'restic'), script(await ensureRestic()), { mode: 0o755 });
    await writeFile(join(dir, 'calls'), '');
    return new ResticWrapper(dir);
  }

  async calls(): Promise<readonly ResticCall[]> {
    const lines = (await readFile(join(this.#dir, 'calls'), 'utf8')).split('\n').slice(0, -1);
    return lines.map((line) => {
      const [machine = '', timeMs, commandLine = '', environment = ''] = line.split('\t');
      return { machine, timeMs: Number(timeMs), commandLine, environment };
    });
  }

  /**
   * Saves most of the CPU time of later calls. restic makes the derivation of a new key take half a second, so it is slowed down while it
   * measures that.
   */
  async useCheapKeys(): Promise<void> {
    await writeFile(join(this.#dir, 'cheap-keys'), '');
  }

  /** Stops the next call that matches, with SIGSTOP. */
  async setBreakpoint({ call, progress = HAS_LOCK }: Breakpoint): Promise<void> {
    await rm(join(this.#dir, 'stopped'), { force: true });
    await writeFile(join(this.#dir, 'breakpoint'), `is_call() { ${call}; }\nhas_progress() { ${progress}; }\n`);
  }

  /** Waits until a call has reached the breakpoint. */
  async stopped(): Promise<StoppedRestic> {
    return await eventually(async () => {
      const [, machine, pid] = /^(\S+) (\d+)\n/u.exec(await readFile(join(this.#dir, 'stopped'), 'utf8')) ?? [];
      return machine !== undefined && pid !== undefined && { machine, pid };
    });
  }
}
