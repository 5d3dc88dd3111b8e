/** `naru service NAME`: the entrypoint of each Compose service. */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { isAddon, splitDualStack } from '@naru/api';
import { parseFlags, splitCommandLine, UsageError, writeDurably } from '@naru/component';
import { poll } from '@naru/component/poll';
import { familiesOf, LOOPBACK, nodeName } from '@naru/embedded/cluster-defaults';
import type { CommandContext } from '../base/terminal.ts';
import { containerdImages } from '../host/containerd/containerd-images.ts';
import { addressesOf, dockerHostAddress, ipv6Beside } from '../host/host-addresses.ts';
import { copyLoadedImages } from '../host/images/copy-loaded-images.ts';
import { relayDns } from '../host/network/dns-relay.ts';
import { nodeLabels } from '../machine/control-plane-processes.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { savedWorker } from '../machine/saved-machine.ts';
import { runDirOf } from '../nodes/host/host-node.ts';
import { EVICTION_HARD } from '../nodes/node-processes.ts';
import { runComponent, runDisabled } from '../places/compose/component-service.ts';
import { readComposeIpFamily, readComposeNodes } from '../places/compose/compose-backend.ts';
import { describeCompose, FRONT_SERVICE } from '../places/compose/compose-cluster.ts';
import { runFront } from '../places/compose/front-service.ts';
import { serveImageSocket, SOCKET_DIR, socketImages } from '../places/compose/image-socket.ts';
import { runBackup, runRestore } from '../places/compose/restore-service.ts';
import { declareHealthCheck, JOIN_FILE, waitForFiles } from '../places/compose/service-files.ts';
import { isDisabled } from '../spec/addons.ts';
import { files } from '../spec/data-dir-layout.ts';
import { HOST_NAME } from '../spec/host-name.ts';
import { containerdSocket } from '../spec/host-runtime.ts';
import { isForNodes, joinRows, optionsOfFlags, optionsOfVariables, passedSettings } from '../spec/option-rows.ts';
import { ANY_ADDRESS, DNS_PORT, KUBELET_HEALTH_PORT } from '../spec/ports.ts';
import { overrideFlags, toArgs } from '../spec/process-spec.ts';
import { StoreRecord } from '../store/store-record.ts';
import { serviceCommand } from './cluster-commands.ts';
import { dataDirOf } from './command.ts';
import { joinCommand } from './node-commands.ts';
import { disableAuthFlag, parseBackup, snapshotFlags } from './store-commands.ts';

interface Service {
  /** The flags of the service's command, and those in FLAGS. */
  readonly flags: readonly string[];
  readonly context: CommandContext;
  /** Runs another naru command. */
  readonly naru: (argv: readonly string[], output?: Partial<CommandContext>) => Promise<number>;
}

/** Where docker-compose.yml mounts the volume `pki`. */
const DATA_DIR = '/naru';

async function runPki(controlPlane: ControlPlane, { flags: given, context, naru }: Service): Promise<number> {
  const { apiserverPort, kubernetesServiceIp, options } = controlPlane;
  // Create the store record first: the members start as soon as the certificates exist.
  await new StoreRecord(controlPlane).initialize({ isNew: !existsSync(join(controlPlane.pki, 'ca.crt')) });
  // With process nodes the advertised address is fixed and pods may connect to it, so the certificate must cover it.
  const advertised = controlPlane.nodes.pods === 'processes' ? [controlPlane.advertiseAddress ?? LOOPBACK] : [];
  const flags = toArgs({
    'data-dir': DATA_DIR,
    server: controlPlane.componentServer,
    'admin-server': `https://${LOOPBACK}:${context.env['NARU_API_PORT'] ?? apiserverPort}`,
    hosts: [
      FRONT_SERVICE,
      'apiserver',
      'localhost',
      LOOPBACK,
      kubernetesServiceIp,
      ...advertised,
      options.tlsSans ?? [],
    ]
      .flat()
      .join(','),
    kv: String(options.kv),
    'node-addresses': controlPlane.nodeAddresses.join(','),
    ...(options.certificateValidityMs && { 'certificate-validity-period': `${options.certificateValidityMs}ms` }),
    'keep-renewed': 'true',
  });
  return await naru(['pki', ...flags, ...given]);
}

const RETRY_MS = 200;

const TOKEN_TIMEOUT_MS = 300_000;

const RESOLV_CONF = '/run/resolv.conf';

/** Creates a bootstrap token for the nodes, retrying until the API server is up. */
async function runToken(controlPlane: ControlPlane, { flags: given, context, naru }: Service): Promise<number> {
  const flags = toArgs({
    'data-dir': controlPlane.options.dataDir,
    server: controlPlane.componentServer,
    'cluster-cidr': controlPlane.podCidr,
    'service-cluster-ip-range': controlPlane.serviceCidr,
    'load-balancer-cidr': controlPlane.loadBalancerCidr,
    cni: controlPlane.options.cni ?? 'bridge',
  });
  const argv = ['token', 'create', ...flags, ...given];
  let failure: unknown;
  const create = async (): Promise<boolean> => {
    const lines: string[] = [];
    await naru(argv, { print: (line) => lines.push(line), remark: () => undefined });
    await writeDurably(join(dirname(JOIN_FILE), files.composeIpFamily), controlPlane.options.ipFamily ?? 'ipv4');
    await writeDurably(JOIN_FILE, `${lines.join('\n')}\n`);
    return true;
  };
  const attempt = async () => await create().catch((error: unknown) => void (failure = error));
  const waiting = { timeoutMs: TOKEN_TIMEOUT_MS, intervalMs: RETRY_MS };
  if (await poll(attempt, (isDone) => isDone === true || context.signal.aborted, waiting)) return 0;
  context.remark(`failed to create a join token: ${String(failure)}; see \`docker compose logs apiserver\``);
  return 1;
}

