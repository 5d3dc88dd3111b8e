/**
 * The etcd v3 message types. Field names are those of etcd's rpc.proto in camelCase. Bytes are Buffers; revisions, versions,
 * counts and seconds are safe integers; 64-bit IDs (lease, member, cluster) are bigints; enums are their names. An absent
 * optional request field has the protobuf default: 0, false, empty, or the first enum value.
 */
export interface ResponseHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The store's revision when the request was applied; 0 in responses where etcd omits it. */
  readonly revision: number;
  readonly raftTerm: number;
}

export interface KeyValue {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly createRevision: number;
  readonly modRevision: number;
  /** Starts at 1 when the key is created, and increments with each put. */
  readonly version: number;
  /** The ID of the attached lease; 0n for none. */
  readonly lease: bigint;
}

export type SortOrder = 'NONE' | 'ASCEND' | 'DESCEND';
export type SortTarget = 'KEY' | 'VERSION' | 'CREATE' | 'MOD' | 'VALUE';

export interface RangeRequest {
  readonly key: Buffer;
  /** The exclusive end of the range. If absent, only `key` is selected. A single zero byte selects all keys >= `key`. */
  readonly rangeEnd?: Buffer | undefined;
  /** Maximum number of keys to return; 0 for no limit. */
  readonly limit?: number | undefined;
  /** kv-raft ends the page once its values have this size. etcd ignores the field, and so does a txn. */
  readonly limitBytes?: number | undefined;
  /** The revision to read at; 0 for the latest. */
  readonly revision?: number | undefined;
  readonly sortOrder?: SortOrder | undefined;
  readonly sortTarget?: SortTarget | undefined;
  /** If true, the member serves the read from its local state, which may be stale. The default is a linearizable read. */
  readonly serializable?: boolean | undefined;
  readonly keysOnly?: boolean | undefined;
  readonly countOnly?: boolean | undefined;
  readonly minModRevision?: number | undefined;
  readonly maxModRevision?: number | undefined;
  readonly minCreateRevision?: number | undefined;
  readonly maxCreateRevision?: number | undefined;
}

export interface RangeResponse {
  readonly header: ResponseHeader;
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  /** The total number of keys in the range, regardless of `limit`. */
  readonly count: number;
}

export interface PutRequest {
  readonly key: Buffer;
  readonly value?: Buffer | undefined;
  readonly lease?: bigint | undefined;
  readonly prevKv?: boolean | undefined;
  readonly ignoreValue?: boolean | undefined;
  readonly ignoreLease?: boolean | undefined;
}

export interface PutResponse {
  readonly header: ResponseHeader;
  readonly prevKv?: KeyValue | undefined;
}

export interface DeleteRangeRequest {
  readonly key: Buffer;
  readonly rangeEnd?: Buffer | undefined;
  readonly prevKv?: boolean | undefined;
}

