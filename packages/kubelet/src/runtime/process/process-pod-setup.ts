import { parseImage, type Pod, type Stored } from '@naru/api';
import { HOST_IMAGE, refusedField } from '../../plan/host-images.ts';
import { portMappings } from '../../plan/pod-network.ts';
import { specOf } from '../../plan/pod-spec.ts';
import { unenforcedFields } from '../../plan/process-limits.ts';
import type { ContainerInputs } from '../../pod/container-inputs.ts';
import { startFailure, type PodRecorder } from '../../pod/pod-events.ts';
import type { ContainerImages, ContainerRequest, PodSetup, RuntimeContainerConfig } from '../../pod/pod-setup.ts';
import type { Image, ImageService } from '../../runtime-service.ts';
import { DEFAULT_IMAGE_ADVICE } from './process-images.ts';

export interface HostImageOptions {
  /** `--host-images`. */
  readonly hostImages?: readonly string[] | undefined;
  /** `--image-advice`. */
  readonly imageAdvice?: string | undefined;
}

interface ProcessPodSetupOptions extends HostImageOptions {
  readonly images: ImageService;
  readonly inputs: ContainerInputs;
  readonly recorder: PodRecorder;
}

/** Sets up pods whose containers are host processes, without isolation or limits. */
export class ProcessPodSetup implements PodSetup {
  readonly #options: ProcessPodSetupOptions;

  constructor(options: ProcessPodSetupOptions) {
    this.#options = options;
  }

  /** Records an event for each feature of the pod that this runtime ignores. */
  sandboxCreated(pod: Stored<Pod>): void {
    const { recorder } = this.#options;
    const ports = portMappings(pod).map(({ hostPort }) => hostPort);
    if (ports.length > 0) {
      const message = `hostPort ${ports.join(', ')} is ignored: this node's runtime does not support host ports; use the pod IP or a NodePort Service`;
      recorder.event(pod, { type: 'Warning', reason: 'HostPortNotSupported', message });
    }
    const { runtimeClassName = '' } = specOf(pod);
    if (runtimeClassName !== '') {
      const message = `runtimeClassName ${runtimeClassName} is ignored: this node's runtime does not support RuntimeClass handlers`;
      recorder.event(pod, { type: 'Warning', reason: 'RuntimeClassNotSupported', message });
    }
    const fields = unenforcedFields(pod);
    if (fields.length > 0) {
      const message = `the process runtime does not enforce ${fields.join(', ')}: containers run as host processes of the kubelet's user`;
      recorder.event(pod, { type: 'Normal', reason: 'NotEnforced', message });
    }
  }

  async ensureImages(request: ContainerRequest): Promise<ContainerImages> {
    return { image: await this.#ensureImage(request), volumes: new Map() };
  }

  async containerConfig(request: ContainerRequest, images: ContainerImages): Promise<RuntimeContainerConfig> {
    const inputs = await this.#options.inputs.resolve(request);
    const device = inputs.config.CDIDevices?.find(({ isOptional }) => isOptional !== true);
    if (device !== undefined)
      throw new Error(`the process runtime cannot inject CDI device ${device.name}; run the pod on a container node`);
    const { volumeMounts, otherMounts, devices } = await inputs.prepareMounts({
      images: images.volumes,
      bindsSubPaths: false,
      // No mount is read-only here, which the NotEnforced event reports.
      supportsRecursiveReadOnly: true,
    });
    // A device is linked into the container's directory like any other mount.
    const deviceMounts = devices.map((each) => ({ ...each, readonly: false }));
    return { ...inputs.config, mounts: [...volumeMounts, ...deviceMounts, ...otherMounts] };
  }

  /** Every kind of container passes here before it is created, so a refused one runs no command, probe or hook. */
  async #ensureImage({ container, emit }: ContainerRequest): Promise<Image> {
    const { images, hostImages = [], imageAdvice = DEFAULT_IMAGE_ADVICE } = this.#options;
    const { image = '', command = [] } = container;
    const field = refusedField(container, hostImages);
    if (field !== undefined) {
      const message =
        `The process runtime cannot run the container's ${field} in the image ${JSON.stringify(image)}. To run it on the host, without isolation, ` +
        `${command.length > 0 ? `set the image to "${HOST_IMAGE}", or ` : ''}start the cluster with --host-images ${parseImage(image).name}. ${imageAdvice}`;
      throw startFailure(emit, 'ErrImageNeverPull', new Error(message));
    }
    if (command.length > 0) return { id: image };
    const present = await images.imageStatus(image);
    if (present !== undefined) {
      const message = `Container image ${JSON.stringify(image)} already present on machine and can be accessed by the pod`;
      emit({ type: 'Normal', reason: 'Pulled', message });
      return present;
    }
    try {
      await images.pullImage(image);
      return { id: image };
    } catch (error) {
      throw startFailure(emit, 'ErrImagePull', error);
    }
  }
}
