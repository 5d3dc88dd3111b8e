import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';

interface CniConfig {
  readonly plugins: readonly { readonly ipam?: { dataDir?: string } }[];
}

/**
 * Updates the absolute path of the IPAM directory in the CNI configuration after the data directory was moved or copied.
 * containerd generates that configuration from the template only once. A damaged file is deleted, so that containerd regenerates
 * it.
 */
export async function repairCniConfig(containerdDir: string): Promise<void> {
  const path = join(containerdDir, 'cni', '10-containerd-net.conflist');
  const dataDir = join(containerdDir, 'addresses');
  let config: CniConfig;
  let ipam: { dataDir?: string } | undefined;
  try {
    config = JSON.parse(await readFile(path, 'utf8')) as CniConfig;
    ipam = config.plugins.find((each) => each.ipam?.dataDir !== undefined)?.ipam;
  } catch {
    return await rm(path, { force: true });
  }
  if (ipam === undefined || ipam.dataDir === dataDir) return;
  ipam.dataDir = dataDir;
  await writeDurably(path, `${JSON.stringify(config, undefined, 2)}\n`);
}
