import { imageReferenceProblem, type Pod, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import { StartError } from '../../errors.ts';
import type { ObjectCache } from '../../object-cache.ts';
import { makeEnvironment } from '../../plan/environment.ts';
import { nonRootViolation } from '../../plan/security-context.ts';
import { readEnvironmentObjects } from '../../pod/environment-objects.ts';
import { ImagePuller } from '../../pod/image-puller.ts';
import type { PodRecorder } from '../../pod/pod-events.ts';
import type { ContainerImages, ContainerRequest, PodSetup, RuntimeContainerConfig } from '../../pod/pod-setup.ts';
import { unresolvableRegistry, validateHollowAnnotations } from './hollow-life.ts';
import type { HollowRuntime } from './hollow-runtime.ts';

/** The user of every image. It is not root, so that `runAsNonRoot` without `runAsUser` passes. */
const IMAGE_UID = 65_532;

interface HollowPodSetupOptions {
  readonly runtime: Pick<HollowRuntime, 'follow' | 'forget'>;
  readonly objects: Pick<ObjectCache, 'configMap' | 'secret'>;
  readonly recorder: PodRecorder;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Refuses the containers that a real node would refuse because of their image name, environment or user. */
export class HollowPodSetup implements PodSetup {
  readonly #options: HollowPodSetupOptions;
  /** Gets only the images that fail, for its messages and its backoff. */
  readonly #puller: ImagePuller;

  constructor(options: HollowPodSetupOptions) {
    this.#options = options;
    const images = {
      imageStatus: async () => undefined,
      listImages: async () => [],
      async pullImage(name: string): Promise<never> {
        const lookup = `dial tcp: lookup ${unresolvableRegistry(name)}: no such host`;
        throw new Error(`failed to pull and unpack image ${JSON.stringify(name)}: ${lookup}`);
      },
    };
    const objects = { secret: async () => undefined };
    this.#puller = new ImagePuller({ images, objects, clock: options.clock, rootDir: undefined });
  }

  /** Applies the pod's current annotations to its containers. */
  beforeSync(pod: Stored<Pod>): void {
    const { runtime, recorder } = this.#options;
    if (!runtime.follow(pod)) return;
    const message = validateHollowAnnotations(pod);
    if (message !== undefined) recorder.event(pod, { type: 'Warning', reason: 'InvalidAnnotation', message });
  }

  async podRemoved(podUid: string): Promise<void> {
    this.#options.runtime.forget(podUid);
    this.#puller.forget(podUid);
  }

  async ensureImages({ pod, container, emit }: ContainerRequest): Promise<ContainerImages> {
    const { image: name = '', imagePullPolicy: policy } = container;
    if (imageReferenceProblem(name) === undefined && unresolvableRegistry(name) === undefined)
      return { image: { id: name, uid: IMAGE_UID }, volumes: new Map() };
    try {
      return { image: await this.#puller.ensure(pod, { name, policy }, emit), volumes: new Map() };
    } catch (error) {
      if (error instanceof StartError) emit({ type: 'Warning', reason: 'Failed', message: `Error: ${error.reason}` });
      throw error;
    }
  }

  async containerConfig(request: ContainerRequest, { image }: ContainerImages): Promise<RuntimeContainerConfig> {
    const { pod, container } = request;
    await this.#checkEnvironment(request);
    const problem = nonRootViolation(pod, container, image) ?? validateHollowAnnotations(pod);
    if (problem !== undefined) throw new Error(problem);
    return { envs: [], mounts: [], annotations: {} };
  }

  /** @throws StartError if a ConfigMap, a Secret or a key is missing */
  async #checkEnvironment({ pod, container }: ContainerRequest): Promise<void> {
    const { objects, signal } = this.#options;
    // An env file would be written by an init container, and none runs.
    const env = (container.env ?? []).filter(
      ({ valueFrom }) => (valueFrom?.configMapKeyRef ?? valueFrom?.secretKeyRef) !== undefined,
    );
    if (env.length === 0 && container.envFrom === undefined) return;
    const found = await readEnvironmentObjects(objects, { pod, container, signal });
    const facts = { ...found, pod, podIPs: [], hostIPs: [], allocatable: {}, services: [], fileValue: () => undefined };
    makeEnvironment(facts, { ...container, env });
  }
}
