import { runMain, warnOfIgnoredGates } from '@naru/component';
import { cleanupCommand } from './cleanup-command.ts';
import { flags, toCleanupOptions, toOptions } from './flags.ts';
import { start } from './server.ts';

const { PATH: path } = process.env;
const inherited = path === undefined ? {} : { path };

void runMain({
  name: 'kubelet',
  description: 'The node agent: registers the Node and runs the pods that are bound to it.',
  flags,
  async start(values, environment) {
    warnOfIgnoredGates(values['feature-gates'], environment.logger);
    if (!values.cleanup) return await start({ ...(await toOptions(values)), ...inherited }, environment);
    // Exit with the parent process, since only the parent keeps a new kubelet from starting during the cleanup.
    process.on('disconnect', () => process.exit(1));
    return process.exit(await cleanupCommand({ ...toCleanupOptions(values), ...inherited }, environment, process));
  },
});
