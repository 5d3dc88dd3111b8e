/** The supervisor's services on a worker. */
import type { Logger } from '@naru/component';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { isNotifying } from '../../host/systemd/notify.ts';
import type { Worker } from '../../machine/machine.ts';
import { nodeClient, NodeProbe } from '../../membership/joining/node-probe.ts';
import { knownServers, ServerTracker } from '../../membership/joining/server-tracker.ts';
import type { MachineServices } from './machine-services.ts';
import { monitoredWorker } from './monitoring/monitored-machine.ts';

/** @param logger set in the supervisor itself, which also saves the list of API servers */
export function workerServices(worker: Worker, context: CommandContext, logger?: Logger): MachineServices {
  const { dataDir, server, nodeName } = worker.options;
  const owned = new AsyncDisposableStack();
  const client = owned.use(nodeClient(dataDir));
  const tracker = owned.use(new ServerTracker({ client, ...(logger && { save: { dataDir, logger } }) }));
  const probe = new NodeProbe(worker, client);
  return {
    probe,
    monitored: monitoredWorker(worker),
    // A node that has credentials keeps running for as long as an outage of the API servers explains why it is not ready.
    async keepsWaiting() {
      const outage = await tracker.takeOutage();
      if (outage === undefined && (await probe.readyNodes()).length === 0) return false;
      const servers = new Set([server, ...(await knownServers(dataDir))]);
      context.print(
        outage === undefined
          ? `the API server has not stored a heartbeat of ${nodeName}; its store may be full`
          : `no API server answered (${[...servers].join(', ')}): ${outage}`,
      );
      context.print(`${nodeName} keeps running and retrying. To stop it: ${commandLine('down', context)}`);
      return true;
    },
    async onReady() {
      const hint = ` Ctrl-C stops the node; \`${commandLine('join', context)}\` starts it again.`;
      context.print(`${nodeName} has joined ${server}.${isNotifying(context.env) ? '' : hint}`);
      return await Promise.resolve(undefined);
    },
    [Symbol.asyncDispose]: async () => await owned.disposeAsync(),
  };
}
