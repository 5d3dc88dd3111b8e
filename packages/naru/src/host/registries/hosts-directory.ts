import { mkdir, readdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { UsageError } from '@naru/component';
import { removeTree } from '@naru/node';
import type { RegistryOptions } from '../../spec/options.ts';
import { hostsFiles } from './registry-hosts.ts';

/**
 * Prepares the directory from which a node's containerd reads registry settings. Without registry options, that is the user's own
 * certs.d. Otherwise it is generated in the run directory, with links to the user's entries.
 * @returns the directory
 * @throws UsageError if both the options and the user's directory configure a registry
 */
export async function prepareHostsDirectory(
  options: RegistryOptions,
  { containerdDir, runFolder }: { readonly containerdDir: string; readonly runFolder: string },
): Promise<string> {
  const [own, generated] = [join(containerdDir, 'certs.d'), join(runFolder, 'certs.d')];
  const files = hostsFiles(options, generated);
  if (files.size === 0) return own;
  await removeTree(generated);
  for (const [path, text] of files) {
    await mkdir(dirname(join(generated, path)), { recursive: true });
    await writeFile(join(generated, path), text);
  }
  for (const registry of await readdir(own).catch(() => [])) {
    if (files.has(join(registry, 'hosts.toml')))
      throw new UsageError(
        `the registry ${registry} is configured both by a flag and in ${join(own, registry)}; remove one of them`,
      );
    await symlink(join(own, registry), join(generated, registry));
  }
  return generated;
}
