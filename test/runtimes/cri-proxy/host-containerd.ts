import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { removeCgroup, removeTree, unmountTree } from '@naru/node';
import { eventually } from '@naru/testkit';
import { CriClient } from '../../../packages/kubelet/src/runtime/cri/cri-client.ts';
import { ContainerRuntimes } from '../../../packages/naru/src/host/containerd/container-runtimes.ts';
import { killStrayContainers } from '../../../packages/naru/src/host/containerd/stray-containers.ts';
import { findCniPluginDir } from '../../../packages/naru/src/host/requirements.ts';
import { pauseImageName } from '../../../packages/naru/src/spec/host-runtime.ts';
import { forwardTo, type Forward } from './cri-proxy.ts';

export interface Sandbox {
  readonly id: string;
  readonly state: string;
  readonly metadata: { readonly name: string; readonly attempt: number };
}

/** A containerd that a machine runs before naru is started. It has a sandbox image and the stock CNI plugins, but no CNI configuration or template. */
export class HostContainerd implements AsyncDisposable {
  readonly socket: string;
  readonly cniConfDir: string;
  readonly call: Forward;
  readonly #place: { readonly runFolder: string; readonly cgroup: string };
  readonly #client: CriClient;
  readonly #process: ChildProcess;

  private constructor(dir: string, namespace: string) {
    const runFolder = `/run/${namespace}-containerd`;
    this.#place = { runFolder, cgroup: `/${basename(runFolder)}` };
    this.socket = join(runFolder, 'containerd.sock');
    this.cniConfDir = join(dir, 'cni');
    this.#client = new CriClient(this.socket);
    this.call = forwardTo(this.#client);
    const command = [`--net=/run/netns/${namespace}`, 'containerd', '--config', join(dir, 'config.toml')];
    this.#process = spawn('nsenter', command, { stdio: 'ignore' });
  }

  /** @param insecure the registries that it reaches over plain HTTP */
  static async start(dir: string, namespace: string, insecure: readonly string[]): Promise<HostContainerd> {
    const place = { containerdDir: dir, runFolder: `/run/${namespace}-containerd`, bridge: 'unused' };
    const options = { plugins: findCniPluginDir() ?? '', registries: { insecure } };
    await using _importing = await ContainerRuntimes.prepare([place], { ...options, print: console.log });
    const config = join(dir, 'config.toml');
    const stockConfig = readFileSync(config, 'utf8')
      .replace(/^\s*conf_template = .*$/mu, '')
      .replace(/bin_dir = .*/u, `bin_dir = "${options.plugins}"`);
    writeFileSync(config, stockConfig);
    const containerd = new HostContainerd(dir, namespace);
    await eventually(async () => (await containerd.images()).includes(pauseImageName), { deadlineMs: 60_000 });
    return containerd;
  }

  async images(): Promise<readonly string[]> {
    const { images } = await this.call<{ images: { repoTags: string[] }[] }>('ListImages', {});
    return images.flatMap(({ repoTags }) => repoTags).toSorted();
  }

  async sandboxes(): Promise<readonly Sandbox[]> {
    return (await this.call<{ items: Sandbox[] }>('ListPodSandbox', {})).items;
  }

  /** Runs a pod as another kubelet would. */
  async runForeignPod(name: string): Promise<{ readonly podSandboxId: string }> {
    const metadata = { name, namespace: 'kube-system', uid: name };
    const linux = { cgroupParent: this.#place.cgroup, securityContext: { namespaceOptions: { network: 'NODE' } } };
    return await this.call('RunPodSandbox', { config: { metadata, labels: { 'io.kubernetes.pod.uid': name }, linux } });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { id: podSandboxId } of await this.sandboxes())
      await this.call('RemovePodSandbox', { podSandboxId }).catch(() => undefined);
    this.#client[Symbol.dispose]();
    this.#process.kill();
    await once(this.#process, 'exit');
    await killStrayContainers(this.#place);
    removeCgroup(this.#place.cgroup);
    await unmountTree(this.#place.runFolder);
    await removeTree(this.#place.runFolder);
  }
}
