/** Image references, `[REGISTRY/]PATH[:TAG][@DIGEST]`, with the rules and messages of github.com/distribution/reference. */

const PATH_LENGTH_MAX = 255;
/** Longer than any name with a tag and a digest. */
const REFERENCE_LENGTH_MAX = 1024;
const hostLabel = String.raw`[a-zA-Z\d](?:[a-zA-Z\d-]*[a-zA-Z\d])?`;
const registry = String.raw`(?:${hostLabel}(?:\.${hostLabel})*|\[[a-fA-F\d:]+\])(?::\d+)?`;
const component = String.raw`[a-z\d]+(?:(?:[._]|__|-+)[a-z\d]+)*`;
const algorithm = String.raw`[A-Za-z][A-Za-z\d]*(?:[-_+.][A-Za-z][A-Za-z\d]*)*`;
const referencePattern = new RegExp(
  String.raw`^(?:${registry}/)?(${component}(?:/${component})*)(?::(\w[\w.-]{0,127}))?(?:@(${algorithm}):([a-fA-F\d]{32,}))?$`,
  'u',
);
const digestLengths: ReadonlyMap<string, number> = new Map([
  ['sha256', 64],
  ['sha384', 96],
  ['sha512', 128],
]);

type ParsedReference = { readonly problem: string } | { readonly tag: string | undefined; readonly hasDigest: boolean };

/** The registry of image references that do not name one. */
export const DEFAULT_REGISTRY = 'docker.io';

/** The registry of an image and the image's path in it: `busybox:1` is docker.io's `library/busybox:1`. */
export function locateImage(image: string): { readonly host: string; readonly path: string } {
  const [first = '', ...rest] = image.split('/');
  const isHost = rest.length > 0 && (/[.:]/u.test(first) || first === 'localhost' || first !== first.toLowerCase());
  if (isHost) return { host: first, path: rest.join('/') };
  return { host: DEFAULT_REGISTRY, path: rest.length === 0 ? `library/${image}` : image };
}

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

function digestProblem(name: string, hex: string): string | undefined {
  const length = digestLengths.get(name);
  if (length === undefined) return 'unsupported digest algorithm';
  if (hex.length !== length) return 'invalid checksum digest length';
  return hex === hex.toLowerCase() ? undefined : 'invalid checksum digest format';
}

function parseReference(image: string): ParsedReference {
  const tooLong = { problem: `repository name must not be more than ${PATH_LENGTH_MAX} characters` };
  if (image.length > REFERENCE_LENGTH_MAX) return tooLong;
  if (/^[a-f\d]{64}$/u.test(image))
    return { problem: `invalid repository name (${image}), cannot specify 64-byte hexadecimal strings` };
  const { host, path: given } = locateImage(image);
  const isOfficial = (host === DEFAULT_REGISTRY || host === 'index.docker.io') && !given.includes('/');
  const rest = isOfficial ? `library/${given}` : given;
  const [repository = ''] = rest.split(':');
  if (repository !== repository.toLowerCase())
    return { problem: `invalid reference format: repository name (${repository}) must be lowercase` };
  const [, path, tag, digest, hex = ''] = referencePattern.exec(`${host}/${rest}`) ?? [];
  if (path === undefined) return { problem: 'invalid reference format' };
  if (path.length > PATH_LENGTH_MAX) return tooLong;
  const problem = digest === undefined ? undefined : digestProblem(digest, hex);
  return problem === undefined ? { tag, hasDigest: digest !== undefined } : { problem };
}

/** Why an image reference is invalid; undefined if it is valid. */
export function imageReferenceProblem(image: string): string | undefined {
  const parsed = parseReference(image);
  return 'problem' in parsed ? parsed.problem : undefined;
}

/** The default pull policy: Always for the `latest` tag, which a valid reference without tag and digest implies. */
export function defaultPullPolicy(image: string): 'Always' | 'IfNotPresent' {
  const parsed = parseReference(image);
  if ('problem' in parsed) return 'IfNotPresent';
  return parsed.tag === 'latest' || (parsed.tag === undefined && !parsed.hasDigest) ? 'Always' : 'IfNotPresent';
}
