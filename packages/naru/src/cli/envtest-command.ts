import { delimiter, join, resolve } from 'node:path';
import { UsageError, type FlagTable } from '@naru/component';
import { findProgram } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { compileCache, userCache } from '../base/user-cache.ts';
import { isLauncherDir, writeLaunchers } from '../host/envtest-launchers.ts';
import { componentCommand, componentEnvironment } from '../host/processes/component-command.ts';
import { command } from './command.ts';

const envtestFlags = {
  controllers: {
    type: 'boolean',
    default: false,
    description: 'Also run the controller manager, the scheduler and hollow nodes with each API server.',
  },
  nodes: {
    type: 'integer',
    min: 0,
    max: 100,
    description: 'Number of hollow nodes. Requires --controllers. (default 1)',
  },
  'bin-dir': {
    type: 'string',
    description: 'Where to create the directory. (default $XDG_CACHE_HOME/naru/envtest or ~/.cache/naru/envtest)',
  },
} as const satisfies FlagTable;

/** Skips the launchers' own kubectl, since users put their directory on the PATH. */
function findKubectl({ env, cwd }: CommandContext): string | undefined {
  const dirs = (env['PATH'] ?? '').split(delimiter).filter((each) => each !== '' && !isLauncherDir(each));
  return findProgram('kubectl', dirs.map((each) => resolve(cwd, each)).join(delimiter));
}

export const envtestCommand = command({
  summary: "Print a directory for KUBEBUILDER_ASSETS, for controller-runtime's envtest",
  details: `The directory contains launchers named etcd, kube-apiserver and kubectl. The first two run
naru's store and API server, and the third runs the kubectl that is on the PATH.

  KUBEBUILDER_ASSETS=$(naru envtest) go test ./...`,
  usage: 'naru envtest [flags]',
  flags: envtestFlags,
  async run({ values, context }) {
    const { env, cwd } = context;
    const { controllers, nodes, 'bin-dir': binDir } = values;
    if (nodes !== undefined && !controllers) throw new UsageError('--nodes requires --controllers');
    if (process.platform === 'win32')
      throw new RefusedError('the launchers are shell scripts, which Windows cannot run; use WSL');
    const component = await componentCommand(context.remark);
    const parent = resolve(cwd, binDir ?? join(userCache(env), 'envtest'));
    const dir = await writeLaunchers(parent, {
      etcd: component('kv-raft'),
      apiserver: controllers ? [...component('envtest-apiserver'), `--nodes=${nodes ?? 1}`] : component('apiserver'),
      env: componentEnvironment({ NODE_COMPILE_CACHE: resolve(cwd, compileCache(env)) }),
      kubectl: findKubectl(context),
    }).catch((error: Error) => {
      const remedy = 'choose another directory with --bin-dir';
      throw new RefusedError(`cannot write the launchers to ${parent}: ${error.message}; ${remedy}`, { cause: error });
    });
    context.print(dir);
  },
});
