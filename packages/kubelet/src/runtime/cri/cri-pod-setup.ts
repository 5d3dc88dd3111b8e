import { join } from 'node:path';
import { runtimeClasses, type Pod, type Stored } from '@naru/api';
import type { Client } from '@naru/client';
import { unlessAborted } from '@naru/component';
import { isAppArmorEnabled } from '@naru/node';
import { StartError } from '../../errors.ts';
import { refuseAppArmor, type Refusal } from '../../plan/admit.ts';
import { hasLimits } from '../../plan/linux-resources.ts';
import { specOf } from '../../plan/pod-spec.ts';
import { handlerSupports, refuseGroupsPolicy, userNamespaceProblem } from '../../plan/runtime-features.ts';
import { newestContainer } from '../../plan/runtime-pod.ts';
import { nonRootViolation } from '../../plan/security-context.ts';
import type { ContainerInputs } from '../../pod/container-inputs.ts';
import type { ImagePuller } from '../../pod/image-puller.ts';
import type { LinuxPods } from '../../pod/linux-pods.ts';
import type { PodRecorder } from '../../pod/pod-events.ts';
import type {
  ContainerImages,
  ContainerRequest,
  PodSetup,
  ResourceLimits,
  RuntimeContainerConfig,
} from '../../pod/pod-setup.ts';
import { readRuntimePod } from '../../read-runtime-pod.ts';
import {
  sandboxIPs,
  type ImageSpec,
  type Mount,
  type PodSandboxConfig,
  type RuntimeFeatures,
  type RuntimeService,
  type UserNamespace,
} from '../../runtime-service.ts';

interface CriPodSetupOptions {
  readonly runtime: RuntimeService;
  readonly features: () => RuntimeFeatures;
  readonly linux: LinuxPods;
  /** Asks the runtime for its cgroup driver again if it has restarted, which the status poll may not have noticed yet. */
  readonly refreshDriver?: () => Promise<void>;
  readonly puller: ImagePuller;
  readonly inputs: ContainerInputs;
  readonly client: Client;
  readonly recorder: PodRecorder;
  readonly podsDir: string;
  readonly signal: AbortSignal;
}

/** Sets up pods for a CRI runtime: image pulls, RuntimeClass, security contexts and the pod's cgroup. */
export class CriPodSetup implements PodSetup {
  readonly limits: ResourceLimits | undefined;
  readonly #options: CriPodSetupOptions;

  constructor(options: CriPodSetupOptions) {
    this.#options = options;
    const { cgroups } = options.linux;
    this.limits = cgroups.areEnabled ? cgroups : undefined;
  }

