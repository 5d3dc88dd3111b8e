import { join } from 'node:path';
import type { ConfigMap, Container, Pod, Secret } from '@naru/api';
import { parseDuration } from '@naru/component';
import { messageOf, StartError } from '../errors.ts';
import { reachableApiService } from '../plan/api-endpoint.ts';
import type { ContainerToStart } from '../plan/compute-pod-actions.ts';
import type { DownwardFacts } from '../plan/downward-api.ts';
import { expandCommand, makeEnvironment, referencedObjects, type EnvironmentVariable } from '../plan/environment.ts';
import { containerHash, specOf } from '../plan/pod-spec.ts';
import { hollowProblem } from '../plan/hollow-life.ts';
import { handlerSupports } from '../plan/runtime-features.ts';
import { newestContainer } from '../plan/runtime-pod.ts';
import { nonRootViolation } from '../plan/security-context.ts';
import { sidecarAnnotation } from '../plan/restored-pod.ts';
import { hollowLifeAnnotation } from '../runtime/hollow/hollow-runtime.ts';
import {
  annotations,
  labels,
  type ContainerConfig,
  type Image,
  type ImageSpec,
  type Mount,
  type PodSandbox,
  type UserNamespace,
} from '../runtime-service.ts';
import type { ContainerKiller } from './container-killer.ts';
import { devicesOf, mountsOf, readOnlyVolumesOf } from './container-mounts.ts';
import { hookFailure } from './lifecycle-hooks.ts';
import { readFileWithin } from '../volume/sub-path.ts';
import { containerFieldPath, podFolder, podLabels, sandboxConfig, type PodContext } from './pod-context.ts';
import { readRuntimePod } from '../read-runtime-pod.ts';
import { terminationMessageMount } from './termination-message.ts';

/** Containers write such files, and the kubelet reads them whole. */
const ENV_FILE_BYTES_MAX = 1024 * 1024;

/** What a container is made of. */
interface Images {
  readonly image: Image;
  /** By the volumes that they are. */
  readonly volumes: ReadonlyMap<string, ImageSpec>;
}

interface StartRequest {
  readonly pod: Pod;
  readonly sandbox: PodSandbox;
  readonly container: Container;
  readonly start: ContainerToStart;
  /** Where each volume is on the host. */
  readonly volumes: ReadonlyMap<string, string>;
  /** Aborts when the pod is to end: a postStart hook is waited for no longer. */
  readonly ending: AbortSignal;
}

/** What the downward API may say of a pod on this node. */
export function downwardFacts(context: PodContext, pod: Pod, podIP: string): DownwardFacts {
  const allocatable = context.node()?.status?.allocatable ?? {};
  return { pod, podIP, hostIP: context.hostIP, allocatable };
}

/** Brings one container from nothing to running, in upstream's steps and with its events. */
export class ContainerStarter {
  readonly #context: PodContext;
  readonly #killer: ContainerKiller;

  constructor(context: PodContext, killer: ContainerKiller) {
    this.#context = context;
    this.#killer = killer;
  }

  /** @throws StartError with the waiting reason of the container */
  async start(request: StartRequest): Promise<void> {
    const volumes = await this.#ensureImageVolumes(request);
    const id = await this.#create(request, { image: await this.#ensureImage(request), volumes });
    try {
      await this.#context.runtime.startContainer(id);
    } catch (error) {
      throw this.#failed(request, 'RunContainerError', error);
    }
    this.#event(request, { type: 'Normal', reason: 'Started', message: `Started container ${request.container.name}` });
    await this.#postStart(request, id);
  }

