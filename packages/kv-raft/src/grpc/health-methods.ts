import { EtcdError } from '@naru/etcd';
import type { GrpcCall } from './grpc-call.ts';
import type { Messages } from './messages.ts';

const SERVING = 1;
const SERVICE_UNKNOWN = 3;

/**
 * The methods of the gRPC health checking protocol, by path. As in etcd, the only service is the empty name, and it is SERVING
 * while the process runs. `/readyz` reports quorum and alarms.
 */
export function healthMethods(messages: Messages): ReadonlyMap<string, (call: GrpcCall) => Promise<void>> {
  const isKnown = async (call: GrpcCall): Promise<boolean> => {
    const request = messages.decode('grpc.health.v1.HealthCheckRequest', await call.onlyMessage());
    return ((request as { readonly service?: string }).service ?? '') === '';
  };
  const answer = (call: GrpcCall, status: number): void =>
    call.write(messages.encode('grpc.health.v1.HealthCheckResponse', { status }));
  const check = async (call: GrpcCall): Promise<void> => {
    if (!(await isKnown(call))) throw new EtcdError('unknown', { message: 'unknown service', grpcCode: 'NotFound' });
    answer(call, SERVING);
  };
  const watch = async (call: GrpcCall): Promise<void> => {
    call.streaming = true;
    answer(call, (await isKnown(call)) ? SERVING : SERVICE_UNKNOWN);
    await call.untilClosed();
  };
  return new Map([
    ['/grpc.health.v1.Health/Check', check],
    ['/grpc.health.v1.Health/Watch', watch],
  ]);
}
