/** A Compose cluster, as the commands in its front service see it. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ipFamilyModes, type IpFamilyMode } from '@naru/embedded/cluster-defaults';
import { readOrEmpty } from '@naru/node';
import { formatTable, type CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import { describeMemoryUse, readMemoryUse } from '../../health/memory-use.ts';
import { describeConditions } from '../../health/node-state.ts';
import { openNodeHost } from '../../nodes/open-node-host.ts';
import { earliestExpiry } from '../../pki/certificate-expiry.ts';
import { describeCompose, nodeNames, type ComposeNodes } from '../../spec/compose-cluster.ts';
import { files } from '../../spec/data-dir-layout.ts';
import type { ControlPlane } from '../../spec/topology.ts';
import { describeFullDisk } from '../../state/disk-space.ts';
import type { StoreStatus } from '../../store/store-status.ts';
import { unsupported, type Backend } from '../backend.ts';
import { commonMethods } from '../operations/common-methods.ts';
import { imageMethods } from '../operations/image-methods.ts';
import { describeIngress } from '../operations/ingress-state.ts';
import { storeAdvice, storeColumn } from '../operations/store-state.ts';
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

/** Rows for a Compose cluster. Only the container engine has PIDs and restart counts, so the state comes from health checks. */
async function composeRows(
  controlPlane: ControlPlane,
  members: readonly StoreStatus[],
  probe: HealthProbe,
): Promise<readonly (readonly string[])[]> {
  const [nodes, healthy] = await Promise.all([
    probe.nodeStates(),
    Promise.all(controlPlane.processes.map(async (each) => await probe.isHealthy(each))),
  ]);
  // A node's state stays `unknown` if the API server is unreachable.
  const states = new Map(nodeNames.map((name) => [name, 'unknown']));
  for (const { name, state } of nodes) states.set(name, state);
  return [
    ['NAME', 'ROLE', 'STATE', 'STORE'],
    ...controlPlane.processes.map(({ name, role }, i) => {
      const store = storeColumn(members, name);
      // A member without quorum fails its health check but still answers status requests, so it counts as running.
      return [name, role, healthy[i] === true || store !== '' ? 'running' : 'unavailable', store];
    }),
    ...Array.from(states, ([name, state]) => [name, 'node', state]),
  ];
}

export function composeBackend(nodes: ComposeNodes, context: CommandContext): Backend {
  const { dataDir, print, remark, env } = context;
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
    if (nodes === 'processes') await openNodeHost(controlPlane.nodes, context).imageStores();
    // The default nodes are always included, so that a stopped node, which has no socket, is reported.
    const names = new Set([...nodeNames, ...(await listImageSockets(SOCKET_DIR))]);
    return Array.from(names, (name) => socketImages(SOCKET_DIR, name));
  };
  return {
    ...commonMethods(access, context),
    ...imageMethods(imageStores, context),
    async status({ fails }) {
      await using probe = await HealthProbe.open(controlPlane);
      const [survey, memoryUse] = await Promise.all([probe.store.survey(), readMemoryUse(controlPlane, probe)]);
      const rows = await composeRows(controlPlane, survey.statuses, probe);
      for (const line of formatTable(rows)) print(line);
      const faults = [
        (await describeFullDisk(dataDir)) ?? [],
        storeAdvice(controlPlane, { ...survey, members: undefined }, context),
        // The table shows an API server that does not answer.
        describeConditions(await probe.listNodes().catch(() => [])),
      ].flat();
      for (const text of faults) remark(text);
      if (memoryUse !== undefined) remark(describeMemoryUse(memoryUse));
      for (const text of await describeIngress(controlPlane, probe)) remark(text);
      remark('scheduled backups are off under Compose; see docs/guides/backup.md for a cron entry');
      remark(`earliest certificate expiry: ${await earliestExpiry(controlPlane.pki, dataDir)}`);
      const isSound =
        rows.slice(1).every((row) => row[2] === 'running') && faults.length === 0 && memoryUse?.state !== 'full';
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
    createToken: instead('other hosts cannot join it; add a node service instead'),
    control: async (action) =>
      await instead(`run \`docker compose ${action === 'resume' ? 'unpause' : action} SERVICE\``)(),
  };
}
