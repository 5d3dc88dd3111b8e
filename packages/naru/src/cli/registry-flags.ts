/** The flags that configure how the nodes' containerd reaches registries. */
import { X509Certificate } from 'node:crypto';
import { resolve } from 'node:path';
import { parseDockerConfig, parseRegistryKey, type DockerConfigEntry } from '@naru/api';
import {
  invalidArgument,
  messageOf,
  pemBlocks,
  readAsciiText,
  readText,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import { parseDropIn } from '../host/containerd/containerd-drop-in.ts';
import type { RegistryCredential, RegistryOptions } from '../spec/options.ts';

export const registryFlags = {
  'registry-mirror': {
    type: 'list',
    description: 'Mirrors to try before a registry, as REGISTRY=URL, for example docker.io=https://mirror.example.com.',
  },
  'insecure-registry': {
    type: 'list',
    description: 'Registries to use over plain HTTP or unverified TLS, as HOST[:PORT], for example localhost:5000.',
  },
  'registry-ca': { type: 'list', description: 'CA certificates of registries and mirrors, as HOST[:PORT]=FILE.' },
  'registry-credentials': {
    type: 'string',
    description:
      "File with credentials for registries and mirrors, in the format of Docker's config.json. All pods may use them.",
  },
  'containerd-config': { type: 'string', description: "TOML file to merge into each node's containerd configuration." },
} as const satisfies FlagTable;

type RegistryFlag = keyof typeof registryFlags;

/** Whether `text` is a registry's name as an image reference has it. */
function isRegistry(text: string): boolean {
  return /^[a-z\d](?:[a-z\d.-]*[a-z\d])?(?::[1-9]\d*)?$/u.test(text) && URL.canParse(`https://${text}`);
}

function split(value: string): readonly [string, string] {
  const at = value.indexOf('=');
  return at === -1 ? ['', ''] : [value.slice(0, at), value.slice(at + 1)];
}

function parseMirror(value: string): NonNullable<RegistryOptions['mirrors']>[number] {
  const [registry, text] = split(value);
  const url = URL.parse(text);
  if (!isRegistry(registry) || url === null || !/^https?:$/u.test(url.protocol))
    throw invalidArgument('registry-mirror', value, 'must be REGISTRY=URL, as in docker.io=https://mirror.example.com');
  if (url.href !== url.origin + url.pathname)
    throw invalidArgument('registry-mirror', value, 'the URL must have no credentials, query or fragment');
  return { registry, url: url.href.replace(/(?<!\/)\/+$/u, '') };
}

function parseInsecure(value: string): string {
  if (!isRegistry(value))
    throw invalidArgument('insecure-registry', value, 'must be HOST or HOST:PORT, without a scheme');
  return value;
}

async function readFlagFile(flag: RegistryFlag, value: string, path: string): Promise<string> {
  try {
    return flag === 'registry-ca' ? readAsciiText(path) : await readText(path);
  } catch (error) {
    throw invalidArgument(flag, value, messageOf(error));
  }
}

async function readCa(value: string, cwd: string): Promise<NonNullable<RegistryOptions['cas']>[number]> {
  const [registry, file] = split(value);
  if (!isRegistry(registry) || file === '') throw invalidArgument('registry-ca', value, 'must be HOST[:PORT]=FILE');
  const text = await readFlagFile('registry-ca', value, resolve(cwd, file));
  // Only the certificates are kept: the file may also hold a key, and joining nodes can read these options.
  const blocks = pemBlocks(text).filter(({ type }) => type.endsWith('CERTIFICATE'));
  try {
    if (blocks.length === 0) throw new Error('no certificate');
    return { registry, pem: blocks.map(({ bytes }) => new X509Certificate(bytes).toString()).join('') };
  } catch {
    throw invalidArgument('registry-ca', value, 'the file must contain PEM certificates');
  }
}

/** `docker login` keeps its own OAuth tokens in two entries below Docker Hub's. They are no passwords for the registry. */
const isLoginToken = ({ key }: DockerConfigEntry): boolean =>
  /^https:\/\/index\.docker\.io\/v1\/(?:access|refresh)-token$/u.test(key);

function toCredential({ key, auth: { username, password, identityToken } }: DockerConfigEntry): RegistryCredential {
  const { host, path } = parseRegistryKey(key);
  // The key of a malformed entry may be a URL with a password.
  if (!isRegistry(host) || path !== '')
    throw new Error('each key of auths must be HOST or HOST:PORT; for a path or a wildcard, use a pull secret');
  if (password === '' && identityToken === '')
    throw new Error(`the entry for ${host} has no password; naru cannot use a credential helper`);
  return { registry: host, username, password, identityToken };
}

async function readCredentials(file: string, cwd: string): Promise<readonly RegistryCredential[]> {
  if (file === '') return [];
  const text = await readFlagFile('registry-credentials', file, resolve(cwd, file));
  try {
    const credentials = parseDockerConfig(text, 'the file')
      .filter((each) => !isLoginToken(each))
      .map(toCredential);
    if (credentials.length === 0) throw new Error('the file has no entries in auths');
    return credentials;
  } catch (error) {
    throw invalidArgument('registry-credentials', file, messageOf(error));
  }
}

async function readDropIn(file: string, cwd: string): Promise<string> {
  if (file === '') return '';
  const text = await readFlagFile('containerd-config', file, resolve(cwd, file));
  parseDropIn(text, file);
  return text;
}

/** The options that the given flags set, with the contents of their files. An empty value clears an option. @throws UsageError */
export async function parseRegistryFlags(
  values: FlagValues<typeof registryFlags>,
  cwd: string,
): Promise<RegistryOptions> {
  const { 'registry-mirror': mirrors, 'insecure-registry': insecure, 'registry-ca': cas } = values;
  const { 'registry-credentials': credentials, 'containerd-config': dropIn } = values;
  return {
    ...(mirrors === undefined ? {} : { mirrors: mirrors.map(parseMirror) }),
    ...(insecure === undefined ? {} : { insecure: insecure.map(parseInsecure) }),
    ...(cas === undefined ? {} : { cas: await Promise.all(cas.map(async (each) => await readCa(each, cwd))) }),
    ...(credentials === undefined ? {} : { credentials: await readCredentials(credentials, cwd) }),
    ...(dropIn === undefined ? {} : { containerdConfig: await readDropIn(dropIn, cwd) }),
  };
}

/** The first registry flag that is set, for errors. */
export function givenRegistryFlag(values: FlagValues<typeof registryFlags>): string | undefined {
  return (Object.keys(registryFlags) as RegistryFlag[]).find((flag) => (values[flag]?.length ?? 0) > 0);
}
