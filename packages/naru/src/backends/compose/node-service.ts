/** The Compose services that add nodes. A node joins with a bootstrap token, as another host would. */
import { readFile, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseFlags, writeDurably } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import type { CommandContext } from '../../base/terminal.ts';
import { joinCommand } from '../../commands/join.ts';
import { tokenCommand } from '../../commands/token.ts';
import { importImages } from '../../host/containerd/container-runtimes.ts';
import { runFolderOf } from '../../spec/joined-node.ts';
import { EVICTION_HARD, KUBELET_HEALTH_PORT, nodeLabels, toArgs, type Topology } from '../../spec/topology.ts';
import { readJoinOptions } from '../../state/saved-options.ts';
import { serveImageSocket, SOCKET_DIR } from './image-socket.ts';
import { declareHealthCheck, JOIN_FILE, waitForFiles } from './service-files.ts';

const RETRY_MS = 200;
const TOKEN_TIMEOUT_MS = 300_000;
const RESOLV_CONF = '/run/resolv.conf';

/** Creates a bootstrap token for the nodes, retrying until the API server is up. */
export async function runToken(topology: Topology, context: CommandContext): Promise<number> {
  const flags = toArgs({
    'data-dir': topology.options.dataDir,
    server: topology.componentServer,
    'cluster-cidr': topology.podCidr,
    'service-cluster-ip-range': topology.serviceCidr,
    'load-balancer-cidr': topology.loadBalancerCidr,
  });
  const argv = ['create', ...flags, ...context.argv];
  const deadline = performance.now() + TOKEN_TIMEOUT_MS;
  let failure: unknown;
  while (!context.signal.aborted && performance.now() < deadline)
    try {
      const lines: string[] = [];
      await tokenCommand.run({ ...context, argv, print: (line) => lines.push(line), remark: () => undefined });
      await writeDurably(JOIN_FILE, `${lines.join('\n')}\n`);
      return 0;
    } catch (error) {
      failure = error;
      await delay(RETRY_MS, undefined, { signal: context.signal }).catch(() => undefined);
    }
  context.remark(`failed to create a join token: ${String(failure)}; see \`docker compose logs apiserver\``);
  return 1;
}

/** Runs `naru join` in a container prepared by scripts/node.sh. `context.argv` holds the join flags, including `--node-name`. */
export async function runNode(dnsServiceIp: string, context: CommandContext): Promise<number> {
  const values = parseFlags(joinCommand.flags, context.argv);
  const name = String(values['node-name'] ?? hostname()).toLowerCase();
  await declareHealthCheck(`http://${LOOPBACK}:${KUBELET_HEALTH_PORT}/healthz`);
  // Pods cannot reach Docker's resolver; the cluster's DNS forwards to it.
  await writeFile(RESOLV_CONF, `nameserver ${dnsServiceIp}\n`);
  // A node that has joined needs no token.
  const hasJoined = (await readJoinOptions(resolve(context.cwd, String(values['data-dir'])))) !== undefined;
  if (!hasJoined && !(await waitForFiles([JOIN_FILE], context))) return 0;
  const credentials = hasJoined ? [] : (await readFile(JOIN_FILE, 'utf8')).trim().split(' ').slice(2);
  const [number] = /\d+$/u.exec(name) ?? [];
  const defaults = toArgs({
    ...(values['node-labels'] === undefined && number !== undefined
      ? { 'node-labels': nodeLabels(Number(number)) }
      : {}),
    'extra-config': [`kubelet.eviction-hard=${EVICTION_HARD}`, `kubelet.resolv-conf=${RESOLV_CONF}`].join(','),
  });
  await using _images = await serveImageSocket(
    SOCKET_DIR,
    name,
    async (archive) => await importImages(runFolderOf(name), archive),
  );
  // The empty value drops the saved flags, so that FLAGS alone decides.
  return await joinCommand.run({ ...context, argv: [...credentials, '--extra-config=', ...defaults, ...context.argv] });
}
