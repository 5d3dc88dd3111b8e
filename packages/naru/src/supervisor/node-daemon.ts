/** The supervisor's process on a node that has joined. */
import { addAbortListener } from 'node:events';
import { createLogger } from '@naru/component';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { isNotifying } from '../host/systemd/notify.ts';
import { NodeClient } from '../membership/joining/node-client.ts';
import { NodeProbe } from '../membership/joining/node-probe.ts';
import { knownServers, ServerTracker } from '../membership/joining/server-tracker.ts';
import { addressOf } from '../membership/joining/source-address.ts';
import { hostNodeHost } from '../nodes/host/host-setup.ts';
import type { JoinedNode, JoinOptions } from '../spec/joined-node.ts';
import { monitoredWorker } from './services/monitoring/monitored-machine.ts';
import { supervise } from './supervise.ts';

/** The gateway to the first machine's nodes; undefined if it is known only by a name that no longer resolves. */
async function gatewayOf({ network, server }: JoinOptions, { print }: CommandContext): Promise<string | undefined> {
  try {
    return network.nodeGateway ?? (await addressOf(server));
  } catch (error) {
    print(`${(error as Error).message}; the nodes on that machine are unreachable until this node restarts`);
    return undefined;
  }
}

/** A node that has credentials keeps running for as long as an outage of the API servers explains why it is not ready. */
export function waitsOutOutage(
  tracker: ServerTracker,
  probe: NodeProbe,
  options: JoinOptions,
  context: CommandContext,
): () => Promise<boolean> {
  const { dataDir, server, nodeName } = options;
  return async () => {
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
  };
}

export async function superviseNode(machine: JoinedNode, timeoutMs: number, context: CommandContext): Promise<number> {
  const { options, nodes } = machine;
  const { dataDir, server, nodeName } = options;
  const stop = new AbortController();
  addAbortListener(context.signal, () => stop.abort());
  await using host = await hostNodeHost(
    { ...nodes.node, gateway: await gatewayOf(options, context) },
    context,
  ).prepare();
  await using client = new NodeClient(dataDir);
  const probe = new NodeProbe(machine, client);
  const logger = createLogger({ name: 'naru', level: 'warn' });
  await using tracker = new ServerTracker({ client, save: { dataDir, logger } });
  const keepsWaiting = waitsOutOutage(tracker, probe, options, context);
  const onReady = async (): Promise<undefined> => {
    const hint = ` Ctrl-C stops the node; \`${commandLine('join', context)}\` starts it again.`;
    context.print(`${nodeName} has joined ${server}.${isNotifying(context.env) ? '' : hint}`);
    return await Promise.resolve(undefined);
  };
  const monitored = monitoredWorker(machine);
  return await supervise({ machine, timeoutMs, keepsWaiting, host, probe, monitored, logger, onReady }, context, stop);
}
