/** Translates the registry options into containerd's hosts.toml files. Pure. */
import { join } from 'node:path';
import { stringify } from 'smol-toml';
import type { RegistryOptions } from '../../spec/options.ts';

/** Docker Hub's API is not at the name that its images have. */
const apiHostOf = (registry: string): string => (registry === 'docker.io' ? 'registry-1.docker.io' : registry);

const isLoopback = ({ hostname }: URL): boolean => `.${hostname}`.endsWith('.localhost') || hostname === '127.0.0.1';

/**
 * Not every resolver knows NAME.localhost (RFC 6761), so `localhost` is tried first. The name itself remains for a server whose
 * certificate or routing needs it.
 */
function withLocalhost(url: string): readonly string[] {
  const { hostname } = new URL(url);
  return hostname.endsWith('.localhost') ? [url.replace(hostname, 'localhost'), url] : [url];
}

/**
 * As with Docker, an insecure registry is tried with TLS first. But containerd reports only the first attempt's error, so HTTP comes
 * first on localhost, where it is usual and exposes no credentials.
 */
function schemesOf(registry: string, insecure: readonly string[]): readonly string[] {
  if (!insecure.includes(registry)) return ['https'];
  return isLoopback(new URL(`http://${registry}`)) ? ['http', 'https'] : ['https', 'http'];
}

/** The files of a containerd `config_path` directory at `directory`, by path relative to it. */
export function hostsFiles(options: RegistryOptions, directory: string): ReadonlyMap<string, string> {
  const { mirrors = [], insecure = [], cas = [] } = options;
  const files = new Map<string, string>();
  for (const { registry, pem } of cas) {
    const path = join(registry, 'ca.crt');
    files.set(path, (files.get(path) ?? '') + pem);
  }
  const tlsOf = (host: string) => ({
    ...(insecure.includes(host) ? { skip_verify: true } : {}),
    ...(files.has(join(host, 'ca.crt')) ? { ca: join(directory, host, 'ca.crt') } : {}),
  });
  const capabilities = ['pull', 'resolve'];
  for (const registry of new Set([...insecure, ...[...mirrors, ...cas].map((each) => each.registry)])) {
    const host: Record<string, object> = {};
    for (const { url } of mirrors.filter((each) => each.registry === registry)) {
      const { host: name, pathname } = new URL(url);
      for (const each of withLocalhost(url))
        host[each] = { capabilities, ...(pathname === '/' ? {} : { override_path: true }), ...tlsOf(name) };
    }
    // containerd tries the hosts in order, and the server last. Version 1.6 rejects a file without hosts.
    const urls = schemesOf(registry, insecure).flatMap((scheme) => withLocalhost(`${scheme}://${apiHostOf(registry)}`));
    for (const url of urls.length === 1 ? urls : urls.slice(0, -1)) host[url] ??= { capabilities, ...tlsOf(registry) };
    files.set(join(registry, 'hosts.toml'), `${stringify({ server: urls.at(-1), ...tlsOf(registry), host })}\n`);
  }
  return files;
}

/** containerd's `registry.configs`. It sends each credential only to its own host, so a mirror never sees a registry's password. */
export function authConfigs({ credentials = [] }: RegistryOptions): Readonly<Record<string, object>> {
  const entries = credentials.flatMap(({ registry, username, password, identityToken }) => {
    // With a user name, containerd would not use the token.
    const auth = identityToken === '' ? { username, password } : { identitytoken: identityToken };
    return withLocalhost(`https://${apiHostOf(registry)}`).map(
      (url) => [url.slice('https://'.length), { auth }] as const,
    );
  });
  return Object.fromEntries(entries);
}

/** The ports of the registries and mirrors that are on the host's loopback address. */
export function loopbackPorts({ mirrors = [], insecure = [], cas = [] }: RegistryOptions): readonly number[] {
  const urls = [
    ...mirrors.map(({ url }) => url),
    ...insecure.flatMap((each) => [`https://${each}`, `http://${each}`]),
    ...cas.map(({ registry }) => `https://${registry}`),
  ].map((each) => new URL(each));
  const ports = urls.filter(isLoopback).map(({ port, protocol }) => Number(port || (protocol === 'https:' ? 443 : 80)));
  return [...new Set(ports)];
}

/** The first registry with a loopback name, to which the user can push. A mirror of another registry is none. */
export function localRegistry({ mirrors = [], insecure = [], cas = [] }: RegistryOptions): string | undefined {
  const isMirror = (name: string): boolean =>
    mirrors.some(({ registry, url }) => registry !== name && new URL(url).host === name);
  const names = [...insecure, ...[...cas, ...mirrors].map(({ registry }) => registry)];
  return names.find((name) => isLoopback(new URL(`http://${name}`)) && !isMirror(name));
}
