import * as etcd from '@naru/etcd';
import type { AuthServer } from './auth-server.ts';
import type { Credentials } from './auth-guard.ts';

/** The gRPC and gateway paths that require the root role. */
export const adminOnly: ReadonlySet<string> = new Set([
  '/etcdserverpb.Cluster/MemberAdd',
  '/etcdserverpb.Cluster/MemberRemove',
  '/etcdserverpb.Cluster/MemberUpdate',
  '/etcdserverpb.Cluster/MemberPromote',
  '/etcdserverpb.Maintenance/Defragment',
  '/etcdserverpb.Maintenance/Hash',
  '/etcdserverpb.Maintenance/HashKV',
  '/etcdserverpb.Maintenance/Snapshot',
  '/etcdserverpb.Maintenance/MoveLeader',
  '/etcdserverpb.Maintenance/Downgrade',
  '/v3/cluster/member/add',
  '/v3/cluster/member/remove',
  '/v3/cluster/member/update',
  '/v3/cluster/member/promote',
  '/v3/maintenance/defragment',
  '/v3/maintenance/hash',
  '/v3/maintenance/hashkv',
  '/v3/maintenance/snapshot',
  '/v3/maintenance/transfer-leadership',
  '/v3/maintenance/downgrade',
]);

/** The response of an Auth method, before it is encoded for the gateway or gRPC. */
export type AuthResponse =
  | { readonly kind: 'header'; readonly header: etcd.ResponseHeader }
  | { readonly kind: 'roles' | 'users'; readonly header: etcd.ResponseHeader; readonly names: readonly string[] }
  | {
      readonly kind: 'permissions';
      readonly header: etcd.ResponseHeader;
      readonly permissions: readonly etcd.AuthPermission[];
    }
  | { readonly kind: 'token'; readonly header: etcd.ResponseHeader; readonly token: string }
  | {
      readonly kind: 'status';
      readonly header: etcd.ResponseHeader;
      readonly enabled: boolean;
      readonly authRevision: number;
    };

interface AuthMethod {
  readonly grpc: string;
  readonly gateway: string;
  readonly run: (body: unknown, credentials: Credentials) => Promise<AuthResponse>;
}

/** The methods of etcd's Auth service, with their gRPC and gateway paths. */
export function authMethods(auth: AuthServer): readonly AuthMethod[] {
  return [...userMethods(auth), ...roleMethods(auth), ...stateMethods(auth)];
}

function method(name: string, gateway: string, run: AuthMethod['run']): AuthMethod {
  return { grpc: `/etcdserverpb.Auth/${name}`, gateway: `/v3/auth/${gateway}`, run };
}

type Change = Parameters<AuthServer['change']>[0];

/** Builds a method that proposes an auth operation and responds with only a header. */
function change(auth: AuthServer, name: string, gateway: string, operation: (body: unknown) => Change): AuthMethod {
  return method(name, gateway, async (body, credentials) => ({
    kind: 'header',
    ...(await auth.change(operation(body), credentials)),
  }));
}

function userMethods(auth: AuthServer): AuthMethod[] {
  return [
    method('UserAdd', 'user/add', async (body, credentials) => ({
      kind: 'header',
      ...(await auth.userAdd(etcd.decodeAuthUserAddRequest(body), credentials)),
    })),
    method('UserGet', 'user/get', async (body, credentials) => ({
      kind: 'roles',
      ...(await auth.userGet(etcd.decodeAuthNameRequest(body).name, credentials)),
    })),
    method('UserList', 'user/list', async (_body, credentials) => ({
      kind: 'users',
      ...(await auth.userList(credentials)),
    })),
    change(auth, 'UserDelete', 'user/delete', (body) => ({
      action: 'userDelete',
      ...etcd.decodeAuthNameRequest(body),
    })),
    method('UserChangePassword', 'user/changepw', async (body, credentials) => ({
      kind: 'header',
      ...(await auth.userChangePassword(etcd.decodeAuthPasswordRequest(body), credentials)),
    })),
    change(auth, 'UserGrantRole', 'user/grant', (body) => ({
      action: 'userGrantRole',
      ...etcd.decodeAuthUserRoleRequest(body),
    })),
    change(auth, 'UserRevokeRole', 'user/revoke', (body) => ({
      action: 'userRevokeRole',
      ...etcd.decodeAuthUserRoleRequest(body),
    })),
  ];
}

function roleMethods(auth: AuthServer): AuthMethod[] {
  return [
    change(auth, 'RoleAdd', 'role/add', (body) => ({
      action: 'roleAdd',
      role: etcd.decodeAuthNameRequest(body).name,
    })),
    method('RoleGet', 'role/get', async (body, credentials) => ({
      kind: 'permissions',
      ...(await auth.roleGet(etcd.decodeAuthRoleRequest(body).role, credentials)),
    })),
    method('RoleList', 'role/list', async (_body, credentials) => ({
      kind: 'roles',
      ...(await auth.roleList(credentials)),
    })),
    change(auth, 'RoleDelete', 'role/delete', (body) => ({
      action: 'roleDelete',
      ...etcd.decodeAuthRoleRequest(body),
    })),
    method('RoleGrantPermission', 'role/grant', async (body, credentials) => ({
      kind: 'header',
      ...(await auth.roleGrantPermission(etcd.decodeAuthRoleGrantPermissionRequest(body), credentials)),
    })),
    change(auth, 'RoleRevokePermission', 'role/revoke', (body) => {
      const { role, key, rangeEnd } = etcd.decodeAuthRoleRevokePermissionRequest(body);
      return { action: 'roleRevokePermission', role, key: key.toString('latin1'), end: rangeEnd.toString('latin1') };
    }),
  ];
}

function stateMethods(auth: AuthServer): AuthMethod[] {
  return [
    change(auth, 'AuthEnable', 'enable', () => ({ action: 'enable' })),
    change(auth, 'AuthDisable', 'disable', () => ({ action: 'disable' })),
    method('AuthStatus', 'status', async (_body, credentials) => ({
      kind: 'status',
      ...(await auth.status(credentials)),
    })),
    method('Authenticate', 'authenticate', async (body) => ({
      kind: 'token',
      ...(await auth.authenticate(etcd.decodeAuthPasswordRequest(body))),
    })),
  ];
}

/** Encodes an Auth response as the gateway's JSON. */
export function encodeAuthResponse(response: AuthResponse): string {
  switch (response.kind) {
    case 'header':
      return etcd.encodeHeaderResponse(response);
    case 'roles':
    case 'users':
      return etcd.encodeAuthNamesResponse(response.kind, response);
    case 'permissions':
      return etcd.encodeAuthRoleGetResponse(response);
    case 'token':
      return etcd.encodeAuthenticateResponse(response);
    case 'status':
      return etcd.encodeAuthStatusResponse(response);
    default:
      return response satisfies never;
  }
}
