/** The registry of image references that do not name one. */
export const DEFAULT_REGISTRY = 'docker.io';

/** The registry of an image and the image's path in it: `busybox:1` is docker.io's `library/busybox:1`. */
export function locateImage(image: string): { readonly host: string; readonly path: string } {
  const [first = '', ...rest] = image.split('/');
  const isHost = rest.length > 0 && (/[.:]/u.test(first) || first === 'localhost');
  if (isHost) return { host: first, path: rest.join('/') };
  return { host: DEFAULT_REGISTRY, path: rest.length === 0 ? `library/${image}` : image };
}

/** The image that is built into every node: a small HTTP server that answers with its tag. The process runtime runs no other. */
export const HELLO_IMAGE = 'naru.dev/hello';

/** `registry:5000/a/b:tag@sha256:…` as name and tag (default `latest`). */
export function parseImage(image: string): { readonly name: string; readonly tag: string } {
  const [reference = ''] = image.split('@');
  const colon = reference.lastIndexOf(':');
  return colon > reference.lastIndexOf('/')
    ? { name: reference.slice(0, colon), tag: reference.slice(colon + 1) }
    : { name: reference, tag: 'latest' };
}

/** An image's repository with its registry: `docker.io/library/busybox` for `busybox:1`. */
export function repositoryOf(image: string): string {
  const { host, path } = locateImage(parseImage(image).name);
  return host === DEFAULT_REGISTRY && !path.includes('/') ? `${host}/library/${path}` : `${host}/${path}`;
}

/** The name under which a runtime stores an image: the repository with the digest, or else with the tag. */
export function fullImageName(image: string): string {
  const [, digest] = image.split('@');
  return repositoryOf(image) + (digest === undefined ? `:${parseImage(image).tag}` : `@${digest}`);
}
