/** Stops the pods of nodes whose kubelets have exited, by running `kubelet --cleanup`. */
import { spawn } from 'node:child_process';
import { closeSync } from 'node:fs';
import { join } from 'node:path';
import { openLog } from '@naru/component';
import { describeExit } from '@naru/node';
import { flagValue, type ProcessSpec } from '../../spec/process-spec.ts';
import { processCommand, type ComponentCommand } from './component-command.ts';

/**
 * A cleanup still running this long after the pods' deadline is considered hung, for example on a dead network mount, and is
 * killed.
 */
const OVERRUN_MS = 60_000;
/** The maximum delay that setTimeout supports. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The directories under which the kubelets in `processes` mount volumes. */
export function volumeDirectories(processes: readonly ProcessSpec[]): readonly string[] {
  return processes.flatMap(({ role, args }) => {
    const root = flagValue(args, 'root-dir');
    return role !== 'kubelet' || root === undefined ? [] : [join(root, 'pods'), join(root, 'plugins', 'kubernetes.io')];
  });
}

interface NodeCleanupOptions {
  readonly command: ComponentCommand;
  readonly env: NodeJS.ProcessEnv;
  /** Receives progress lines. */
  readonly print: (line: string) => void;
}

/** Runs the cleanups of one shutdown, for one or more nodes, under a shared deadline. */
export class NodeCleanup {
  readonly #options: NodeCleanupOptions;
  /** One listener per running cleanup, called when the deadline changes. */
  readonly #listeners = new Set<() => void>();
  #deadline = Number.POSITIVE_INFINITY;

  constructor(options: NodeCleanupOptions) {
    this.#options = options;
  }

  /** Caps the pods' remaining grace period at `graceMs`, even if they are already terminating. */
  shorten(graceMs: number): void {
    this.#deadline = Math.min(this.#deadline, performance.now() + graceMs);
    for (const listener of this.#listeners) listener();
  }

  /**
   * Cleans up one node, appending the log to `logFile` if given. @returns an error message for each remaining container or mount
   */
  async run(kubelet: ProcessSpec, logFile?: string): Promise<readonly string[]> {
    const { command, env, print } = this.#options;
    const [program, ...first] = processCommand(kubelet, command);
    const leftMs = (): number => Math.max(0, Math.ceil(this.#deadline - performance.now()));
    const grace = Number.isFinite(leftMs()) ? [`--cleanup-grace-period=${leftMs()}ms`] : [];
    const log = (logFile === undefined ? undefined : openLog(logFile)) ?? 'ignore';
    // Detached, so that Ctrl-C in the terminal does not interrupt the cleanup.
    const child = spawn(program, [...first, ...kubelet.args, '--cleanup', ...grace], {
      env,
      stdio: ['ignore', log, log, 'ipc'],
      detached: true,
    });
    if (log !== 'ignore') closeSync(log);
    const errors: string[] = [];
    child.on('message', ({ progress, error }: { readonly progress?: string; readonly error?: string }) => {
      if (progress !== undefined) print(`  ${kubelet.node}: ${progress}`);
      if (error !== undefined) errors.push(error);
    });
    let timer: NodeJS.Timeout | undefined;
    const limit = (): void => {
      clearTimeout(timer);
      timer = setTimeout(() => child.kill('SIGKILL'), Math.min(leftMs() + OVERRUN_MS, TIMER_MS_MAX));
    };
    const shorten = (): void => {
      limit();
      if (child.connected) child.send({ graceSeconds: leftMs() / 1000 }, () => undefined);
    };
    limit();
    this.#listeners.add(shorten);
    const exit = await describeExit(child, 'close');
    this.#listeners.delete(shorten);
    clearTimeout(timer);
    if (child.exitCode !== 0 && errors.length === 0) errors.push(`kubelet --cleanup failed: ${exit}`);
    return errors.map((each) => `${kubelet.node ?? kubelet.name}: ${each}`);
  }
}
