import type { Container, Pod, Stored } from '@naru/api';
import type { Refusal } from '../plan/admit.ts';
import type {
  ContainerConfig,
  Image,
  ImageSpec,
  LinuxContainerResources,
  PodSandbox,
  PodSandboxConfig,
} from '../runtime-service.ts';
import type { EmitEvent } from './pod-events.ts';

/** A container that is about to be created. */
export interface ContainerRequest {
  readonly pod: Stored<Pod>;
  readonly sandbox: PodSandbox;
  readonly container: Container;
  /** The restart count. */
  readonly attempt: number;
  /** Host paths by volume name. */
  readonly volumes: ReadonlyMap<string, string>;
  readonly emit: EmitEvent;
}

export interface ContainerImages {
  readonly image: Image;
  /** The image volumes that the container mounts, by volume name. */
  readonly volumes: ReadonlyMap<string, ImageSpec>;
}

/** The fields of a container's config that depend on the runtime. */
export type RuntimeContainerConfig = Pick<
  ContainerConfig,
  'envs' | 'mounts' | 'annotations' | 'devices' | 'CDIDevices' | 'linux'
>;

export interface ContainerSetup {
  /** Pulls images as the pull policies require. @throws StartError */
  ensureImages(request: ContainerRequest, sandboxConfig: PodSandboxConfig): Promise<ContainerImages>;
  /** Also creates the host files and mounts that the config refers to. */
  containerConfig(request: ContainerRequest, images: ContainerImages): Promise<RuntimeContainerConfig>;
}

/** Hooks around a sandbox's life cycle. A runtime implements those that it needs. */
export interface SandboxSetup {
  /** Runs before a sandbox is created, and returns its runtime handler. Rejects if the runtime cannot run the pod. */
  selectHandler?(pod: Stored<Pod>): Promise<Pick<PodSandboxConfig, 'runtimeHandler'>>;
  /** Overrides fields of the sandbox's config. */
  sandboxConfig?(pod: Stored<Pod>): Partial<PodSandboxConfig>;
  /** Creates the resources that the sandbox's config refers to. */
  prepareSandbox?(pod: Stored<Pod>): Promise<void>;
  sandboxCreated?(pod: Stored<Pod>): void;
  /** Runs after the pod's last sandbox has been removed. */
  podRemoved?(podUid: string): Promise<void>;
}

export interface ResourceLimits {
  /** The pod's cgroup; '' if it has none. */
  parentOf(pod: Stored<Pod>): string;
  /** Sets the limits of the pod's cgroup to the larger of `pod` and `before`. */
  limit(pod: Stored<Pod>, before?: Stored<Pod>): Promise<void>;
  resources(pod: Stored<Pod>, container: Container): LinuxContainerResources;
}

/** Translates pods into the sandboxes and containers of one runtime. Each directory of runtime/ has an implementation. */
export interface PodSetup extends SandboxSetup, ContainerSetup {
  /** Rejects a pod at admission if it needs a feature that the runtime lacks. */
  refusal?(pod: Stored<Pod>): Refusal | undefined;
  /** Runs at the start of each sync of a pod that has not been deleted. */
  beforeSync?(pod: Stored<Pod>): void;
  /** Absent if the runtime enforces no limits. */
  readonly limits?: ResourceLimits | undefined;
}
