/** `naru kubeconfig`. The data directory records each merge, so that `naru reset` can undo it whatever KUBECONFIG is by then. */
import { existsSync } from 'node:fs';
import { readFile, realpath, rm, stat } from 'node:fs/promises';
import { basename, delimiter, dirname, join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf, UsageError, writeDurably, type Kubeconfig } from '@naru/component';
import { CLUSTER_NAME, uniqueKubeconfig } from '@naru/embedded/kubeconfig';
import { damagedCredentials, NotRunningError } from '../../base/errors.ts';
import { pathWord } from '../../base/shell.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { readIdentity } from '../../pki/cluster-pki.ts';
import {
  combined,
  contextAfterRemoval,
  contextsOf,
  withEntries,
  withoutEntries,
} from '../../pki/kubeconfig-entries.ts';
import { readUserKubeconfig, updateUserKubeconfig } from '../../pki/user-kubeconfig.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { formatJson } from '../../state/json-file.ts';
import type { KubeconfigRequest } from '../backend.ts';

interface Merge {
  readonly file: string;
  readonly name: string;
  /** The real path of the data directory. It tells a copy of the directory from the original. */
  readonly dataDir: string;
  /** The files that kubectl read at the time. A record may lack them. */
  readonly paths?: readonly string[];
}

async function readMerges(dataDir: string): Promise<readonly Merge[]> {
  try {
    const merges = JSON.parse(await readFile(join(dataDir, files.merges), 'utf8')) as readonly Merge[];
    return merges.filter((each) =>
      [each.file, each.name, each.dataDir, ...(each.paths ?? [])].every((field) => typeof field === 'string'),
    );
  } catch {
    return [];
  }
}

async function recordMerge(merge: Merge): Promise<void> {
  const others = (await readMerges(merge.dataDir)).filter(
    (each) => !isDeepStrictEqual({ ...each, paths: merge.paths }, merge),
  );
  await writeDurably(join(merge.dataDir, files.merges), formatJson([...others, merge]));
}

async function readEntries(source: string | undefined, dataDir: string): Promise<Required<Kubeconfig>> {
  const path = source ?? join(dataDir, files.adminKubeconfig);
  const identity = await readIdentity(path, source === undefined ? CLUSTER_NAME : undefined);
  if (identity?.server !== undefined && identity.ca !== '') return uniqueKubeconfig(identity.server, identity);
  if (source !== undefined) throw new UsageError(`${source} is not a readable copy of a cluster's admin.kubeconfig`);
  throw existsSync(path) ? damagedCredentials(path) : new NotRunningError(`no cluster found in ${dataDir}`);
}

const listedFiles = ({ env, cwd }: CommandContext): readonly string[] =>
  (env['KUBECONFIG'] ?? '').split(delimiter).flatMap((each) => (each === '' ? [] : resolve(cwd, each)));

/** The files that kubectl would read, without those that a cluster rewrites and deletes. */
function userFiles({ source, target }: KubeconfigRequest, context: CommandContext): readonly string[] {
  const { env, cwd, remark } = context;
  const isOfCluster = (path: string): boolean =>
    path === source || (basename(path) === files.adminKubeconfig && existsSync(join(dirname(path), files.adminPem)));
  if (target !== undefined && isOfCluster(target))
    throw new UsageError(`--kubeconfig: ${target} is a cluster's own file; choose another`);
  if (target !== undefined) return [target];
  const listed = listedFiles(context);
  for (const path of listed.filter(isOfCluster))
    remark(`warning: skipped ${path}, which is a cluster's own file; take it out of KUBECONFIG`);
  const own = listed.filter((each) => !isOfCluster(each));
  if (own.length > 0) return own;
  const home = env['HOME'] || env['USERPROFILE'];
  if (!home) throw new UsageError('neither KUBECONFIG nor HOME is set; name a file with --kubeconfig');
  return [resolve(cwd, home, '.kube', 'config')];
}

