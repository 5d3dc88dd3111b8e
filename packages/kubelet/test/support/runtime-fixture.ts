import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemClock, type Clock } from '@naru/component';
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { readProcessStat } from '@naru/node/processes';
import { parseLogEntry } from '../../src/log/cri-log.ts';
import { LoopbackNetwork } from '../../src/runtime/process/loopback-network.ts';
import { isAlive } from '../../src/runtime/process/proc-stat.ts';
import { ProcessRuntime } from '../../src/runtime/process/process-runtime.ts';
import type { ContainerConfig, PodSandboxConfig } from '../../src/runtime-service.ts';
import { VolumeAccess } from '../../src/volume/access/volume-access.ts';

export const PATH = '/usr/local/bin:/usr/bin:/bin';

/** Process runtimes in a directory that is removed when the test ends. Runtimes with the same name share their state. */
export function runtimeFixture(t: Test) {
  const dir = mkdtempSync(join(tmpdir(), 'kubelet-runtime-'));
  t.teardown(() => rmSync(dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 }));

  async function openRuntime(
    name: string,
    podCIDR = '127.99.1.0/24',
    { path = PATH, clock = systemClock }: { readonly path?: string; readonly clock?: Clock } = {},
  ) {
    const network = new LoopbackNetwork({ dir: join(dir, name, 'network') });
    network.setPodCIDR(podCIDR);
    const runtime = new ProcessRuntime({
      access: new VolumeAccess({ rootDir: dir, clock }),
      dir: join(dir, name),
      network,
      runtimeVersion: '0.0.0',
      nodeName: 'node-1',
      nodeIP: '127.0.0.1',
      path,
      dnsServer: '127.0.0.1:6446',
      clock,
      logger: silentLogger(),
    });
    await runtime.start();
    return { runtime, network };
  }

  function sandboxConfig(uid: string): PodSandboxConfig {
    return {
      metadata: { name: `pod-${uid}`, uid, namespace: 'default', attempt: 0 },
      hostname: `pod-${uid}`,
      logDirectory: join(dir, 'logs', uid),
      labels: { 'io.kubernetes.pod.uid': uid },
      annotations: {},
      hostNetwork: false,
    };
  }

  async function startContainer(runtime: ProcessRuntime, config: ContainerConfig, uid: string) {
    const sandbox = sandboxConfig(uid);
    const sandboxId = await runtime.runPodSandbox(sandbox);
    const id = await runtime.createContainer(sandboxId, config, sandbox);
    await runtime.startContainer(id);
    return { sandboxId, id, sandbox };
  }

  return { dir, openRuntime, sandboxConfig, startContainer };
}

export function containerConfig(script: string, change: Partial<ContainerConfig> = {}): ContainerConfig {
  return {
    metadata: { name: 'main', attempt: 0 },
    image: 'host',
    command: ['sh', '-c', script],
    args: [],
    workingDir: '',
    envs: [],
    mounts: [],
    labels: { 'io.kubernetes.pod.uid': 'x' },
    annotations: {},
    logPath: 'main/0.log',
    ...change,
  };
}

export async function exited(runtime: ProcessRuntime, id: string) {
  return await eventually(async () => {
    const status = await runtime.containerStatus(id);
    if (status.state !== 'CONTAINER_EXITED') throw new Error(status.state);
    return status;
  });
}

export function logLines(path: string): string[] {
  return readFileSync(path)
    .toString('latin1')
    .split('\n')
    .slice(0, -1)
    .map((line) => {
      const entry = parseLogEntry(Buffer.from(line, 'latin1'));
      return `${entry?.stream} ${entry?.partial === true ? 'P' : 'F'} ${entry?.content.toString()}`;
    });
}

/** The live processes whose environment contains `entry`. */
export function processesWith(entry: string): number[] {
  return readdirSync('/proc')
    .map(Number)
    .filter((pid) => {
      try {
        const stat = readProcessStat(pid);
        return stat !== undefined && isAlive(stat) && readFileSync(`/proc/${pid}/environ`, 'latin1').includes(entry);
      } catch {
        return false;
      }
    });
}
