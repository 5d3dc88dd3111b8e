import { RestClient } from '@naru/client';
import type { Environment } from '@naru/component';
import { followCredentials, type KubeconfigAccess } from './certificate/kubeconfig-access.ts';
import { cleanUp } from './clean-up.ts';
import { runtimeSettingsOf, type KubeletSettings } from './kubelet-options.ts';

export interface CleanupCommandOptions extends KubeletSettings {
  readonly api: KubeconfigAccess | undefined;
  /** Maximum time for pods to terminate. Undefined: each pod's grace period. */
  readonly graceMs: number | undefined;
  readonly removesPods: boolean;
}

/**
 * Runs the `--cleanup` command. A parent process with an IPC channel receives `{ progress }` and `{ error }` messages, and may
 * send `{ graceSeconds }` to shorten the grace period. The environment's signal shortens it to 0.
 * @returns the exit status
 */
export async function cleanupCommand(
  options: CleanupCommandOptions,
  environment: Environment,
  ipc: Pick<NodeJS.Process, 'send' | 'on'>,
): Promise<number> {
  const { signal, ...services } = environment;
  const { logger } = environment;
  const { graceMs } = options;
  const api =
    options.api &&
    (await followCredentials(options.api, options.server.certDir, environment).catch((error: unknown) =>
      logger.warn({ err: error }, 'failed to read the kubeconfig, stopping pods without the API server'),
    ));
  const send = async (message: object): Promise<unknown> =>
    await new Promise((sent) => (ipc.send === undefined ? sent(undefined) : ipc.send(message, sent)));
  let sending: Promise<unknown> = Promise.resolve();
  const errors = await cleanUp({
    ...runtimeSettingsOf(options),
    ...services,
    runtime: options.runtime.name,
    removesPods: options.removesPods,
    runtimeVersion: '',
    client: api === undefined ? undefined : new RestClient({ ...api, userAgent: 'kubelet', clock: services.clock }),
    onShorten(shorten) {
      if (graceMs !== undefined) shorten(graceMs / 1000);
      ipc.on('message', ({ graceSeconds }: { readonly graceSeconds: number }) => shorten(graceSeconds));
      signal.addEventListener('abort', () => shorten(0));
    },
    report(progress) {
      logger.info({ progress }, 'cleanup');
      sending = send({ progress });
    },
  });
  for (const error of errors) {
    logger.error({ err: error }, 'cleanup failed');
    sending = send({ error });
  }
  await sending;
  return errors.length === 0 ? 0 : 1;
}
