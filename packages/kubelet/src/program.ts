import {
  warnOfIgnoredGates,
  type Component,
  type Environment,
  type FlagValues,
  type MainOptions,
} from '@naru/component';
import { cleanupCommand } from './cleanup-command.ts';
import { flags, hollowNodesOf, toCleanupOptions, toOptions, withNodeIP } from './flags.ts';
import { startHollowNodes } from './hollow-nodes-server.ts';
import type { KubeletSettings } from './kubelet-options.ts';
import { inspectRuntime } from './runtime/cri/inspect-runtime.ts';
import { start } from './server.ts';

const { PATH: path } = process.env;
const withOwnPath = <T extends KubeletSettings>(settings: T): T =>
  path === undefined ? settings : { ...settings, runtime: { ...settings.runtime, path } };

async function run(values: FlagValues<typeof flags>, environment: Environment): Promise<Component> {
  warnOfIgnoredGates(values['feature-gates'], environment.logger);
  if (values['inspect-runtime']) {
    const { containerRuntimeEndpoint, runtimeOwner } = toCleanupOptions(values).runtime;
    const report = await inspectRuntime(containerRuntimeEndpoint, runtimeOwner);
    await new Promise((done) => process.stdout.write(`${JSON.stringify(report)}\n`, done));
    return process.exit(0);
  }
  if (!values.cleanup) {
    const options = await toOptions(values);
    const group = hollowNodesOf(values);
    if (group !== undefined) return await startHollowNodes(options, group, environment);
    // Containers read the kubelet's files as any user. The root directory and the keys have restrictive modes of their own.
    if (options.runtime.name === 'remote') process.umask(0o022);
    return await start(withOwnPath(options), environment);
  }
  // Exit with the parent process, since only the parent keeps a new kubelet from starting during the cleanup.
  process.on('disconnect', () => process.exit(1));
  return process.exit(await cleanupCommand(withOwnPath(toCleanupOptions(values)), environment, process));
}

export const program: MainOptions<typeof flags> = {
  name: 'kubelet',
  description: 'The node agent: registers the Node and runs the pods that are bound to it.',
  flags,
  async start(values, environment, given) {
    if (values.config === undefined || values.config === '') return await run(await withNodeIP(values), environment);
    // Loaded lazily, because most kubelets have no configuration file and need no YAML parser.
    const { readConfig, withOrigins } = await import('./config.ts');
    const { values: configured, ignored, origins } = await readConfig(values.config, given);
    if (ignored.length > 0)
      environment.logger.warn({ fields: ignored }, 'ignoring unknown or unsupported fields in the configuration file');
    return await run(await withNodeIP(configured), environment).catch((error: unknown) => {
      throw withOrigins(error, origins);
    });
  },
};