async function merge(
  entries: Required<Kubeconfig>,
  request: KubeconfigRequest,
  context: CommandContext,
): Promise<void> {
  const name = entries['current-context'];
  const paths = userFiles(request, context);
  const all = await Promise.all(paths.map(async (path) => ({ path, ...(await readUserKubeconfig(path)) })));
  // kubectl changes an entry in the file that has it. Anything else goes to the first file that exists, or else to the last.
  const primary = paths.find((each) => existsSync(each)) ?? paths.at(-1) ?? '';
  const holder = all.find(({ config }) => config.clusters.some((each) => each.name === name));
  const file = holder?.path ?? primary;
  const existing = holder === undefined ? [] : contextsOf(holder.config, name);
  const contextName = existing.includes(name) ? name : (existing[0] ?? name);
  const update = async (path: string, change: (config: Kubeconfig) => Kubeconfig): Promise<void> => {
    if (request.source === undefined)
      await recordMerge({ file: path, name, paths, dataDir: await realpath(context.dataDir) });
    await updateUserKubeconfig(path, change);
  };
  await update(file, (config) => withEntries(config, existing.length > 0 ? { ...entries, contexts: [] } : entries));
  context.print(`merged the context ${contextName} into ${file}`);
  if (process.platform !== 'win32' && ((await stat(file)).mode & 0o044) !== 0)
    context.remark(`warning: other users may be able to read the admin's key; run: chmod 600 ${pathWord(file)}`);
  const previous = combined(all.map(({ config }) => config))['current-context'];
  if (!request.switchesContext || previous === contextName) return;
  await update(primary, (config) => ({ ...config, 'current-context': contextName }));
  context.print(`it is now the current context${previous === '' ? '' : `, instead of ${previous}`}`);
}

/** A file that cannot be read counts as empty. The error is reported if that file has to change. */
const readAll = async (paths: readonly string[]): Promise<readonly Kubeconfig[]> =>
  await Promise.all(
    paths.map(
      async (path) => (await readUserKubeconfig(path).catch(() => undefined))?.config ?? { clusters: [], contexts: [] },
    ),
  );

/**
 * Removes a cluster's entries from `targets`. It selects no other context, because the next command would go to that cluster.
 * @param paths the KUBECONFIG list that has the targets
 * @returns whether anything was removed
 */
async function remove(
  name: string,
  { targets, paths }: Readonly<Record<'targets' | 'paths', readonly string[]>>,
  { print }: CommandContext,
): Promise<boolean> {
  const before = await readAll(paths);
  let hasChanged = false;
  for (const [i, path] of paths.entries()) {
    const next = contextAfterRemoval(before, i, name);
    if (next !== undefined && next !== before[i]?.['current-context'])
      await updateUserKubeconfig(path, (config) => ({ ...config, 'current-context': next }));
    if (!targets.includes(path) || !(await updateUserKubeconfig(path, (config) => withoutEntries(config, name))))
      continue;
    print(`removed ${name} from ${path}`);
    hasChanged = true;
  }
  if (!hasChanged) return false;
  const { contexts, 'current-context': current } = combined(await readAll(paths));
  if (contexts.some((each) => each.name === current)) print(`the current context is ${current}`);
  else
    print(`no context is current${contexts.length === 0 ? '' : '; select one with: kubectl config use-context NAME'}`);
  return true;
}

export async function changeKubeconfig(request: KubeconfigRequest, context: CommandContext): Promise<void> {
  const entries = await readEntries(request.source, context.dataDir);
  if (request.action === 'merge') return await merge(entries, request, context);
  const name = entries['current-context'];
  const paths = userFiles(request, context);
  if (!(await remove(name, { targets: paths, paths }, context)))
    context.print(`nothing to remove: ${name} is not in ${paths.join(', ')}`);
}

/** For `naru reset`, which a kubeconfig that cannot be changed does not stop. */
export async function undoMerges(context: CommandContext): Promise<void> {
  const { dataDir } = context;
  for (const each of await readMerges(dataDir)) {
    const isInOriginal = (await readMerges(each.dataDir)).some((other) => isDeepStrictEqual(other, each));
    if (isInOriginal && (await realpath(each.dataDir)) !== (await realpath(dataDir))) continue;
    const paths = [listedFiles(context), each.paths].find((list) => list?.includes(each.file)) ?? [each.file];
    await remove(each.name, { targets: [each.file], paths }, context).catch((error: unknown) =>
      context.remark(
        `warning: ${messageOf(error)}\nRemove ${each.name} with kubectl config delete-context, delete-cluster and delete-user.`,
      ),
    );
  }
  await rm(join(dataDir, files.merges), { force: true });
}
