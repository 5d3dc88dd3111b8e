import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { loadKubeconfig, RestClient } from '@naru/client';
import { damagedCredentials, NotRunningError } from '../base/errors.ts';
import { files } from '../spec/data-dir-layout.ts';

const TIMEOUT_MS = 10_000;

/** A client with the credentials of admin.kubeconfig. @param server default: that of the current context */
export async function adminClient(dataDir: string, server: string | undefined): Promise<RestClient> {
  const kubeconfig = join(dataDir, files.adminKubeconfig);
  if (!existsSync(kubeconfig)) throw new NotRunningError(`no cluster found in ${dataDir}`);
  const admin = await loadKubeconfig(kubeconfig).catch((error: unknown) => {
    throw damagedCredentials(kubeconfig, error);
  });
  return new RestClient({ ...admin, server: server ?? admin.server, timeoutMs: TIMEOUT_MS });
}
