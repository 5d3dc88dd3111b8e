import { messageOf } from '@naru/component';
import { GrpcStatusError, RuntimeError } from '../errors.ts';
import { GrpcClient } from '../grpc/grpc-client.ts';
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
    if (error instanceof GrpcStatusError) return fail(`error: health rpc failed with code ${error.status}`);
    if (!(error instanceof RuntimeError)) throw error;
    if (error.code === 'deadline-exceeded')
      return fail(`timeout: failed to connect service "${target.host}:${target.port}" within ${timeoutMs / 1000}s`);
    if (error.code === 'unavailable') return fail(`error: failed to connect: ${messageOf(error.cause)}`);
    return fail(`error: health rpc failed: ${error.message}`);
  }
}
