import { UsageError } from '@naru/component';
import { runProgram, type ProgramError } from '@naru/node';
import type { HostContext } from '../../base/terminal.ts';
import { componentCommand, componentEnvironment } from '../../host/processes/component-command.ts';
import { ownerOf } from '../../spec/host-runtime.ts';

/** The output of `kubelet --inspect-runtime`. */
export interface RuntimeReport {
  readonly runtimeName: string;
  /** The running pods of other kubelets, as NAMESPACE/NAME. */
  readonly foreignPods: readonly string[];
  readonly cniConfDir?: string;
  readonly cniBinDirs?: readonly string[];
}

/** Asks the runtime through the kubelet, which has the CRI client. @throws UsageError if the runtime cannot be used */
export async function readRuntimeReport(
  { socket, runDir }: { readonly socket: string; readonly runDir: string },
  { env, print }: HostContext,
): Promise<RuntimeReport> {
  const [program, ...first] = (await componentCommand(print))('kubelet');
  const flags = ['--inspect-runtime', `--container-runtime-endpoint=${socket}`, `--runtime-owner=${ownerOf(runDir)}`];
  try {
    const { stdout } = await runProgram(program, [...first, ...flags], { env: componentEnvironment(env) });
    return JSON.parse(stdout) as RuntimeReport;
  } catch (cause) {
    const { message, reason = message } = cause as Error & Partial<ProgramError>;
    throw new UsageError(`--container-runtime-endpoint: ${reason.replace(/^kubelet: /u, '')}`, { cause });
  }
}
