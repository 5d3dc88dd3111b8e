/** `naru reset` for a cluster in Docker. Its Docker volume stays for as long as it holds volumes or backups. */
import { BULK_TIMEOUT_MS } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import { commandLine, type CommandContext } from '../../base/terminal.ts';
import { eachLine } from '../../host/docker-cli.ts';
import type { ResetRequest } from '../backend.ts';
import { undoMerges } from '../operations/merge-kubeconfig.ts';
import { removeCredentials, removeRecord, saveRecord } from './cluster-record.ts';
import { VOLUME_DIR } from './container-spec.ts';
import { innerCommand, type DockerCluster } from './docker-cluster.ts';
import { removeNetwork } from './network.ts';

/** Runs `naru reset` in a temporary container. @returns whether that has left the volume empty */
async function emptyVolume(
  cluster: DockerCluster,
  { deletesVolumes }: ResetRequest,
  { print, remark }: CommandContext,
): Promise<boolean> {
  const { child, exited } = await cluster.start(innerCommand(['reset', `--volumes=${deletesVolumes}`]));
  eachLine(child.stdout, print);
  eachLine(child.stderr, remark);
  if ((await exited) !== 0) throw new RefusedError(`reset is incomplete; kept the Docker volume ${cluster.name}`);
  return (await cluster.output(['ls', '-A', VOLUME_DIR])) === '';
}

/** @returns whether the Docker volume remains */
async function deleteCluster(cluster: DockerCluster, request: ResetRequest, context: CommandContext): Promise<boolean> {
  const { docker, name, record } = cluster;
  const { print } = context;
  if ((await cluster.container()) !== undefined) await docker.output(['rm', '--force', name]);
  await removeNetwork(docker, name);
  if ((await docker.inspect('volume', name)) === undefined) {
    if (record.options !== undefined) context.remark(`warning: this Docker engine has no volume ${name}`);
    return false;
  }
  if (await emptyVolume(cluster, request, context)) {
    await docker.output(['volume', 'rm', name], { timeoutMs: BULK_TIMEOUT_MS });
    print(`deleted the Docker volume ${name}`);
    return false;
  }
  print(`kept the Docker volume ${name}, which is ${VOLUME_DIR} in the paths above. To delete it with all of them:`);
  print(`  docker volume rm ${name} && ${commandLine('reset', context)}`);
  return true;
}

/** @param original the directory that this one is a copy of, which keeps the cluster */
export async function reset(
  cluster: DockerCluster,
  { original, ...request }: ResetRequest & { readonly original: string | undefined },
  context: CommandContext,
): Promise<void> {
  const { name, dataDir, record } = cluster;
  if (original !== undefined) context.print(`kept the cluster, which belongs to ${original}`);
  const hasVolume = original === undefined && (await deleteCluster(cluster, request, context));
  await undoMerges(context);
  await removeCredentials(dataDir);
  // Without its options, the record leads a new cluster to the same volume.
  if (hasVolume) await saveRecord(dataDir, { name, dataDir: record.dataDir });
  else context.print(await removeRecord(dataDir, context.cwd));
}
