import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Pod } from '@naru/api';
import { silentLogger, systemClock } from '@naru/component';
import { containerSecurityContext, sandboxSecurityContext } from '../../packages/kubelet/src/plan/security-context.ts';
import { openRuntime, type OpenedRuntime } from '../../packages/kubelet/src/runtime/open-runtime.ts';
import type { PodSandboxConfig } from '../../packages/kubelet/src/runtime-service.ts';

const security = { userNamespace: { mode: 'NODE' }, seccompProfileRoot: '', image: { id: '' } } as const;

interface CriPodsOptions {
  readonly dir: string;
  readonly socket: string;
  readonly image: string;
}

/** Pods as a kubelet asks for them, without one: a sandbox, and a container in it. */
export class CriPods implements AsyncDisposable {
  readonly #options: CriPodsOptions;
  readonly #opened: OpenedRuntime;
  readonly #sandboxes: string[] = [];
  #count = 0;

  private constructor(options: CriPodsOptions, opened: OpenedRuntime) {
    this.#options = options;
    this.#opened = opened;
  }

  static async open(options: CriPodsOptions): Promise<CriPods> {
    const opened = openRuntime('remote', {
      rootDir: join(options.dir, 'cri'),
      nodeName: 'bench',
      nodeIP: '127.0.0.1',
      path: '',
      runtimeVersion: '0.0.0',
      containerRuntimeEndpoint: `unix://${options.socket}`,
      clock: systemClock,
      logger: silentLogger(),
    });
    await opened.start();
    await opened.available;
    return new CriPods(options, opened);
  }

  /**
   * @param securedAs the pod whose security contexts apply: the sandbox's seccomp profile, namespaces and masked paths
   * @returns how long it took until all ran, in milliseconds
   */
  async start(count: number, securedAs?: Pod): Promise<number> {
    const configs = Array.from({ length: count }, () => this.#config(securedAs));
    for (const { logDirectory } of configs) await mkdir(logDirectory, { recursive: true });
    const startedMs = performance.now();
    await Promise.all(configs.map(async (config) => await this.#run(config, securedAs)));
    return performance.now() - startedMs;
  }

  #config(pod: Pod | undefined): PodSandboxConfig {
    const uid = `bench-${process.pid}-${++this.#count}`;
    return {
      metadata: { name: uid, uid, namespace: 'default', attempt: 0 },
      hostname: uid,
      logDirectory: join(this.#options.dir, 'logs', uid),
      labels: { 'io.kubernetes.pod.uid': uid },
      annotations: {},
      hostNetwork: false,
      ...(pod && { linux: { cgroupParent: '', sysctls: {}, securityContext: sandboxSecurityContext(pod, security) } }),
    };
  }

  async #run(config: PodSandboxConfig, pod: Pod | undefined): Promise<void> {
    const { runtime } = this.#opened;
    const sandbox = await runtime.runPodSandbox(config);
    this.#sandboxes.push(sandbox);
    const container = {
      metadata: { name: 'main', attempt: 0 },
      image: this.#options.image,
      command: ['sleep', '3600'],
      args: [],
      workingDir: '',
      envs: [],
      mounts: [],
      labels: { ...config.labels, 'io.kubernetes.container.name': 'main' },
      annotations: {},
      logPath: 'main.log',
      ...(pod && {
        linux: { resources: {}, securityContext: containerSecurityContext(pod, { name: 'main' }, security) },
      }),
    };
    await runtime.startContainer(await runtime.createContainer(sandbox, container, config));
  }

  async removeAll(): Promise<void> {
    const { runtime } = this.#opened;
    await Promise.all(
      this.#sandboxes.splice(0).map(async (each) => {
        await runtime.stopPodSandbox(each);
        await runtime.removePodSandbox(each);
      }),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.removeAll();
    await this.#opened.runtime[Symbol.asyncDispose]();
  }
}
