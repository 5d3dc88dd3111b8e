/** Docker's file of registry credentials, which image pull secrets hold too. */
import { DEFAULT_REGISTRY } from './image-reference.ts';
import { isJsonObject } from './json.ts';

export interface DockerConfigEntry {
  /** See `parseRegistryKey`. */
  readonly key: string;
  readonly auth: Readonly<Record<'username' | 'password' | 'identityToken' | 'registryToken', string>>;
}

/** Splits a Docker config key, such as `https://index.docker.io/v1/` or `*.example.com:5000/team`, into host and path. An API version is not part of the path. */
export function parseRegistryKey(key: string): { readonly host: string; readonly path: string } {
  const [host = '', ...path] = key.replace(/^https?:\/\//u, '').split('/');
  return {
    host: host === 'index.docker.io' || host === 'registry-1.docker.io' ? DEFAULT_REGISTRY : host,
    path: path
      .join('/')
      .replace(/^v[12](?:\/|$)/u, '')
      .replace(/\/$/u, ''),
  };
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
function authOf(entry: unknown, registry: string): DockerConfigEntry['auth'] {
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

/**
 * @param name the file's name. The legacy `.dockercfg` has the registries at its top level, and not in `auths`.
 * @throws Error, which never quotes the text, except for a registry's name
 */
export function parseDockerConfig(text: string, name: string): readonly DockerConfigEntry[] {
  let root: unknown;
  try {
    root = text === '' ? undefined : JSON.parse(text);
  } catch {
    throw new Error(`${name} is not valid JSON`);
  }
  const entries =
    name === '.dockercfg' ? propertiesOf(root, name) : propertiesOf(fieldOf(root, 'auths', name), 'auths');
  return entries.map(([key, entry]) => ({ key, auth: authOf(entry, key) }));
}
