/**
 * Kills containers that remain after a node's pods were stopped and its containerd has exited. CRI does not list them: they are
 * sandboxes whose creation was interrupted, or containers started with `ctr`.
 */
import { globSync, rmSync, statSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { slicePath, unmountTree } from '@naru/node';
import { processIds, readProcessFile, readProcessStat, sendSignal } from '@naru/node/processes';
import { namespaceFile } from '../../spec/container-network.ts';

const POLL_MS = 50;
const TIMEOUT_MS = 10_000;

interface Nodes {
  /** The directory that contains the nodes' containerd sockets. */
  readonly runFolder: string;
  /** The cgroup that contains the nodes' pods. */
  readonly cgroup: string;
}

function isShim(pid: number, { runFolder }: Nodes): boolean {
  const [program = '', ...args] = readProcessFile(pid, 'cmdline').split('\0');
  if (!program.includes('containerd-shim') || !args.some((each) => each.startsWith(`${runFolder}/`))) return false;
  // Compare inodes too: a node in a container on this host may have a run directory with the same path.
  try {
    const [own, its] = [statSync(runFolder), statSync(`/proc/${pid}/root${runFolder}`)];
    return own.dev === its.dev && own.ino === its.ino;
  } catch {
    return false;
  }
}

function isInPod(pid: number, { cgroup }: Nodes): boolean {
  const own = readProcessFile(pid, 'cgroup');
  return (
    [cgroup, slicePath(cgroup)].some((each) => own.includes(`:${each}/`)) && readProcessFile(pid, 'cmdline') !== ''
  );
}

/**
 * The network namespaces of these nodes' sandboxes, read from their OCI specs, because all runtimes on the host share /run/netns.
 */
async function podNamespaces({ runFolder }: Nodes): Promise<readonly string[]> {
  const names: string[] = [];
  for (const file of globSync('{,*/}state/io.containerd.runtime.v2.task/*/*/config.json', { cwd: runFolder })) {
    const spec = await readFile(join(runFolder, file), 'utf8').catch(() => '');
    names.push(...(/"type":"network","path":"(?:\/var)?\/run\/netns\/(cni-[\w-]+)"/u.exec(spec)?.slice(1) ?? []));
  }
  return names;
}

/** Kills the nodes' remaining containers and removes their network namespaces. */
export async function killStrayContainers(nodes: Nodes): Promise<void> {
  const namespaces = await podNamespaces(nodes);
  await killProcesses(nodes);
  for (const file of namespaces.map(namespaceFile)) {
    await unmountTree(file);
    await rm(file, { force: true });
  }
}

/** Kills the nodes' containerd shims, their children and every process in the pod cgroups, and waits for them to exit. */
async function killProcesses(nodes: Nodes): Promise<void> {
  for (let waited = 0; waited < TIMEOUT_MS; waited += POLL_MS) {
    const all = processIds();
    const shims = all.filter((pid) => isShim(pid, nodes));
    const isOfShim = (pid: number): boolean => shims.includes(readProcessStat(pid)?.parent ?? 0);
    const contained = all.filter((pid) => isInPod(pid, nodes) || isOfShim(pid));
    if (shims.length + contained.length === 0) return;
    // Delete each shim's socket individually, because all runtimes on the host share that directory.
    for (const pid of shims) {
      const [socket] =
        /\/run\/containerd\/s\/\w+/u.exec(
          readProcessFile(pid, 'cwd/address') + readProcessFile(pid, 'cwd/bootstrap.json'),
        ) ?? [];
      if (socket !== undefined) rmSync(socket, { force: true });
    }
    for (const pid of [...contained, ...shims]) sendSignal(pid, 'SIGKILL');
    await delay(POLL_MS);
  }
}
