import { DEFAULT_REGISTRY, isJsonObject, locateImage, type Secret } from '@naru/api';
import { messageOf } from '@naru/component';
import type { AuthConfig } from '../runtime-service.ts';

/** A credential for a registry, and the Secret that holds it. */
export interface PullCredential {
  readonly auth: AuthConfig;
  readonly secretUid: string;
}

/** Splits a Docker config key, such as `https://index.docker.io/v1/` or `*.example.com:5000/team`, into host and path. An API version is not part of the path. */
function parseKey(key: string): { readonly host: string; readonly path: string } {
  const [host = '', ...path] = key.replace(/^https?:\/\//u, '').split('/');
  if (host === 'index.docker.io' || host === 'registry-1.docker.io') return { host: DEFAULT_REGISTRY, path: '' };
  return {
    host,
    path: path
      .join('/')
      .replace(/^v[12](?:\/|$)/u, '')
      .replace(/\/$/u, ''),
  };
}

const hasGlob = (key: string): number => Number(key.includes('*'));

function matches(key: string, image: string): boolean {
  const wanted = locateImage(image);
  const { host, path } = parseKey(key);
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

/** The properties of a JSON object, or none for null. @throws Error for any other value */
function propertiesOf(value: unknown, subject: string): readonly (readonly [string, unknown])[] {
  if (value === undefined || value === null) return [];
  if (!isJsonObject(value)) throw new Error(`${subject} must be a JSON object`);
  return Object.entries(value);
}

/** Field names are case-insensitive, as for Go's JSON decoder. */
const fieldOf = (value: unknown, name: string, subject: string): unknown =>
  propertiesOf(value, subject).findLast(([key]) => key.toLowerCase() === name)?.[1];

/** Decodes the entry of one registry. `auth` overrides `username` and `password`. */
function authOf(entry: unknown, registry: string): AuthConfig {
  const subject = `the entry for ${JSON.stringify(registry)}`;
  const text = (name: string): string => {
    const value = fieldOf(entry, name, subject) ?? '';
    if (typeof value !== 'string') throw new Error(`${name} in ${subject} must be a string`);
    return value;
  };
  const tokens = { identityToken: text('identitytoken'), registryToken: text('registrytoken') };
  if (text('auth') === '') return { username: text('username'), password: text('password'), ...tokens };
  const [username = '', ...password] = Buffer.from(text('auth'), 'base64').toString().split(':');
  if (password.length === 0) throw new Error(`auth in ${subject} must be formatted as base64(username:password)`);
  return { username, password: password.join(':'), ...tokens };
}

/** The registries of a Secret with their credentials. Errors never quote the Secret's content, except for a registry's name. */
function entriesOf({ metadata, data = {} }: Secret): readonly { readonly key: string; readonly auth: AuthConfig }[] {
  const read = (key: string): unknown => {
    const text = Buffer.from(data[key] ?? '', 'base64').toString();
    try {
      return text === '' ? undefined : JSON.parse(text);
    } catch {
      throw new Error(`${key} is not valid JSON`);
    }
  };
  try {
    return [
      ...propertiesOf(fieldOf(read('.dockerconfigjson'), 'auths', '.dockerconfigjson'), 'auths'),
      ...propertiesOf(read('.dockercfg'), '.dockercfg'),
    ].map(([key, entry]) => ({ key, auth: authOf(entry, key) }));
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
    .toSorted((a, b) => parseKey(b.key).path.length - parseKey(a.key).path.length || hasGlob(a.key) - hasGlob(b.key))
    .map(({ auth, secretUid }) => ({ auth, secretUid }));
}
