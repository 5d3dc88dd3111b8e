/**
 * The Compose service of a kubelet with the process runtime. Its pods die with its container, so it stops them gracefully first.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { followStopLimits } from '../../base/stop-limits.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { componentEnvironment, type ComponentCommand } from '../../process/component-command.ts';
import { NodeCleanup } from '../../process/node-cleanup.ts';
import type { ProcessSpec } from '../../spec/topology.ts';

/** @returns the exit status */
export async function runKubelet(
  spec: ProcessSpec,
  command: ComponentCommand,
  context: CommandContext,
): Promise<number> {
  const { signal, print } = context;
  const env = componentEnvironment(context.env);
  const cleanup = new NodeCleanup({ command, env, print });
  followStopLimits(context, (graceMs) => cleanup.shorten(graceMs));
  if (signal.aborted) return 0;
  const [program, ...first] = command(spec.package);
  const kubelet = spawn(program, [...first, ...spec.args], { env, stdio: 'inherit' });
  signal.addEventListener('abort', () => kubelet.kill('SIGTERM'), { once: true });
  const [code] = (await once(kubelet, 'exit')) as [number | null];
  // After a crash, skip the cleanup so that the engine restarts the container immediately.
  if (!signal.aborted) return code ?? 1;
  const errors = await cleanup.run(spec);
  for (const error of errors) context.remark(error);
  return errors.length === 0 ? 0 : 1;
}
