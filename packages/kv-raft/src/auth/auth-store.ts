import type { Buffer } from 'node:buffer';
import { ascending } from '@naru/component/order';
import type { ServerErrorCode } from '@naru/etcd';
import { BinaryReader, BinaryWriter } from '../codec/binary.ts';
import type { KeyRange } from '../mvcc/operation.ts';
import { readPermission, readText, writePermission, writeText, type AuthOperation } from './auth-operation.ts';
import { KeySet, type Permission } from './permission.ts';

/** The authenticated user of a request, and the auth revision at which it was authenticated. */
export interface AuthInfo {
  readonly user: string;
  readonly revision: number;
}

interface User {
  /** Empty if the user has no password. */
  readonly passwordHash: string;
  /** The names of the user's roles, sorted. */
  readonly roles: readonly string[];
}

const ROOT = 'root';

/** The auth state stored in a snapshot. */
interface AuthState {
  readonly enabled: boolean;
  readonly revision: number;
  readonly users: ReadonlyMap<string, User>;
  readonly roles: ReadonlyMap<string, readonly Permission[]>;
}

/** Keys that a user may read and write. */
interface Rights {
  readonly read: KeySet;
  readonly write: KeySet;
}

/**
 * The replicated users, roles and permissions, with etcd's rules. Operations are deterministic. Every change increments
 * `revision`, and a request that was authenticated at an older revision is rejected when it is applied.
 */
export class AuthStore {
  readonly #users: Map<string, User>;
  readonly #roles: Map<string, readonly Permission[]>;
  /** Cache of each user's merged permissions, cleared on every change. */
  readonly #rights = new Map<string, Rights>();
  #enabled: boolean;
  #revision: number;

