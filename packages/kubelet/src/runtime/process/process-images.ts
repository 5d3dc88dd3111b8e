import { fileURLToPath } from 'node:url';
import { parseImage } from '@naru/api';
import { HELLO_IMAGE } from '@naru/node';
import { StartError } from '../../errors.ts';
import { HOST_IMAGE, isBuiltInImage } from '../../plan/host-images.ts';
import type { Image, ImageService } from '../../runtime-service.ts';

/** The file that the hello image runs. */
const helloMain = fileURLToPath(import.meta.resolve('#kubelet/src/hello/main.ts'));

export const DEFAULT_IMAGE_ADVICE = 'To run images, use container nodes';

/** The process runtime's image service. The built-in hello image is always present, and no other image can be pulled. */
export class ProcessImages implements ImageService {
  readonly #advice: string;

  /** @param advice how to get nodes that run images */
  constructor(advice = DEFAULT_IMAGE_ADVICE) {
    this.#advice = advice;
  }

  async imageStatus(image: string): Promise<Image | undefined> {
    return isBuiltInImage(image) ? { id: image } : undefined;
  }

  async pullImage(image: string): Promise<void> {
    throw new StartError(
      'ErrImageNeverPull',
      `Container image ${JSON.stringify(image)} cannot be pulled: the process runtime does not run images other than ${HELLO_IMAGE}. ` +
        `A container with a command and the image "${HOST_IMAGE}" runs as a program on the host. ${this.#advice}`,
    );
  }
}

/** An image's default entrypoint and environment. Only the built-in hello image has any. */
export function imageDefaults(image: string): {
  readonly entrypoint: readonly string[];
  readonly env: Readonly<Record<string, string>>;
} {
  return isBuiltInImage(image)
    ? { entrypoint: [process.execPath, helloMain], env: { VERSION: parseImage(image).tag } }
    : { entrypoint: [], env: {} };
}
