/** A Compose cluster, as the commands in its front service see it. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ipFamilyModes, type IpFamilyMode } from '@naru/embedded/cluster-defaults';
import { readOrEmpty } from '@naru/node';
import type { CommandContext } from '../../base/terminal.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { unsupported, type Backend } from '../backend.ts';
import { commonMethods } from '../operations/common-methods.ts';
import { imageMethods } from '../operations/image-methods.ts';
import { printStatus } from '../operations/status.ts';
import { describeCompose, nodeNames, type ComposeNodes } from './compose-cluster.ts';
import { composeRows } from './compose-rows.ts';
import { listImageSockets, SOCKET_DIR, socketImages } from './image-socket.ts';
import { DASHBOARD_FILE } from './service-files.ts';

/** The node type that scripts/preflight.sh recorded; undefined if the directory is not a Compose cluster's volume. */
export async function readComposeNodes(dataDir: string): Promise<ComposeNodes | undefined> {
  const text = await readFile(join(dataDir, files.composeNodes), 'utf8').catch(() => '');
  return (['images', 'processes'] as const).find((each) => each === text.trim());
}

/** Undefined for IPv4. */
export function readComposeIpFamily(dir: string): IpFamilyMode | undefined {
  const text = readOrEmpty(join(dir, files.composeIpFamily)).trim();
  return ipFamilyModes.find((each) => each === text && each !== 'ipv4');
}

export function composeBackend(nodes: ComposeNodes, context: CommandContext): Backend {
  const { dataDir, env } = context;
  // A placeholder address is enough: it only affects component flags, and commands do not start the components.
  const controlPlane = describeCompose({
    dataDir,
    nodes,
    address: '192.0.2.1',
    ipFamily: readComposeIpFamily(dataDir),
    env,
  });
  const instead = (advice: string) => unsupported(`this cluster is managed by Docker Compose: ${advice}`);
  const access = {
    controlPlane: async () => await Promise.resolve(controlPlane),
    requireRunning: async () => await Promise.resolve(),
    dashboardUrl: async () => await readFile(DASHBOARD_FILE, 'utf8').catch(() => undefined),
    stopped: () => ({ advice: 'run `(umask 077; docker compose run --rm -T backup > FILE)`' }),
  };
  const imageStores = async () => {
    // Process nodes refuse, and explain why.
    if (nodes === 'processes') await controlPlane.nodes.openHost(context).imageStores();
    // The default nodes are always included, so that a stopped node, which has no socket, is reported.
    const names = new Set([...nodeNames, ...(await listImageSockets(SOCKET_DIR))]);
    return Array.from(names, (name) => socketImages(SOCKET_DIR, name));
  };
  return {
    ...commonMethods(access, context),
    ...imageMethods(imageStores, context),
    async status({ fails }) {
      const isSound = await printStatus(
        controlPlane,
        { rows: (members) => composeRows(controlPlane, members) },
        context,
      );
      return fails && !isSound ? 1 : 0;
    },
    up: instead('run `docker compose up`'),
    join: instead('add a node service'),
    down: instead('run `docker compose down`'),
    upgrade: instead('update the checkout and run `docker compose up`, which restarts the pods'),
    reset: instead(
      '`docker compose down` keeps all data, and with --volumes deletes the cluster and the data of all its volumes',
    ),
    kubeconfig: instead(
      'on the host, run `docker compose cp naru:/naru/admin.kubeconfig .`, and pass that file to this command there',
    ),
    unit: instead('the Docker engine restarts its services'),
    logs: instead('run `docker compose logs SERVICE`'),
    rotateBackups: instead('run `(umask 077; docker compose run --rm -T backup --full > FILE)`'),
    restore: instead('run `docker compose down`, then `docker compose run --rm -T restore < FILE`'),
    listBackups: instead('it has no backup repository'),
    restoreClaim: instead('it has no backup repository'),
    createToken: instead('other hosts cannot join it; add a node service instead'),
    control: async (action) =>
      await instead(`run \`docker compose ${action === 'resume' ? 'unpause' : action} SERVICE\``)(),
  };
}