  /** The images that the container mounts. Their pulls are the pod's events; that the container cannot start without one is its own. */
  async #ensureImageVolumes(request: StartRequest): Promise<ReadonlyMap<string, ImageSpec>> {
    const { linux, recorder } = this.#context;
    const { pod, container, sandbox } = request;
    const found = new Map<string, ImageSpec>();
    for (const { name, image } of specOf(pod).volumes ?? []) {
      if (linux === undefined || image === undefined) continue;
      if (container.volumeMounts?.some((mount) => mount.name === name) !== true) continue;
      const { reference = '', pullPolicy: policy } = image;
      try {
        const { id } = await linux.images.ensure(pod, { name: reference, policy }, (event) =>
          recorder.event(pod, event),
        );
        const { runtimeHandler = '' } = sandbox;
        const annotations = pod.metadata.annotations ?? {};
        found.set(name, { image: id, userSpecifiedImage: reference, runtimeHandler, annotations });
      } catch (error) {
        if (error instanceof StartError)
          this.#event(request, { type: 'Warning', reason: 'Failed', message: `Error: ${error.reason}` });
        throw error;
      }
    }
    return found;
  }

  async #ensureImage(request: StartRequest): Promise<Image> {
    const { images, linux } = this.#context;
    const { pod, container } = request;
    const image = container.image ?? '';
    if (linux !== undefined) {
      const wanted = { name: image, policy: container.imagePullPolicy };
      return await linux.images.ensure(pod, wanted, (event) => this.#event(request, event));
    }
    // The host's programs need no image; its name is a label for the reader.
    if (!this.#context.isHollow && (container.command?.length ?? 0) > 0) return { id: image };
    const present = await images.imageStatus(image);
    if (present !== undefined) {
      const message = `Container image ${JSON.stringify(image)} already present on machine`;
      this.#event(request, { type: 'Normal', reason: 'Pulled', message });
      return present;
    }
    const message = `Container image ${JSON.stringify(image)} is not present with pull policy of Never`;
    if (container.imagePullPolicy === 'Never') throw this.#failed(request, 'ErrImageNeverPull', new Error(message));
    try {
      await images.pullImage(image);
      return { id: image };
    } catch (error) {
      throw this.#failed(request, 'ErrImagePull', error);
    }
  }

  async #create(request: StartRequest, images: Images): Promise<string> {
    const { pod, sandbox, container } = request;
    let config: ContainerConfig;
    try {
      config = await this.#config(request, images);
    } catch (error) {
      if (error instanceof StartError && error.cause !== undefined)
        this.#context.logger.warn(
          { err: error.cause, podUid: pod.metadata.uid, container: container.name },
          'failed to generate container config',
        );
      throw this.#failed(request, 'CreateContainerConfigError', error);
    }
    try {
      const sandboxAttempt = sandbox.metadata.attempt;
      const { runtime } = this.#context;
      const id = await runtime.createContainer(sandbox.id, config, sandboxConfig(this.#context, pod, sandboxAttempt));
      this.#event(request, { type: 'Normal', reason: 'Created', message: `Created container: ${container.name}` });
      return id;
    } catch (error) {
      throw this.#failed(request, 'CreateContainerError', error);
    }
  }

  async #config(request: StartRequest, { image, volumes: images }: Images): Promise<ContainerConfig> {
    const { pod, sandbox, container, start, volumes } = request;
    const access = (await this.#context.devices?.prepare(pod, container)) ?? [];
    const environment = this.#context.isHollow
      ? []
      : withVariables(await this.#environment(request), Object.assign({}, ...access.map(({ envs }) => envs)));
    const values = new Map(environment.map(({ key, value }) => [key, value]));
    const { lifecycle } = container;
    const folder = podFolder(this.#context, pod);
    const { linux } = this.#context;
    const violation = this.#context.isHollow
      ? hollowProblem(pod, parseDuration)
      : linux === undefined
        ? undefined
        : nonRootViolation(pod, container, image);
    if (violation !== undefined) throw new Error(violation);
    const sources = { pod, places: volumes, images, readOnly: readOnlyVolumesOf(pod) };
    const ofPlugins = access.flatMap((each) => each.devices);
    const devices = this.#context.isHollow ? [] : [...devicesOf(container, sources), ...ofPlugins];
    const hosts = linux?.pods.hostsMount(pod, container, { podFolder: folder, podIP: sandbox.ip });
    const isolation = linux?.pods.container(pod, container, { image, targetId: await this.#target(request) });
    const { runtimeHandler = '' } = sandbox;
    const supportsRecursiveReadOnly = handlerSupports(
      this.#context.features(),
      runtimeHandler,
      'recursiveReadOnlyMounts',
    );
    const mounts = this.#context.isHollow
      ? []
      : [
          ...(await mountsOf(container, {
            ...sources,
            lookup: (name) => values.get(name),
            subPathDirectory: linux === undefined ? undefined : join(folder, 'volume-subpaths'),
            // What a process of the host mounts is not read-only anyway, which an event says.
            supportsRecursiveReadOnly: linux === undefined || supportsRecursiveReadOnly,
          })),
          // A process of the host finds a device as it finds a folder.
          ...(linux === undefined ? devices.map((each) => ({ ...each, readonly: false })) : []),
          ...access.flatMap((each) => each.mounts.map(({ readOnly, ...mount }) => ({ ...mount, readonly: readOnly }))),
          terminationMessageMount(folder, container, start.attempt),
          ...(hosts === undefined ? [] : [hosts]),
        ];
    return {
      metadata: { name: container.name, attempt: start.attempt },
      image: container.image ?? '',
      imageRef: image.id,
      command: expandCommand(container.command, environment),
      args: expandCommand(container.args, environment),
      workingDir: container.workingDir ?? '',
      envs: environment,
      mounts: ownedMounts(mounts, isolation?.securityContext.namespaceOptions.usernsOptions),
      ...(linux === undefined || devices.length === 0 ? {} : { devices }),
      labels: { ...podLabels(pod), [labels.containerName]: container.name },
      ...(access.some(({ cdiDevices }) => cdiDevices.length > 0)
        ? { CDIDevices: access.flatMap(({ cdiDevices }) => cdiDevices) }
        : {}),
      annotations: {
        ...Object.assign({}, ...access.map((each) => each.annotations)),
        [annotations.containerHash]: containerHash(container),
        ...(this.#context.isHollow ? hollowLifeAnnotation(pod, container) : {}),
        [annotations.podTerminationGracePeriod]: String(specOf(pod).terminationGracePeriodSeconds ?? 30),
        ...(lifecycle?.preStop === undefined
          ? {}
          : { [annotations.preStopHandler]: JSON.stringify(lifecycle.preStop) }),
        ...(container.ports === undefined ? {} : { [annotations.containerPorts]: JSON.stringify(container.ports) }),
        ...sidecarAnnotation(pod, container),
      },
      logPath: `${container.name}/${start.attempt}.log`,
      ...(container.stdin === true ? { stdin: true, stdinOnce: container.stdinOnce === true } : {}),
      ...(container.tty === true ? { tty: true } : {}),
      ...(lifecycle?.stopSignal === undefined ? {} : { stopSignal: lifecycle.stopSignal }),
      ...(isolation === undefined ? {} : { linux: isolation }),
    };
  }

  /** The container whose processes an ephemeral one asks to see. */
  async #target({ pod, container }: StartRequest): Promise<string | undefined> {
    const ephemeral = specOf(pod).ephemeralContainers?.find(({ name }) => name === container.name);
    const name = ephemeral?.targetContainerName ?? '';
    if (name === '') return undefined;
    const target = newestContainer(await readRuntimePod(this.#context.runtime, pod.metadata.uid ?? ''), name);
    if (target === undefined) throw new Error(`unable to find target container ${name}`);
    return target.id;
  }

  async #environment({ pod, container, sandbox, volumes }: StartRequest): Promise<readonly EnvironmentVariable[]> {
    const { objects, services: known } = this.#context;
    const { namespace = '', uid = '' } = pod.metadata;
    const configMaps = new Map<string, ConfigMap | undefined>();
    const secrets = new Map<string, Secret | undefined>();
    const references = referencedObjects({ ...pod, spec: { containers: [container] } });
    for (const name of references.configMaps)
      configMaps.set(name, await objects.configMap({ namespace, uid }, name, this.#context.signal));
    for (const name of references.secrets)
      secrets.set(name, await objects.secret({ namespace, uid }, name, this.#context.signal));
    const master = known.get('default', 'kubernetes');
    const near = known.list(namespace).filter((each) => each !== master);
    return makeEnvironment(
      {
        ...downwardFacts(this.#context, pod, sandbox.ip),
        services: master === undefined ? near : [...near, reachableApiService(master, this.#context.directApiAccess)],
        configMap: (name) => configMaps.get(name),
        secret: (name) => secrets.get(name),
        file: (volumeName, path) => {
          const place = volumes.get(volumeName);
          if (place === undefined) throw new Error(`volume ${volumeName} not found`);
          return readFileWithin(place, path, ENV_FILE_BYTES_MAX);
        },
      },
      container,
    );
  }

  async #postStart(request: StartRequest, containerId: string): Promise<void> {
    const { container, sandbox } = request;
    const handler = container.lifecycle?.postStart;
    if (handler === undefined || this.#context.isHollow) return;
    try {
      const signal = AbortSignal.any([request.ending, this.#context.signal]);
      const hook = this.#context.hooks.run(handler, { container, containerId, podIP: sandbox.ip }, { signal });
      await Promise.race([hook, aborted(signal)]);
    } catch (error) {
      if (request.ending.aborted || this.#context.signal.aborted) return;
      const message = hookFailure(handler, error);
      this.#event(request, { type: 'Warning', reason: 'FailedPostStartHook', message: `PostStartHook failed` });
      const status = await this.#context.runtime.containerStatus(containerId);
      const graceSeconds = specOf(request.pod).terminationGracePeriodSeconds ?? 30;
      await this.#killer.kill({
        pod: request.pod,
        status,
        message: 'FailedPostStartHook',
        graceSeconds,
        podIP: sandbox.ip,
      });
      throw new StartError('PostStartHookError', message, { cause: error });
    }
  }

  #failed(request: StartRequest, reason: StartError['reason'], error: unknown): StartError {
    const failure = error instanceof StartError ? error : new StartError(reason, messageOf(error), { cause: error });
    this.#event(request, { type: 'Warning', reason: 'Failed', message: `Error: ${failure.message}` });
    return failure;
  }

  #event(
    { pod, container }: StartRequest,
    note: { readonly type: 'Normal' | 'Warning'; readonly reason: string; readonly message: string },
  ): void {
    this.#context.recorder.event(pod, note, { fieldPath: containerFieldPath(pod, container.name) });
  }
}

/** In a pod that has users of its own, files belong to those whose IDs they have on the node. */
function ownedMounts(mounts: readonly Mount[], { uids, gids }: Partial<UserNamespace> = {}): readonly Mount[] {
  if (uids === undefined || gids === undefined) return mounts;
  return mounts.map((mount) => ({ ...mount, uidMappings: uids, gidMappings: gids }));
}

/** Variables of plugins come before those of the same name. */
function withVariables(
  environment: readonly EnvironmentVariable[],
  more: Readonly<Record<string, string>>,
): readonly EnvironmentVariable[] {
  const own = environment.filter(({ key }) => more[key] === undefined);
  return [...own, ...Object.entries(more).map(([key, value]) => ({ key, value }))];
}

async function aborted(signal: AbortSignal): Promise<void> {
  await new Promise<void>((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
