import { locateImage, parseDockerConfig, parseRegistryKey, type DockerConfigEntry, type Secret } from '@naru/api';
import { messageOf } from '@naru/component';
import type { AuthConfig } from '../runtime-service.ts';

/** A credential for a registry, and the Secret that holds it. */
export interface PullCredential {
  readonly auth: AuthConfig;
  readonly secretUid: string;
}

const hasGlob = (key: string): number => Number(key.includes('*'));

function matches(key: string, image: string): boolean {
  const wanted = locateImage(image);
  const { host, path } = parseRegistryKey(key);
  const labels = host.split('.');
  const own = wanted.host.split('.');
  const isHost = labels.length === own.length && labels.every((each, i) => globMatches(each, own[i] ?? ''));
  return isHost && (path === '' || wanted.path.startsWith(path));
}

/** Matches one DNS label against a pattern in which `*` matches any characters, as upstream. */
function globMatches(pattern: string, label: string): boolean {
  const [head = '', ...rest] = pattern.split('*');
  if (rest.length === 0) return pattern === label;
  const tail = rest.at(-1) ?? '';
  return label.startsWith(head) && label.endsWith(tail) && label.length >= head.length + tail.length;
}

/** The registries of a Secret with their credentials. */
function entriesOf({ metadata, data = {} }: Secret): readonly DockerConfigEntry[] {
  const read = (key: string): string => Buffer.from(data[key] ?? '', 'base64').toString();
  try {
    return [
      ...parseDockerConfig(read('.dockerconfigjson'), '.dockerconfigjson'),
      ...parseDockerConfig(read('.dockercfg'), '.dockercfg'),
    ];
  } catch (error) {
    throw new Error(`invalid image pull secret ${JSON.stringify(metadata.name)}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

/** The credentials in the pull secrets that match an image, longest path first. @throws Error if a Secret is malformed */
export function registryCredentials(image: string, secrets: readonly Secret[]): readonly PullCredential[] {
  return secrets
    .flatMap((secret) => entriesOf(secret).map((entry) => ({ ...entry, secretUid: secret.metadata.uid ?? '' })))
    .filter(({ key }) => matches(key, image))
    .toSorted(
      (a, b) =>
        parseRegistryKey(b.key).path.length - parseRegistryKey(a.key).path.length || hasGlob(a.key) - hasGlob(b.key),
    )
    .map(({ auth, secretUid }) => ({ auth, secretUid }));
}