  constructor(state?: AuthState) {
    this.#enabled = state?.enabled ?? false;
    this.#revision = state?.revision ?? 1;
    this.#users = new Map(state?.users);
    this.#roles = new Map(state?.roles);
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  get revision(): number {
    return this.#revision;
  }

  get userNames(): readonly string[] {
    return [...this.#users.keys()].toSorted();
  }

  get roleNames(): readonly string[] {
    return [...this.#roles.keys()].toSorted();
  }

  user(name: string): User | undefined {
    return this.#users.get(name);
  }

  /** Returns a role's permissions, or undefined if the role does not exist. */
  role(name: string): readonly Permission[] | undefined {
    return this.#roles.get(name);
  }

  /** Applies an operation. Returns an error code, or undefined on success. */
  execute(operation: AuthOperation): ServerErrorCode | undefined {
    switch (operation.action) {
      case 'enable':
        return this.#enable();
      case 'disable':
        return this.#enabled ? this.#change(() => void (this.#enabled = false)) : undefined;
      case 'userAdd':
        if (operation.name === '') return 'userEmpty';
        if (this.#users.has(operation.name)) return 'userAlreadyExist';
        return this.#change(() => this.#users.set(operation.name, { passwordHash: operation.passwordHash, roles: [] }));
      case 'userDelete':
        if (this.#enabled && operation.name === ROOT) return 'invalidAuthMgmt';
        if (!this.#users.has(operation.name)) return 'userNotFound';
        return this.#change(() => this.#users.delete(operation.name));
      case 'userChangePassword':
        // A user created without a password cannot be given one.
        return this.#updateUser(operation.name, (user) =>
          user.passwordHash === '' ? user : { ...user, passwordHash: operation.passwordHash },
        );
      case 'userGrantRole':
        return this.#grantRole(operation.name, operation.role);
      case 'userRevokeRole':
        if (this.#enabled && operation.name === ROOT && operation.role === ROOT) return 'invalidAuthMgmt';
        return this.#updateUser(operation.name, (user) =>
          user.roles.includes(operation.role)
            ? { ...user, roles: user.roles.filter((each) => each !== operation.role) }
            : 'roleNotGranted',
        );
      case 'roleAdd':
        if (operation.role === '') return 'roleEmpty';
        if (this.#roles.has(operation.role)) return 'roleAlreadyExist';
        return this.#change(() => this.#roles.set(operation.role, []));
      case 'roleDelete':
        return this.#deleteRole(operation.role);
      case 'roleGrantPermission':
      case 'roleRevokePermission':
        return this.#changePermission(operation);
      case 'authenticate':
        if (!this.#enabled) return 'authNotEnabled';
        return this.#users.has(operation.name) ? undefined : 'authFailed';
      default:
        return operation satisfies never;
    }
  }

  /** Returns an error code unless the user has the root role or authentication is disabled. */
  refuseAdmin(info: AuthInfo | undefined): ServerErrorCode | undefined {
    if (!this.#enabled) return undefined;
    if (info === undefined) return 'userEmpty';
    return this.#users.get(info.user)?.roles.includes(ROOT) === true ? undefined : 'permissionDenied';
  }

  /** Returns an error code unless `info` names an existing user at the current auth revision, or authentication is disabled. */
  refuseUnauthenticated(info: AuthInfo | undefined): ServerErrorCode | undefined {
    if (!this.#enabled) return undefined;
    if (info === undefined) return 'userEmpty';
    if (info.revision < this.#revision) return 'authOldRevision';
    return this.#users.has(info.user) ? undefined : 'permissionDenied';
  }

  /** Returns an error code unless the user has `access` to every key in `range`. */
  refuseRange(info: AuthInfo | undefined, range: KeyRange, access: 'read' | 'write'): ServerErrorCode | undefined {
    if (!this.#enabled) return undefined;
    const refusal = this.refuseUnauthenticated(info);
    if (refusal !== undefined || info === undefined) return refusal;
    if (this.#users.get(info.user)?.roles.includes(ROOT) === true) return undefined;
    return this.#rightsOf(info.user)[access].covers(range) ? undefined : 'permissionDenied';
  }

  /** Serializes the state deterministically: equal states produce equal bytes. */
  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.u8(this.#enabled ? 1 : 0);
    writer.uvarint(this.#revision);
    writer.uvarint(this.#users.size);
    for (const name of this.userNames) {
      const user = this.#users.get(name) as User;
      writeText(writer, name);
      writeText(writer, user.passwordHash);
      writer.uvarint(user.roles.length);
      for (const role of user.roles) writeText(writer, role);
    }
    writer.uvarint(this.#roles.size);
    for (const name of this.roleNames) {
      const permissions = this.#roles.get(name) ?? [];
      writeText(writer, name);
      writer.uvarint(permissions.length);
      for (const permission of permissions) writePermission(writer, permission);
    }
    return writer.take();
  }

  /** @throws RangeError if the bytes are not the output of `encode` */
  static decode(bytes: Uint8Array): AuthStore {
    const reader = new BinaryReader(bytes);
    const list = <T>(read: () => T): T[] => {
      const length = reader.uvarint();
      if (length > reader.remaining) throw new RangeError('auth: list too long');
      return Array.from({ length }, read);
    };
    const enabled = reader.u8() === 1;
    const revision = reader.uvarint();
    const users = list(
      () => [readText(reader), { passwordHash: readText(reader), roles: list(() => readText(reader)) }] as const,
    );
    const roles = list(() => [readText(reader), list(() => readPermission(reader))] as const);
    if (reader.remaining > 0) throw new RangeError('auth: trailing bytes');
    return new AuthStore({ enabled, revision, users: new Map(users), roles: new Map(roles) });
  }

  #enable(): ServerErrorCode | undefined {
    if (this.#enabled) return undefined;
    const root = this.#users.get(ROOT);
    if (root === undefined) return 'rootUserNotExist';
    if (!root.roles.includes(ROOT)) return 'rootRoleNotExist';
    // As in etcd, enabling authentication does not increment the auth revision.
    this.#enabled = true;
    return undefined;
  }

  #grantRole(name: string, role: string): ServerErrorCode | undefined {
    const user = this.#users.get(name);
    if (user === undefined) return 'userNotFound';
    if (role !== ROOT && !this.#roles.has(role)) return 'roleNotFound';
    if (user.roles.includes(role)) return undefined;
    return this.#updateUser(name, () => ({ ...user, roles: [...user.roles, role].toSorted() }));
  }

  #deleteRole(role: string): ServerErrorCode | undefined {
    if (this.#enabled && role === ROOT) return 'invalidAuthMgmt';
    if (!this.#roles.has(role)) return 'roleNotFound';
    return this.#change(() => {
      this.#roles.delete(role);
      for (const [name, user] of this.#users)
        if (user.roles.includes(role))
          this.#users.set(name, { ...user, roles: user.roles.filter((each) => each !== role) });
    });
  }

  #changePermission(
    operation: Extract<AuthOperation, { readonly action: 'roleGrantPermission' | 'roleRevokePermission' }>,
  ): ServerErrorCode | undefined {
    const permissions = this.#roles.get(operation.role);
    if (permissions === undefined) return 'roleNotFound';
    const { key, end } = operation.action === 'roleGrantPermission' ? operation.permission : operation;
    const others = permissions.filter((each) => each.key !== key || each.end !== end);
    if (operation.action === 'roleRevokePermission') {
      if (others.length === permissions.length) return 'permissionNotGranted';
      return this.#change(() => this.#roles.set(operation.role, others));
    }
    const sorted = [...others, operation.permission].toSorted(
      (a, b) => ascending(a.key, b.key) || ascending(a.end, b.end),
    );
    return this.#change(() => this.#roles.set(operation.role, sorted));
  }

  #updateUser(name: string, update: (user: User) => User | ServerErrorCode): ServerErrorCode | undefined {
    const user = this.#users.get(name);
    if (user === undefined) return 'userNotFound';
    const updated = update(user);
    if (typeof updated === 'string') return updated;
    return this.#change(() => this.#users.set(name, updated));
  }

  #change(apply: () => void): undefined {
    apply();
    this.#revision++;
    this.#rights.clear();
  }

  #rightsOf(name: string): Rights {
    let rights = this.#rights.get(name);
    if (rights === undefined) {
      const permissions = (this.#users.get(name)?.roles ?? []).flatMap((role) => this.role(role) ?? []);
      rights = {
        read: new KeySet(permissions.filter((each) => each.permission !== 'WRITE')),
        write: new KeySet(permissions.filter((each) => each.permission !== 'READ')),
      };
      this.#rights.set(name, rights);
    }
    return rights;
  }
}
