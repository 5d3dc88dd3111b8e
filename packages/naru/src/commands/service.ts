import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { runComponent } from '../backends/compose/component-service.ts';
import { runFront } from '../backends/compose/front-service.ts';
import { runNode, runToken } from '../backends/compose/node-service.ts';
import { runBackup, runRestore } from '../backends/compose/restore-service.ts';
import type { CommandContext } from '../base/terminal.ts';
import { addressesOf } from '../host/host-addresses.ts';
import { describeCompose, FRONT_SERVICE } from '../spec/compose-cluster.ts';
import { ANY_ADDRESS } from '../spec/placement.ts';
import { toArgs, type Topology } from '../spec/topology.ts';
import { readComposeNodes } from '../state/find-cluster.ts';
import { StoreRecord } from '../store/store-record.ts';
import type { Command } from './command.ts';
import { pkiCommand } from './pki.ts';
import { installFlags, unitCommands } from './service-unit.ts';

/** Where docker-compose.yml mounts the volume `pki`. */
const DATA_DIR = '/naru';

async function runPki(topology: Topology, context: CommandContext): Promise<number> {
  const { apiserverPort, kubernetesServiceIp, options } = topology;
  // Create the store record first: the members start as soon as the certificates exist.
  await new StoreRecord(topology).initialize({ isNew: !existsSync(join(topology.pki, 'ca.crt')) });
  // With process nodes the advertised address is fixed and pods may connect to it, so the certificate must cover it.
  const advertised = options.runtime === 'process' ? [topology.advertiseAddress ?? LOOPBACK] : [];
  const flags = toArgs({
    'data-dir': DATA_DIR,
    server: topology.componentServer,
    'admin-server': `https://${LOOPBACK}:${context.env['NARU_API_PORT'] ?? apiserverPort}`,
    hosts: [FRONT_SERVICE, 'apiserver', 'localhost', LOOPBACK, kubernetesServiceIp, ...advertised].join(','),
    kv: String(options.kv),
    'node-addresses': topology.nodeAddresses.join(','),
    'keep-renewed': 'true',
  });
  return await pkiCommand.run({ ...context, argv: [...flags, ...context.argv] });
}

export const serviceCommand: Command = {
  summary: 'Start a cluster or a joined node at boot, as a systemd unit',
  details: `  install    Write and enable the unit, and start it unless the cluster is already running
  uninstall  Stop the unit and remove it; the data is kept
  print      Print the unit without installing it

The unit is a system unit for root, and a user unit for other users. With a unit, \`naru up --detach\`,
\`naru join --detach\` and \`naru down\` start and stop it, and \`naru reset\` removes it.

Any other NAME is a service in docker-compose.yml, such as kv-1 or apiserver, or \`node\` for a node: the
command is the entrypoint of its container. Flags, and those in the environment variable FLAGS, are then
passed on to the component.`,
  usage: 'naru service install|uninstall|print|NAME [flags]',
  flags: installFlags,
  async run(outer) {
    const [name, ...flags] = outer.argv;
    if (name === undefined) throw new UsageError(`usage: ${this.usage}`);
    const unitCommand = unitCommands.get(name);
    if (unitCommand !== undefined) return await unitCommand({ ...outer, argv: flags });
    const variable = (outer.env['FLAGS'] ?? '').split(/\s+/u).filter((each) => each !== '');
    const context = { ...outer, argv: [...flags, ...variable] };
    // Node containers do not mount the control plane's volume.
    const nodes = name === 'node' ? 'images' : await readComposeNodes(DATA_DIR);
    if (nodes === undefined)
      throw new UsageError(
        `${DATA_DIR} is not the volume of a compose cluster; start it with \`docker compose up\`\nusage: ${this.usage}`,
      );
    const [address = LOOPBACK] = addressesOf(ANY_ADDRESS);
    const topology = describeCompose({ dataDir: DATA_DIR, nodes, address, env: outer.env });
    if (name === 'node') return await runNode(topology.dnsServiceIp, context);
    if (name === 'pki') return await runPki(topology, context);
    if (name === 'token') return await runToken(topology, context);
    if (name === 'backup') return await runBackup(topology, context);
    if (name === 'restore') return await runRestore(topology, context);
    if (name === FRONT_SERVICE) return await runFront(topology, context);
    const spec = topology.processes.find((each) => each.name === name);
    if (spec === undefined) throw new UsageError(`unknown service ${name} for a cluster whose nodes run ${nodes}`);
    return await runComponent(topology, spec, context);
  },
};
