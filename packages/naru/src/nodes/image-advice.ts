/** Tells the user of a cluster that cannot run images which command does so on this host. */
import { basename, dirname } from 'node:path';
import { hasProgram } from '@naru/node';
import { invocation } from '../base/installation.ts';
import { pathWord } from '../base/shell.ts';
import type { CommandContext } from '../base/terminal.ts';
import { missingRequirements } from '../host/requirements.ts';
import { defaultOptions } from '../spec/options.ts';

export interface ImageRuntime {
  readonly name: 'containerd' | 'docker';
  readonly isInstalled: boolean;
}

/**
 * The first of `naru doctor`'s runtimes for images that this host has. Docker's engine is not contacted: that can hang, or start it
 * by socket activation. `naru up --runtime docker` reports its problems.
 */
export function findImageRuntime(env: NodeJS.ProcessEnv): ImageRuntime {
  if (missingRequirements(env).length === 0) return { name: 'containerd', isInstalled: true };
  const isInstalled = hasProgram('docker', env['PATH'] ?? '');
  return { name: isInstalled || process.platform !== 'linux' ? 'docker' : 'containerd', isInstalled };
}

/** The command that creates a cluster with such a runtime. */
export function adviseOtherRuntime(
  portBase: number,
  context: Pick<CommandContext, 'dataDir' | 'cwd' | 'env'>,
  findRuntime = findImageRuntime,
): string {
  const { name, isInstalled } = findRuntime(context.env);
  const naru = invocation(context);
  // The runtime of a data directory cannot be changed.
  const dataDir = `${context.dataDir}-images`;
  const command = [
    `${naru} up --runtime ${name}`,
    ...(name === 'containerd' ? ['--egress'] : []),
    ...(portBase === defaultOptions.portBase ? [] : [`--port-base ${portBase}`]),
    `--data-dir ${pathWord(dirname(dataDir) === context.cwd ? basename(dataDir) : dataDir)}`,
  ];
  const install = isInstalled ? '' : `set up what \`${naru} doctor --runtime ${name}\` lists, then `;
  return `To run images, ${install}stop this cluster and run: ${command.join(' ')}`;
}