  refusal(pod: Stored<Pod>): Refusal | undefined {
    return refuseGroupsPolicy(pod, this.#options.features()) ?? (isAppArmorEnabled() ? undefined : refuseAppArmor(pod));
  }

  async selectHandler(pod: Stored<Pod>): Promise<Pick<PodSandboxConfig, 'runtimeHandler'>> {
    const { client, features, signal } = this.#options;
    const { runtimeClassName = '' } = specOf(pod);
    const found = runtimeClassName === '' ? undefined : await client.get(runtimeClasses, runtimeClassName, { signal });
    const problem = userNamespaceProblem(pod, features(), found?.handler ?? '');
    if (problem !== undefined) throw new Error(problem);
    return found === undefined ? {} : { runtimeHandler: found.handler };
  }

  sandboxConfig(pod: Stored<Pod>): Partial<PodSandboxConfig> {
    return this.#options.linux.sandbox(pod);
  }

  async prepareSandbox(pod: Stored<Pod>): Promise<void> {
    await this.#options.refreshDriver?.();
    await this.limits?.limit(pod);
  }

  sandboxCreated(pod: Stored<Pod>): void {
    if (this.limits !== undefined || !hasLimits(pod)) return;
    const message = 'this node does not enforce resources.limits, because it has no writable cgroups';
    this.#options.recorder.event(pod, { type: 'Warning', reason: 'NotEnforced', message });
  }

  async podRemoved(podUid: string): Promise<void> {
    await this.#options.linux.cgroups.remove(podUid);
    this.#options.puller.forget(podUid);
  }

  async ensureImages(request: ContainerRequest, sandboxConfig: PodSandboxConfig): Promise<ContainerImages> {
    const { puller, recorder, signal } = this.#options;
    const { pod, container, emit } = request;
    const ensure = async (): Promise<ContainerImages> => {
      try {
        const volumes = await this.#ensureImageVolumes(request, sandboxConfig);
        const wanted = { name: container.image ?? '', policy: container.imagePullPolicy, sandboxConfig };
        return { image: await puller.ensure(pod, wanted, emit), volumes };
      } catch (error) {
        await puller.reportMissingSecrets(pod, (event) => recorder.event(pod, event));
        throw error;
      }
    };
    try {
      // A pull can take minutes, and must not delay the kubelet's shutdown.
      return await unlessAborted(ensure(), signal);
    } catch (error) {
      if (error instanceof StartError) emit({ type: 'Warning', reason: 'Failed', message: `Error: ${error.reason}` });
      throw error;
    }
  }

  async containerConfig(request: ContainerRequest, images: ContainerImages): Promise<RuntimeContainerConfig> {
    const { linux, features, podsDir } = this.#options;
    const { pod, container, sandbox } = request;
    const { image } = images;
    const inputs = await this.#options.inputs.resolve(request);
    const violation = nonRootViolation(pod, container, image);
    if (violation !== undefined) throw new Error(violation);
    const hosts = linux.hostsMount(pod, container, {
      podDir: join(podsDir, pod.metadata.uid),
      podIPs: sandboxIPs(sandbox),
    });
    const isolation = linux.container(pod, container, { image, targetId: await this.#targetId(request) });
    const { volumeMounts, otherMounts, devices } = await inputs.prepareMounts({
      images: images.volumes,
      bindsSubPaths: true,
      supportsRecursiveReadOnly: handlerSupports(features(), sandbox.runtimeHandler ?? '', 'recursiveReadOnlyMounts'),
    });
    const mounts = [...volumeMounts, ...otherMounts, ...(hosts === undefined ? [] : [hosts])];
    return {
      ...inputs.config,
      mounts: idMapped(mounts, isolation.securityContext.namespaceOptions.usernsOptions),
      ...(devices.length === 0 ? {} : { devices }),
      linux: isolation,
    };
  }

  /** Pulls the image volumes that the container mounts. Their events are recorded on the pod. */
  async #ensureImageVolumes(
    request: ContainerRequest,
    sandboxConfig: PodSandboxConfig,
  ): Promise<ReadonlyMap<string, ImageSpec>> {
    const { puller, recorder } = this.#options;
    const { pod, container, sandbox } = request;
    const found = new Map<string, ImageSpec>();
    for (const { name, image } of specOf(pod).volumes ?? []) {
      if (image === undefined || container.volumeMounts?.some((mount) => mount.name === name) !== true) continue;
      const { reference = '', pullPolicy: policy } = image;
      const wanted = { name: reference, policy, sandboxConfig };
      const { id } = await puller.ensure(pod, wanted, (event) => recorder.event(pod, event));
      const { runtimeHandler = '' } = sandbox;
      const annotations = pod.metadata.annotations ?? {};
      found.set(name, { image: id, userSpecifiedImage: reference, runtimeHandler, annotations });
    }
    return found;
  }

  /** The container whose PID namespace an ephemeral container joins. */
  async #targetId({ pod, container }: ContainerRequest): Promise<string | undefined> {
    const ephemeral = specOf(pod).ephemeralContainers?.find(({ name }) => name === container.name);
    const name = ephemeral?.targetContainerName ?? '';
    if (name === '') return undefined;
    const target = newestContainer(await readRuntimePod(this.#options.runtime, pod.metadata.uid), name);
    if (target === undefined) throw new Error(`unable to find target container ${name}`);
    return target.id;
  }
}

/** In a pod with a user namespace, mounts are ID-mapped so that files keep their owners. */
function idMapped(mounts: readonly Mount[], { uids, gids }: Partial<UserNamespace> = {}): readonly Mount[] {
  if (uids === undefined || gids === undefined) return mounts;
  return mounts.map((mount) => ({ ...mount, uidMappings: uids, gidMappings: gids }));
}
