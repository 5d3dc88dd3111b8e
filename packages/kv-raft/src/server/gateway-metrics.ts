/** Counts requests to the JSON gateway as calls of their gRPC methods. */
import type { GrpcCodeName } from '@naru/etcd';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { EndRpc, RpcMetrics } from './rpc-metrics.ts';

const END_RPC = 'endRpc';

const methods: ReadonlyMap<string, string> = new Map([
  ['/v3/kv/range', 'KV/Range'],
  ['/v3/kv/put', 'KV/Put'],
  ['/v3/kv/deleterange', 'KV/DeleteRange'],
  ['/v3/kv/txn', 'KV/Txn'],
  ['/v3/kv/compaction', 'KV/Compact'],
  ['/v3/watch', 'Watch/Watch'],
  ['/v3/lease/grant', 'Lease/LeaseGrant'],
  ['/v3/lease/revoke', 'Lease/LeaseRevoke'],
  ['/v3/lease/keepalive', 'Lease/LeaseKeepAlive'],
  ['/v3/lease/timetolive', 'Lease/LeaseTimeToLive'],
  ['/v3/lease/leases', 'Lease/LeaseLeases'],
  ['/v3/maintenance/status', 'Maintenance/Status'],
  ['/v3/maintenance/hash', 'Maintenance/Hash'],
  ['/v3/maintenance/alarm', 'Maintenance/Alarm'],
  ['/v3/maintenance/transfer-leadership', 'Maintenance/MoveLeader'],
  ['/v3/maintenance/defragment', 'Maintenance/Defragment'],
  ['/v3/maintenance/snapshot', 'Maintenance/Snapshot'],
]);

/** Starts a call for each request to the routes that are added later. `others` are the methods that declare both of their paths. */
export function startRpcs(
  app: FastifyInstance,
  rpcs: RpcMetrics,
  others: readonly { readonly grpc: string; readonly gateway: string }[],
): void {
  app.decorateRequest(END_RPC, null);
  app.addHook('onRoute', (route) => {
    const method = methods.get(route.url.replace('/kv/lease/', '/lease/'));
    const path =
      method === undefined ? others.find(({ gateway }) => gateway === route.url)?.grpc : `/etcdserverpb.${method}`;
    if (path === undefined) return;
    route.preValidation = (request, _reply, done) => {
      request.setDecorator(END_RPC, rpcs.start(path));
      done();
    };
  });
}

export function endRpc(request: FastifyRequest, code: GrpcCodeName): void {
  request.getDecorator<EndRpc | null>(END_RPC)?.(code);
}

/** Ends a stream's call when its response closes. A client that leaves has canceled it, which is no failure of the server. */
export function endRpcOnClose({ request, raw }: FastifyReply): void {
  if (raw.closed) endRpc(request, 'Canceled');
  else raw.once('close', () => endRpc(request, raw.writableEnded ? 'OK' : 'Canceled'));
}
