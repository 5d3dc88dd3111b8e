import { formatHostPort } from '@naru/component';
import { goMessageOf, GrpcStatusError, RuntimeError } from '../errors.ts';
import { GrpcClient } from '../grpc/grpc-client.ts';
import { formatSeconds } from '../plan/crash-loop-backoff.ts';
import type { ProbeAnswer } from './http-probe.ts';

/** Calls grpc.health.v1.Health/Check on a new plaintext connection. */
export async function probeGrpc(
  target: { readonly host: string; readonly port: number; readonly service: string; readonly userAgent: string },
  timeoutMs: number,
): Promise<ProbeAnswer> {
  const { service, ...server } = target;
  const fail = (output: string): ProbeAnswer => ({ result: 'failure', output });
  using client = new GrpcClient({ ...server, proto: 'health-v1.proto', package: 'grpc.health.v1', peer: 'service' });
  try {
    const request = service === '' ? {} : { service };
    const { status } = await client.call<{ readonly status: string }>('Health', 'Check', request, { timeoutMs });
    if (status === 'SERVING') return { result: 'success', output: 'service healthy' };
    return fail(`service unhealthy (responded with "${status}")`);
  } catch (error) {
    if (!(error instanceof RuntimeError)) throw error;
    const within = `within ${formatSeconds(timeoutMs)}`;
    // Upstream keeps dialing until the timeout, so it reports every connection failure like this.
    if (!(error instanceof GrpcStatusError) && !client.isConnected)
      return fail(
        `timeout: failed to connect service "${formatHostPort(server)}" ${within}: context deadline exceeded`,
      );
    if (error.code === 'deadline-exceeded') return fail(`timeout: health rpc did not complete ${within}`);
    if (error instanceof GrpcStatusError && error.code === 'unimplemented')
      return fail(
        `error: this server does not implement the grpc health protocol (grpc.health.v1.Health): ${error.message}`,
      );
    return fail(`error: health rpc probe failed: ${goMessageOf(error)}`);
  }
}
