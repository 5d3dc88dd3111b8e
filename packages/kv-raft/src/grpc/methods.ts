import type { BacklogLimit } from '@naru/component';
import * as etcd from '@naru/etcd';
import { EtcdError, type WatchEvent } from '@naru/etcd';
import type { AuthGuard, Credentials } from '../server/auth-guard.ts';
import { adminOnly, authMethods } from '../server/auth-methods.ts';
import type { AuthServer } from '../server/auth-server.ts';
import { clusterMethods, type ClusterServer } from '../server/cluster-server.ts';
import type { KvServer } from '../server/kv-server.ts';
import type { LeaseServer } from '../server/lease-server.ts';
import type { MaintenanceServer } from '../server/maintenance-server.ts';
import { PROTOBUF_BYTES_MAX } from '../server/response-size.ts';
import { WatchSession, type WatchEncoding, type WatchSessionOptions } from '../server/watch-session.ts';
import type { GrpcCall } from './grpc-call.ts';
import type { Messages } from './messages.ts';
import * as encode from './response-codec.ts';
import { watchMessageHead } from './watch-message.ts';

export interface GrpcServices {
  readonly backlogLimit: BacklogLimit;
  readonly cluster: ClusterServer;
  readonly kv: KvServer;
  readonly lease: LeaseServer;
  readonly maintenance: MaintenanceServer;
  readonly auth: AuthServer;
  readonly guard: AuthGuard;
  readonly watch: Omit<WatchSessionOptions, 'output' | 'encoding' | 'access'>;
}

/** Handles a gRPC call, and resolves when the response is complete. */
export type Method = (call: GrpcCall) => Promise<void>;
type Unary = (message: unknown, credentials: Credentials) => Promise<encode.ProtoObject> | encode.ProtoObject;

/** Builds the handlers of etcd's gRPC methods, by path. They use the same services as the JSON gateway. */
export function createMethods(messages: Messages, services: GrpcServices): ReadonlyMap<string, Method> {
  const calls = unaryCalls(services);
  const methods = new Map<string, Method>();
  for (const { path, requestType, responseType } of messages.methods()) {
    const run = calls[path];
    if (run === undefined) methods.set(path, async () => await Promise.reject(unimplemented(path)));
    else
      methods.set(path, async (call) => {
        const request = messages.decode(requestType, await call.onlyMessage());
        services.cluster.checkLearnerSupports(path, request);
        const response = await run(request, call.credentials);
        if (call.open) call.write(messages.encode(responseType, response));
      });
  }
  methods.set('/etcdserverpb.Watch/Watch', async (call) => await watch(call, messages, services));
  methods.set('/etcdserverpb.Lease/LeaseKeepAlive', async (call) => {
    call.streaming = true;
    for await (const bytes of call.messages()) {
      const { id } = etcd.decodeLeaseRequest(messages.decode('LeaseKeepAliveRequest', bytes));
      const response = encode.leaseGrantResponse(await services.lease.keepAlive(id));
      call.write(messages.encode('LeaseKeepAliveResponse', response));
    }
  });
  methods.set('/etcdserverpb.Maintenance/Snapshot', async (call) => await snapshot(call, messages, services));
  for (const [path, method] of methods)
    if (adminOnly.has(path))
      methods.set(path, async (call) => {
        await services.guard.checkAdmin(call.credentials);
        await method(call);
      });
  const health = healthMethods(messages);
  for (const [path, method] of health) methods.set(path, method);
  for (const path of ['/etcdserverpb.Watch/Watch', '/etcdserverpb.Lease/LeaseKeepAlive', ...health.keys()]) {
    const stream = methods.get(path);
    methods.set(path, async (call) => {
      services.cluster.checkLearnerSupports(path, {});
      await stream?.(call);
    });
  }
  return methods;
}

