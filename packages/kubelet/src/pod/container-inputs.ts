import { join } from 'node:path';
import { namespaceOf, type Pod, type Service, type Stored } from '@naru/api';
import type { Lister } from '@naru/client';
import type { DeviceManager } from '../devices/device-manager.ts';
import type { DraManager } from '../dra/dra-manager.ts';
import type { ObjectCache } from '../object-cache.ts';
import { reachableApiService, type DirectApiAccess } from '../plan/api-endpoint.ts';
import type { DownwardFacts } from '../plan/downward-api.ts';
import { makeEnvironment, type EnvironmentVariable } from '../plan/environment.ts';
import { sandboxIPs, type Device, type ImageSpec, type Mount } from '../runtime-service.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';
import { devicesOf, mountsOf, readOnlyVolumesOf } from './container-mounts.ts';
import { readEnvironmentFiles } from './environment-files.ts';
import { readEnvironmentObjects } from './environment-objects.ts';
import type { NodeMounts } from './node-mounts.ts';
import type { ContainerRequest, RuntimeContainerConfig } from './pod-setup.ts';
import { sharedHostPathWarnings } from './shared-host-paths.ts';
import { terminationMessageMount } from './termination-message.ts';

interface ContainerInputsOptions {
  readonly access: VolumeAccess;
  readonly objects: Pick<ObjectCache, 'configMap' | 'secret'>;
  readonly services: Lister<Service>;
  readonly devices: Pick<DeviceManager, 'prepare'> | undefined;
  readonly dra?: Pick<DraManager, 'cdiDevices'> | undefined;
  readonly downwardFacts: (pod: Stored<Pod>, podIPs: readonly string[]) => DownwardFacts;
  readonly directApiAccess?: DirectApiAccess | undefined;
  /** Undefined if the runtime mounts nothing. */
  readonly nodeMounts?: NodeMounts | undefined;
  readonly warnsOfSharedHostPaths?: boolean | undefined;
  readonly podsDir: string;
  readonly signal: AbortSignal;
}

interface MountOptions {
  /** Image volumes by name. */
  readonly images: ReadonlyMap<string, ImageSpec>;
  /** Whether subPaths are bind-mounted. Otherwise they are resolved to a host path. */
  readonly bindsSubPaths: boolean;
  readonly supportsRecursiveReadOnly: boolean;
}

interface ResolvedInputs {
  readonly config: Pick<RuntimeContainerConfig, 'envs' | 'annotations' | 'CDIDevices'>;
  /**
   * Prepares mounts and devices. A separate step, so that the caller can reject the container before anything is created on the
   * host.
   */
  prepareMounts(options: MountOptions): Promise<{
    readonly volumeMounts: readonly Mount[];
    /** The mounts of the node's directories and of device plugins, and the termination message file. */
    readonly otherMounts: readonly Mount[];
    readonly devices: readonly Device[];
  }>;
}

/** Resolves a container's environment variables, mounts and devices, for the process and CRI runtimes. */
export class ContainerInputs {
  readonly #options: ContainerInputsOptions;

  constructor(options: ContainerInputsOptions) {
    this.#options = options;
  }

  async resolve(request: ContainerRequest): Promise<ResolvedInputs> {
    const { pod, container, attempt, volumes, emit } = request;
    const plugins = (await this.#options.devices?.prepare(pod, container)) ?? [];
    const envs = override(await this.#environment(request), Object.assign({}, ...plugins.map((each) => each.envs)));
    const claimed = (await this.#options.dra?.cdiDevices(pod, container)) ?? [];
    // Device plugins often offer CDI names in addition to device nodes.
    const offered = plugins.flatMap(({ cdiDevices }) => cdiDevices.map(({ name }) => ({ name, isOptional: true })));
    const CDIDevices = [...claimed, ...offered];
    return {
      config: {
        envs,
        annotations: Object.assign({}, ...plugins.map((each) => each.annotations)),
        ...(CDIDevices.length > 0 ? { CDIDevices } : {}),
      },
      prepareMounts: async ({ images, bindsSubPaths, supportsRecursiveReadOnly }) => {
        const dir = join(this.#options.podsDir, pod.metadata.uid);
        const values = new Map(envs.map(({ key, value }) => [key, value]));
        const sources = { pod, hostPaths: volumes, images, readOnly: readOnlyVolumesOf(pod) };
        const { access, nodeMounts, warnsOfSharedHostPaths } = this.#options;
        if (warnsOfSharedHostPaths === true && nodeMounts !== undefined)
          for (const message of sharedHostPathWarnings(pod, container, nodeMounts.paths))
            emit({ type: 'Warning', reason: 'SharedHostPath', message });
        const devices = [...devicesOf(container, sources), ...plugins.flatMap((each) => each.devices)];
        const volumeMounts = await mountsOf(container, {
          ...sources,
          access,
          emit,
          lookup: (name) => values.get(name),
          subPathDirectory: bindsSubPaths ? join(dir, 'volume-subpaths') : undefined,
          supportsRecursiveReadOnly,
          nodeMounts,
        });
        return {
          devices,
          volumeMounts,
          otherMounts: [
            ...((await nodeMounts?.additionalMounts(volumeMounts)) ?? []),
            ...plugins.flatMap(({ mounts }) =>
              mounts.map(({ containerPath, hostPath, readOnly }) => ({
                containerPath,
                hostPath: nodeMounts?.paths.locate(hostPath) ?? hostPath,
                readonly: readOnly,
              })),
            ),
            terminationMessageMount(dir, container, attempt),
          ],
        };
      },
    };
  }

  async #environment({ pod, container, sandbox, volumes }: ContainerRequest): Promise<readonly EnvironmentVariable[]> {
    const { access, objects, services, downwardFacts, directApiAccess, signal } = this.#options;
    const found = await readEnvironmentObjects(objects, { pod, container, signal });
    const fileValue = await readEnvironmentFiles(access, container, volumes);
    const apiService = services.get('default', 'kubernetes');
    const local = services.list(namespaceOf(pod)).filter((each) => each !== apiService);
    return makeEnvironment(
      {
        ...downwardFacts(pod, sandboxIPs(sandbox)),
        services: apiService === undefined ? local : [...local, reachableApiService(apiService, directApiAccess)],
        ...found,
        fileValue,
      },
      container,
    );
  }
}

/** A device plugin's variables replace the container's variables of the same name. */
function override(
  environment: readonly EnvironmentVariable[],
  overrides: Readonly<Record<string, string>>,
): readonly EnvironmentVariable[] {
  const own = environment.filter(({ key }) => overrides[key] === undefined);
  return [...own, ...Object.entries(overrides).map(([key, value]) => ({ key, value }))];
}
