/** `naru join --control-plane`. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError, type FlagTable } from '@naru/component';
import { commandLine, type CommandContext } from '../base/terminal.ts';
import { requireContainers } from '../host/containerd/container-runtimes.ts';
import { refuseOtherOwner } from '../host/machine-claim.ts';
import { parseRegistryFlags } from '../host/registries/registry-flags.ts';
import { checkHostRuntime, chooseHostRuntime } from '../host/remote-runtime/host-runtime-flags.ts';
import { joinControlPlane } from '../membership/control-plane/join-control-plane.ts';
import { awaitMembership } from '../membership/control-plane/survival.ts';
import { awaitServer } from '../membership/joining/server-outage.ts';
import { addressOf, sourceAddressFor } from '../membership/joining/source-address.ts';
import { files } from '../spec/data-dir-layout.ts';
import { runFolderOf } from '../spec/joined-node.ts';
import { resolveOptions } from '../state/saved-options.ts';
import { lockStopped } from '../supervisor/data-dir-lock.ts';
import { checkServer, chosen, joinFlags, nodeNameOf, type JoinFlags } from './join-flags.ts';
import { upCommand } from './up.ts';

/** The flags that also apply to a machine that has already joined. */
const startFlags: readonly string[] = ['data-dir', 'detach', 'timeout', 'adopt', 'control-plane'];

async function firstJoin(dataDir: string, server: string, values: JoinFlags, context: CommandContext): Promise<void> {
  const { token, 'ca-hash': caHash, 'certificate-key': certificateKey } = values;
  checkServer(server);
  if (token === undefined || caHash === undefined || certificateKey === undefined)
    throw new UsageError('required flags: --token, --ca-hash and --certificate-key');
  await using _lock = await lockStopped(dataDir);
  const { labels = [], extraConfig, nodeIp } = { nodeIp: undefined, ...chosen(values) };
  const name = nodeNameOf(values);
  const choice = chooseHostRuntime(values, undefined, context.cwd);
  if (choice === undefined) requireContainers(context.env, '`naru join`');
  refuseOtherOwner({ runFolder: runFolderOf(name), dataDir });
  await awaitServer(server, values.timeout, context);
  await joinControlPlane({
    dataDir,
    server,
    token,
    caHash,
    certificateKey,
    extraConfig,
    machine: { name, address: nodeIp ?? (await sourceAddressFor(await addressOf(server))), labels },
    registries: await parseRegistryFlags(values, context.cwd),
    hostRuntime: choice && (await checkHostRuntime(choice, runFolderOf(name), context)),
  });
}

/** @throws UsageError unless the command only starts a machine that has joined */
async function checkRestart(
  dataDir: string,
  server: string | undefined,
  values: JoinFlags,
  context: CommandContext,
): Promise<void> {
  const { machine } = await resolveOptions(dataDir, {});
  if (machine === undefined)
    throw new UsageError(`--data-dir: ${dataDir} already contains a cluster; choose another directory`);
  const table: FlagTable = joinFlags;
  const hasOptions = Object.entries(values).some(
    ([name, value]) => !startFlags.includes(name) && value !== table[name]?.default,
  );
  if (server !== undefined || hasOptions)
    throw new UsageError(
      `${machine.name} has already joined the control plane; start it, and change its options, with \`${commandLine('up', dataDir, context)}\``,
    );
}

/** Joins as a control-plane machine, unless this data directory already has, and starts it as `naru up` does. */
export async function joinAsControlPlane(
  dataDir: string,
  server: string | undefined,
  values: JoinFlags,
  context: CommandContext,
): Promise<number> {
  const isFirst = !existsSync(join(dataDir, files.cluster));
  await (isFirst ? firstJoin(dataDir, server ?? '', values, context) : checkRestart(dataDir, server, values, context));
  const { timeout, detach, adopt } = values;
  const argv = [
    '--existing',
    `--data-dir=${dataDir}`,
    `--timeout=${timeout}ms`,
    `--detach=${detach}`,
    `--adopt=${adopt}`,
  ];
  const status = await upCommand.run({ ...context, argv });
  if (status === 0 && isFirst && detach)
    for (const line of await awaitMembership(dataDir, context.signal)) context.print(line);
  return status;
}
