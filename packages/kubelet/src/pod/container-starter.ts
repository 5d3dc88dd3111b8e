import { messageOf, unlessAborted, type Logger } from '@naru/component';
import { StartError } from '../errors.ts';
import { expandCommand } from '../plan/environment.ts';
import { containerHash, specOf } from '../plan/pod-spec.ts';
import { sidecarAnnotation } from '../plan/restored-pod.ts';
import {
  annotations,
  labels,
  type ContainerConfig,
  type PodSandboxConfig,
  type RuntimeService,
} from '../runtime-service.ts';
import type { ContainerKiller } from './container-killer.ts';
import type { Hooks } from './lifecycle-hooks.ts';
import { startFailure } from './pod-events.ts';
import { podLabels, type PodSandboxes } from './pod-sandboxes.ts';
import type { ContainerImages, ContainerRequest, ContainerSetup } from './pod-setup.ts';

interface ContainerStarterOptions {
  readonly runtime: RuntimeService;
  readonly setup: ContainerSetup;
  readonly sandboxes: Pick<PodSandboxes, 'config'>;
  readonly killer: Pick<ContainerKiller, 'kill'>;
  readonly hooks: Hooks;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** Starts one container in upstream's steps and with its events: pull, create, start, postStart hook. */
export class ContainerStarter {
  readonly #options: ContainerStarterOptions;

  constructor(options: ContainerStarterOptions) {
    this.#options = options;
  }

  /**
   * @param terminating aborts when the pod starts to terminate, which ends the wait for a postStart hook
   * @throws StartError with the waiting reason of the container
   */
  async start(request: ContainerRequest, terminating: AbortSignal): Promise<void> {
    const { runtime, setup, sandboxes } = this.#options;
    const { pod, sandbox, emit } = request;
    const sandboxConfig = sandboxes.config(pod, sandbox.metadata.attempt);
    const id = await this.#create(request, await setup.ensureImages(request, sandboxConfig), sandboxConfig);
    try {
      await runtime.startContainer(id);
    } catch (error) {
      throw startFailure(emit, 'RunContainerError', error);
    }
    emit({ type: 'Normal', reason: 'Started', message: 'Container started' });
    await this.#postStart(request, id, terminating);
  }

  async #create(request: ContainerRequest, images: ContainerImages, sandboxConfig: PodSandboxConfig): Promise<string> {
    const { runtime, logger } = this.#options;
    const { pod, sandbox, container, emit } = request;
    let config: ContainerConfig;
    try {
      config = await this.#config(request, images);
    } catch (error) {
      if (error instanceof StartError && error.cause !== undefined)
        logger.warn(
          { err: error.cause, podUid: pod.metadata.uid, container: container.name },
          'failed to generate container config',
        );
      throw startFailure(emit, 'CreateContainerConfigError', error);
    }
    try {
      const id = await runtime.createContainer(sandbox.id, config, sandboxConfig);
      emit({ type: 'Normal', reason: 'Created', message: 'Container created' });
      return id;
    } catch (error) {
      throw startFailure(emit, 'CreateContainerError', error);
    }
  }

  async #config(request: ContainerRequest, images: ContainerImages): Promise<ContainerConfig> {
    const { pod, container, attempt } = request;
    const { lifecycle } = container;
    const config = await this.#options.setup.containerConfig(request, images);
    return {
      ...config,
      metadata: { name: container.name, attempt },
      image: container.image ?? '',
      imageRef: images.image.id,
      command: expandCommand(container.command, config.envs),
      args: expandCommand(container.args, config.envs),
      workingDir: container.workingDir ?? '',
      labels: { ...podLabels(pod), [labels.containerName]: container.name },
      annotations: {
        ...config.annotations,
        [annotations.containerHash]: containerHash(container),
        [annotations.podTerminationGracePeriod]: String(specOf(pod).terminationGracePeriodSeconds ?? 30),
        ...(lifecycle?.preStop === undefined
          ? {}
          : { [annotations.preStopHandler]: JSON.stringify(lifecycle.preStop) }),
        ...(container.ports === undefined ? {} : { [annotations.containerPorts]: JSON.stringify(container.ports) }),
        ...sidecarAnnotation(pod, container),
      },
      logPath: `${container.name}/${attempt}.log`,
      ...(container.stdin === true ? { stdin: true, stdinOnce: container.stdinOnce === true } : {}),
      ...(container.tty === true ? { tty: true } : {}),
      ...(lifecycle?.stopSignal === undefined ? {} : { stopSignal: lifecycle.stopSignal }),
    };
  }

  async #postStart(request: ContainerRequest, containerId: string, terminating: AbortSignal): Promise<void> {
    const { runtime, hooks, killer } = this.#options;
    const { pod, container, sandbox, emit } = request;
    const handler = container.lifecycle?.postStart;
    if (handler === undefined) return;
    const signal = AbortSignal.any([terminating, this.#options.signal]);
    try {
      await unlessAborted(hooks.run(handler, { pod, container, containerId, podIP: sandbox.ip }, { signal }), signal);
    } catch (error) {
      if (signal.aborted) return;
      emit({ type: 'Warning', reason: 'FailedPostStartHook', message: 'PostStartHook failed' });
      const status = await runtime.containerStatus(containerId);
      const graceSeconds = specOf(pod).terminationGracePeriodSeconds ?? 30;
      await killer.kill({ pod, status, message: 'FailedPostStartHook', graceSeconds, podIP: sandbox.ip });
      throw new StartError('PostStartHookError', messageOf(error), { cause: error });
    }
  }
}