export interface DeleteRangeResponse {
  readonly header: ResponseHeader;
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

export type CompareResult = 'EQUAL' | 'GREATER' | 'LESS' | 'NOT_EQUAL';

/** The field and operand to compare for each key in the range. A missing key's version, create and mod revision are 0. */
export type CompareTarget =
  | { readonly target: 'VERSION'; readonly version: number }
  | { readonly target: 'CREATE'; readonly createRevision: number }
  | { readonly target: 'MOD'; readonly modRevision: number }
  | { readonly target: 'VALUE'; readonly value: Buffer }
  | { readonly target: 'LEASE'; readonly lease: bigint };

export type Compare = CompareTarget & {
  readonly result: CompareResult;
  readonly key: Buffer;
  readonly rangeEnd?: Buffer | undefined;
};

export type RequestOp =
  | { readonly requestRange: RangeRequest }
  | { readonly requestPut: PutRequest }
  | { readonly requestDeleteRange: DeleteRangeRequest }
  | { readonly requestTxn: TxnRequest };

/** An atomic transaction: runs `success` if all comparisons are true, and otherwise `failure`. */
export interface TxnRequest {
  readonly compare?: readonly Compare[] | undefined;
  readonly success?: readonly RequestOp[] | undefined;
  readonly failure?: readonly RequestOp[] | undefined;
}

export type ResponseOp =
  | { readonly responseRange: RangeResponse }
  | { readonly responsePut: PutResponse }
  | { readonly responseDeleteRange: DeleteRangeResponse }
  | { readonly responseTxn: TxnResponse };

export interface TxnResponse {
  readonly header: ResponseHeader;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

export interface CompactionRequest {
  readonly revision: number;
  /** Respond only after the compacted versions are physically removed. */
  readonly physical?: boolean | undefined;
}

export interface CompactionResponse {
  readonly header: ResponseHeader;
}

export type WatchFilter = 'NOPUT' | 'NODELETE';

export interface WatchCreateRequest {
  readonly key: Buffer;
  readonly rangeEnd?: Buffer | undefined;
  /** The first revision to watch, inclusive; 0 starts after the current revision. */
  readonly startRevision?: number | undefined;
  /** Requests periodic progress notifications (empty responses) while there are no events. */
  readonly progressNotify?: boolean | undefined;
  readonly filters?: readonly WatchFilter[] | undefined;
  readonly prevKv?: boolean | undefined;
  /** The ID to give the watch; 0 lets the server choose. */
  readonly watchId?: number | undefined;
  /** Lets the server split one revision's events over several responses. */
  readonly fragment?: boolean | undefined;
}

export type WatchRequest =
  | { readonly createRequest: WatchCreateRequest }
  | { readonly cancelRequest: { readonly watchId: number } }
  | { readonly progressRequest: Record<string, never> };

export interface WatchEvent {
  readonly type: 'PUT' | 'DELETE';
  /** For a DELETE event, only `key` and `modRevision` are set. */
  readonly kv: KeyValue;
  readonly prevKv?: KeyValue | undefined;
}

export interface WatchResponse {
  readonly header: ResponseHeader;
  /** -1 in the response to a progress request, which applies to all watches on the stream. */
  readonly watchId: number;
  readonly created: boolean;
  readonly canceled: boolean;
  /** Nonzero if the watch was canceled because its revision was compacted. It is the oldest revision that can be watched. */
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly fragment: boolean;
  readonly events: readonly WatchEvent[];
}

export interface LeaseGrantRequest {
  /** The lease's time to live in seconds. */
  readonly ttl: number;
  /** The ID to give the lease; 0n lets the server choose. */
  readonly id?: bigint | undefined;
}

export interface LeaseGrantResponse {
  readonly header: ResponseHeader;
  readonly id: bigint;
  readonly ttl: number;
}

export interface LeaseRevokeResponse {
  readonly header: ResponseHeader;
}

export interface LeaseKeepAliveResponse {
  readonly header: ResponseHeader;
  readonly id: bigint;
  /** The renewed TTL in seconds; 0 if the lease does not exist. */
  readonly ttl: number;
}

export interface LeaseTimeToLiveResponse {
  readonly header: ResponseHeader;
  readonly id: bigint;
  /** The remaining TTL in seconds; -1 if the lease does not exist. */
  readonly ttl: number;
  readonly grantedTtl: number;
  readonly keys: readonly Buffer[];
}

export interface LeaseLeasesResponse {
  readonly header: ResponseHeader;
  readonly leases: readonly bigint[];
}

export interface StatusResponse {
  readonly header: ResponseHeader;
  readonly version: string;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly leader: bigint;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly errors: readonly string[];
  readonly isLearner: boolean;
}

export interface Member {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface MemberListResponse {
  readonly header: ResponseHeader;
  readonly members: readonly Member[];
}

export type AlarmType = 'NONE' | 'NOSPACE' | 'CORRUPT';
export type AlarmAction = 'GET' | 'ACTIVATE' | 'DEACTIVATE';

export interface AlarmRequest {
  readonly action: AlarmAction;
  /** The member that the alarm is for; 0n for all members. */
  readonly memberId: bigint;
  readonly alarm: AlarmType;
}

export interface AlarmMember {
  readonly memberId: bigint;
  readonly alarm: AlarmType;
}

export interface AlarmResponse {
  readonly alarms: readonly AlarmMember[];
}

export type AuthPermissionType = 'READ' | 'WRITE' | 'READWRITE';

/** A role's permission on one key (empty `rangeEnd`), on a range, or on all keys >= `key` (`rangeEnd` is one zero byte). */
export interface AuthPermission {
  readonly permType: AuthPermissionType;
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}