function unaryCalls({ cluster, kv, lease, maintenance, auth }: GrpcServices): Readonly<Record<string, Unary>> {
  const hash = async (body: unknown): Promise<encode.ProtoObject> => {
    const result = await maintenance.hashKv(etcd.decodeHashRequest(body).revision);
    return { header: encode.header(result.header), hash: result.hash, compact_revision: result.compactRevision };
  };
  const authCalls = authMethods(auth).map(({ grpc, run }): [string, Unary] => [
    grpc,
    async (body, credentials) => encode.authResponse(await run(body, credentials)),
  ]);
  const clusterCalls = clusterMethods(cluster).map(({ grpc, run }): [string, Unary] => [
    grpc,
    async (body) => encode.memberResponse(await run(body)),
  ]);
  return {
    ...Object.fromEntries(authCalls),
    '/etcdserverpb.KV/Range': async (body, credentials) =>
      encode.rangeResponse(await kv.range(etcd.decodeRangeRequest(body), credentials)),
    '/etcdserverpb.KV/Put': async (body, credentials) =>
      encode.putResponse(await kv.put(etcd.decodePutRequest(body), credentials)),
    '/etcdserverpb.KV/DeleteRange': async (body, credentials) =>
      encode.deleteRangeResponse(await kv.deleteRange(etcd.decodeDeleteRangeRequest(body), credentials)),
    '/etcdserverpb.KV/Txn': async (body, credentials) =>
      encode.txnResponse(await kv.txn(etcd.decodeTxnRequest(body), credentials)),
    '/etcdserverpb.KV/Compact': async (body, credentials) =>
      encode.onlyHeader(await kv.compact(etcd.decodeCompactionRequest(body), credentials)),
    '/etcdserverpb.Lease/LeaseGrant': async (body, credentials) =>
      encode.leaseGrantResponse(await lease.grant(etcd.decodeLeaseGrantRequest(body), credentials)),
    '/etcdserverpb.Lease/LeaseRevoke': async (body, credentials) =>
      encode.onlyHeader(await lease.revoke(etcd.decodeLeaseRequest(body).id, credentials)),
    '/etcdserverpb.Lease/LeaseTimeToLive': async (body, credentials) =>
      encode.leaseTimeToLiveResponse(await lease.timeToLive(etcd.decodeLeaseRequest(body), credentials)),
    '/etcdserverpb.Lease/LeaseLeases': async () => encode.leaseLeasesResponse(await lease.leases()),
    ...Object.fromEntries(clusterCalls),
    '/etcdserverpb.Maintenance/Status': () => encode.statusResponse(maintenance.status()),
    '/etcdserverpb.Maintenance/Alarm': async (body, credentials) =>
      encode.alarmResponse(await maintenance.alarm(etcd.decodeAlarmRequest(body), credentials)),
    // Defragmentation is a no-op, because compaction already frees the memory.
    '/etcdserverpb.Maintenance/Defragment': () => ({}),
    '/etcdserverpb.Maintenance/Hash': hash,
    '/etcdserverpb.Maintenance/HashKV': hash,
    '/etcdserverpb.Maintenance/MoveLeader': async (body) =>
      encode.onlyHeader(await maintenance.moveLeader(etcd.decodeMoveLeaderRequest(body).targetId)),
  };
}

async function watch(call: GrpcCall, messages: Messages, services: GrpcServices): Promise<void> {
  call.streaming = true;
  call.begin();
  const output = {
    get writable(): boolean {
      return call.open;
    },
    get writableLength(): number {
      return call.writableLength;
    },
    write: (response: Uint8Array) => call.write(response),
    writePart: (part: Uint8Array) => call.writePart(part),
    fail: (error: EtcdError) => call.fail(error),
  };
  const access = { guard: services.guard, credentials: call.credentials };
  const session = new WatchSession({ ...services.watch, output, encoding: watchEncoding(messages), access });
  call.onClosed(services.backlogLimit.track(call.transfer));
  call.onDrained(() => session.drained());
  call.onClosed(() => session[Symbol.dispose]());
  for await (const bytes of call.messages()) await session.receive(messages.decode('WatchRequest', bytes));
  // A client that has half-closed the stream still receives events.
  await call.untilClosed();
}

async function snapshot(call: GrpcCall, messages: Messages, { maintenance }: GrpcServices): Promise<void> {
  await call.onlyMessage();
  for await (const { blob, remainingBytes } of maintenance.snapshot()) {
    if (!call.open) return;
    const response = { remaining_bytes: remainingBytes === 0 ? undefined : remainingBytes, blob };
    call.write(messages.encode('SnapshotResponse', response));
    await call.drained();
  }
}

const SERVING = 1;
const SERVICE_UNKNOWN = 3;

/**
 * The methods of the gRPC health checking protocol, by path. As in etcd, the only service is the empty name, and it is SERVING
 * while the process runs. `/readyz` reports quorum and alarms.
 */
function healthMethods(messages: Messages): ReadonlyMap<string, (call: GrpcCall) => Promise<void>> {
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

/** Concatenated protobuf messages merge, so each event is encoded once for all watchers and appended to the response's fields. */
function watchEncoding(messages: Messages): WatchEncoding<Uint8Array> {
  return {
    name: 'protobuf',
    responseBytesMax: PROTOBUF_BYTES_MAX,
    event: (event: WatchEvent) => messages.encode('WatchResponse', { events: [encode.watchEvent(event)] }),
    response: (response, events) =>
      Buffer.concat([messages.encode('WatchResponse', encode.watchResponse(response)), ...events]),
    head: (response, events) =>
      watchMessageHead(messages.encode('WatchResponse', encode.watchResponse(response)), events),
    part: (events) => Buffer.concat(events),
  };
}

function unimplemented(path: string): EtcdError {
  const [, service = '', method = ''] = /^\/etcdserverpb\.(\w+)\/(\w+)$/u.exec(path) ?? [];
  const message = `etcdserver: ${service}.${method} is not supported by kv-raft`;
  return new EtcdError('unknown', { message, grpcCode: 'Unimplemented' });
}
