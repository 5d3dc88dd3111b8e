/** Tells the user of a cluster that cannot run or pull images which command does so on this host. */
import { basename, dirname } from 'node:path';
import { hasProgram } from '@naru/node';
import { invocation } from '../base/installation.ts';
import { pathWord } from '../base/shell.ts';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { missingRequirements } from '../host/requirements.ts';
import { defaultOptions, hasEgress, type ClusterOptions } from '../spec/options.ts';

type Context = Pick<CommandContext, 'dataDir' | 'cwd' | 'env'>;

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

/** Undefined if the cluster's nodes pull images. A command comes last, so that it is easy to copy. */
export function imageAdvice(
  options: Pick<ClusterOptions, 'runtime' | 'egress' | 'hostNode' | 'portBase'>,
  context: Context,
  findRuntime = findImageRuntime,
): string | undefined {
  const { runtime, portBase } = options;
  if (hasEgress(options)) return undefined;
  if (runtime === 'containerd')
    return `The nodes have no egress. Import images with \`${commandLine('load FILE', context)}\`, or stop this cluster and run: ${commandLine('up --egress', context)}`;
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
