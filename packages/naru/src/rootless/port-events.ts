import { join } from 'node:path';
import { services } from '@naru/api';
import { EventRecorder, loadKubeconfig, RestClient } from '@naru/client';
import type { Logger } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { files } from '../topology.ts';
import type { Port } from './port-publisher.ts';

/** Logs that the host has refused a port. For a NodePort, it also records the event that kube-proxy would, had its own bind failed. */
export async function reportUnpublishedPort(
  { protocol, port }: Port,
  reason: string,
  { dataDir, logger }: { readonly dataDir: string; readonly logger: Logger },
): Promise<void> {
  logger.warn({ protocol, port, reason }, 'cannot publish a port on the host; retrying');
  try {
    await using client = new RestClient(await loadKubeconfig(join(dataDir, files.adminKubeconfig)));
    const service = (await client.list(services)).items.find(({ spec }) =>
      spec?.ports?.some((each) => each.nodePort === port && each.protocol?.toLowerCase() === protocol),
    );
    if (service === undefined) return;
    await using recorder = new EventRecorder({ client, component: 'naru', logger });
    const message =
      `can't open port ${LOOPBACK}:${port}/${protocol} on the host: ${reason}. ` +
      "Stop the process that uses the port, or change the Service's nodePort; naru retries";
    recorder.event(service, { type: 'Warning', reason: 'FailedToOpenPort', message });
    await recorder.flushed();
  } catch (error) {
    logger.warn({ err: error, port }, 'failed to record an event');
  }
}
