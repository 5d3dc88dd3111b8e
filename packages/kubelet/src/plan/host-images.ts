/** Which containers the process runtime lets run commands on the host. */
import type { Container } from '@naru/api';
import { fullImageName, parseImage, repositoryOf } from '@naru/api/image-reference';
import { HELLO_IMAGE } from '@naru/node';

/** The image with which a manifest asks for the host's programs. */
export const HOST_IMAGE = 'host';

/** @param hostImages `--host-images`. An entry without a tag or digest matches all of them, and `*` matches every image. */
export function isHostImage(image: string, hostImages: readonly string[]): boolean {
  return [HOST_IMAGE, ...hostImages].some((entry) => {
    if (entry === '*') return true;
    const normalize = parseImage(entry).name === entry ? repositoryOf : fullImageName;
    return normalize(entry) === normalize(image);
  });
}

export const isBuiltInImage = (image: string): boolean => parseImage(image).name === HELLO_IMAGE;

/** The field whose command keeps a container from starting, because it would run on the host; undefined if there is none. */
export function refusedField(container: Container, hostImages: readonly string[]): string | undefined {
  const { image = '', command = [], startupProbe, readinessProbe, livenessProbe, lifecycle } = container;
  if (isHostImage(image, hostImages)) return undefined;
  if (command.length > 0) return 'command';
  // Without a command, only the built-in image could start and reach its probes and hooks.
  if (!isBuiltInImage(image)) return undefined;
  const { postStart, preStop } = lifecycle ?? {};
  const handlers = { startupProbe, readinessProbe, livenessProbe, postStart, preStop };
  return Object.entries(handlers).find(([, handler]) => handler?.exec !== undefined)?.[0];
}
