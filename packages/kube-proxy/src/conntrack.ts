import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Logger } from '@naru/component';
import type { StaleFlows } from './plan/stale-flows.ts';

const run = promisify(execFile);

/** Deletes the conntrack entries of stale UDP flows, so that their next datagram follows the current rules. */
export async function deleteConntrackEntries(flows: readonly StaleFlows[], logger: Logger): Promise<void> {
  for (const { address, port, endpoint } of flows) {
    const family = (address ?? endpoint ?? '').includes(':') ? 'ipv6' : 'ipv4';
    const args = ['-D', '-f', family, '-p', 'udp', '--orig-port-dst', String(port)];
    if (address !== undefined) args.push('--orig-dst', address);
    if (endpoint !== undefined) args.push('--dst-nat', endpoint);
    try {
      await run('conntrack', args);
    } catch (error) {
      // conntrack exits with status 1 when no entry matched.
      const { code, stderr = '' } = error as { readonly code?: unknown; readonly stderr?: string };
      if (code === 1 && /\b0 flow entries have been deleted/u.test(stderr)) continue;
      logger.warn(
        { err: error },
        'failed to delete stale udp conntrack entries, clients may time out until they expire',
      );
      return;
    }
  }
}