/** Runs `naru join` in a container prepared by scripts/node.sh. The flags are those of that command, including `--node-name`. */
async function runNode({ flags, context, naru }: Service): Promise<number> {
  const values = parseFlags(joinCommand.flags, flags);
  const name = (values['node-name'] ?? hostname()).toLowerCase();
  await declareHealthCheck(`http://${LOOPBACK}:${KUBELET_HEALTH_PORT}/healthz`);
  const saved = await savedWorker(
    dataDirOf({ ...context, line: { ...splitCommandLine(joinCommand.flags, flags), name: 'join' } }),
  );
  // A node that has joined needs no token.
  if (saved === undefined && !(await waitForFiles([JOIN_FILE], context))) return 0;
  const ipFamily = readComposeIpFamily(dirname(JOIN_FILE));
  const { dnsServiceIp } = describeCompose({ dataDir: DATA_DIR, nodes: 'images', address: LOOPBACK, ipFamily });
  // Pods cannot reach Docker's resolver. cluster-dns forwards to it, or else this process does.
  const [address = LOOPBACK] = addressesOf(ANY_ADDRESS);
  const host = (ipFamily === 'ipv6' && ipv6Beside(address)) || address;
  const options = { ...optionsOfVariables(context.env), ...optionsOfFlags(values) };
  await using relay = isDisabled('cluster-dns', options) ? await relayDns({ host, port: DNS_PORT }) : undefined;
  await writeFile(RESOLV_CONF, `nameserver ${relay === undefined ? dnsServiceIp : host}\n`);
  // A node joins again to learn that its cluster has become dual-stack.
  const hasJoined = splitDualStack(saved?.options.network.podCidr).length >= familiesOf(ipFamily).length;
  const credentials = hasJoined ? [] : (await readFile(JOIN_FILE, 'utf8')).trim().split(' ').slice(2);
  const [number] = /(?<!\d)\d+$/u.exec(name) ?? [];
  const defaults = toArgs({
    ...(values['node-labels'] === undefined && number !== undefined
      ? { 'node-labels': nodeLabels(Number(number)).join() }
      : {}),
    'extra-config': [
      `kubelet.eviction-hard=${EVICTION_HARD}`,
      `kubelet.resolv-conf=${RESOLV_CONF}`,
      ...passedSettings(options, joinRows.filter(isForNodes)),
    ].join(','),
  });
  const images = containerdImages(name, containerdSocket(runDirOf(name)));
  await using _images = await serveImageSocket(SOCKET_DIR, images);
  const first = socketImages(SOCKET_DIR, nodeName(1));
  using _copies = name === first.node ? undefined : copyLoadedImages([first, images], context.print);
  // The empty value drops the saved flags, so that the environment alone decides.
  return await naru(['join', ...credentials, '--extra-config=', ...defaults, ...flags]);
}

/** @throws UsageError if `name` is no service */
export async function runComposeService(name: string, service: Service): Promise<number> {
  const { flags, context } = service;
  // Node containers do not mount the control plane's volume.
  if (name === 'node') return await runNode(service);
  const nodes = await readComposeNodes(DATA_DIR);
  if (nodes === undefined)
    throw new UsageError(
      `${DATA_DIR} is not the volume of a compose cluster; start it with \`docker compose up\`\nusage: ${serviceCommand.usage}`,
    );
  const [address = LOOPBACK] = addressesOf(ANY_ADDRESS);
  const ipFamily = readComposeIpFamily(DATA_DIR);
  const ipv6Address = ipFamily && ipv6Beside(address);
  const controlPlane = describeCompose({ dataDir: DATA_DIR, nodes, address, ipv6Address, ipFamily, env: context.env });
  // The environment is valid, since it describes a cluster.
  if (name === 'preflight') return 0;
  if (isAddon(name) && isDisabled(name, controlPlane.options)) return await runDisabled(name, context);
  if (name === 'pki') return await runPki(controlPlane, service);
  if (name === 'token') return await runToken(controlPlane, service);
  if (name === 'backup')
    return await runBackup(controlPlane, parseBackup('-', parseFlags(snapshotFlags, flags), context), context);
  if (name === 'restore') {
    if (flags[0]?.startsWith('-') === false || (context.stdin() as { readonly isTTY?: boolean }).isTTY === true)
      throw new UsageError('usage: docker compose run --rm -T restore [--disable-auth] < FILE');
    return await runRestore(controlPlane, { disableAuth: parseFlags(disableAuthFlag, flags)['disable-auth'] }, context);
  }
  if (name === FRONT_SERVICE) return await runFront(controlPlane, context);
  const spec = controlPlane.processes.find((each) => each.name === name);
  if (spec === undefined) throw new UsageError(`unknown service ${name} for a cluster whose nodes run ${nodes}`);
  // On Linux, Docker has no name for the host.
  const host = spec.role === 'cluster-dns' ? await dockerHostAddress() : undefined;
  const hosts = host === undefined ? [] : [`--hosts=${HOST_NAME}=${host}`];
  return await runComponent(controlPlane, { ...spec, args: overrideFlags(spec.args, hosts) }, flags, context);
}
