import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { succeeds } from '@naru/api';
import { readKubeconfig } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import { readPem } from '../../pki/pem-files.ts';
import { identityFiles, type JoinOptions } from '../../spec/join-options.ts';

/**
 * Checks the CA and the kube-proxy kubeconfig, which only a join can write. The kubelet repairs its own credentials.
 * @throws RefusedError if either file is missing or damaged
 */
export async function checkIdentityFiles({ dataDir, server }: JoinOptions): Promise<void> {
  const refusal = (file: string): RefusedError =>
    new RefusedError(
      `${join(dataDir, file)} is missing or damaged\nJoin again; pods and volumes are kept. On the control-plane host, ` +
        `\`naru token create\` prints the command (\`naru join ${server} --token …\`).`,
    );
  const ca = await readPem(join(dataDir, identityFiles.authority));
  if (!succeeds(() => new X509Certificate(ca ?? ''))) throw refusal(identityFiles.authority);
  await readKubeconfig(join(dataDir, identityFiles.kubeProxy)).catch(() => {
    throw refusal(identityFiles.kubeProxy);
  });
}
