/** The commands' interface to a cluster, whether `naru up`, `--runtime docker` or Compose runs it. */
import { UsageError } from '@naru/component';
import type { ClaimRequest } from '../backups/repository/restore-claim.ts';
import type { ClusterChoices } from '../machine/resolve-cluster.ts';
import type { HostRuntimeRequest } from '../nodes/host/runtime-checks.ts';
import type { ClusterPkiOptions } from '../pki/cluster-pki.ts';
import type { JoinOptions } from '../spec/join-options.ts';
import type { BackupOptions, RowOptions } from '../spec/options.ts';
import type { BackupTarget } from '../store/take-backup.ts';
import type { ControlAction } from '../supervisor/control/control-server.ts';

/** The default time for a machine to become ready. */
export const START_TIMEOUT_MS = 120_000;

export interface StartRequest {
  readonly detach: boolean;
  readonly adopt: boolean;
  readonly timeoutMs: number;
  /** Installs the machine's systemd unit, and starts it there. Requires `detach`. */
  readonly startsAtBoot?: boolean;
  /** Replaces the example commands. */
  readonly whenReady?: string | undefined;
}

export interface UpRequest extends StartRequest, ClusterChoices {
  readonly existing: boolean;
  readonly force?: boolean;
  readonly nodePorts?: string | undefined;
}

export interface JoinRequest extends StartRequest {
  /** Undefined to start a machine that has already joined. */
  readonly server?: string | undefined;
  readonly token?: string | undefined;
  readonly caHash?: string | undefined;
  readonly forControlPlane: boolean;
  readonly certificateKey?: string | undefined;
  /** The given options of `joinOptionFlags`. */
  readonly rowOptions: RowOptions;
  readonly nodeName?: string | undefined;
  /** The options that can change at each start. */
  readonly chosen: Partial<
    Pick<JoinOptions, 'nodeIp' | 'nodeIpv6' | 'findsIp' | 'labels' | 'extraConfig' | 'registries'>
  >;
  readonly hostRuntime: HostRuntimeRequest;
}

export interface ResetRequest {
  readonly deletesVolumes: boolean;
}

export interface BackupRequest extends Pick<BackupTarget, 'file' | 'forEtcd'> {
  readonly isFull: boolean;
  readonly hasVolumes?: boolean;
}

/** What is left out is as in the cluster's options. */
export type RepositoryRequest = Pick<BackupOptions, 'repository' | 'credentials'>;

export interface RestoreRequest {
  /** A file, or a backup in a repository. */
  readonly source:
    | string
    | (RepositoryRequest & { readonly at: string | undefined; readonly lostNodes: readonly string[] | undefined });
  readonly toKvRaft: boolean;
  readonly replacesKeys: boolean;
  readonly force: boolean;
  readonly disableAuth: boolean;
  /** Afterwards, installs the machine's systemd unit, and starts it. */
  readonly startsAtBoot?: boolean;
}

export interface MemberRequest {
  readonly action: 'list' | 'replace' | 'remove';
  readonly names: readonly string[];
  readonly timeoutMs: number;
}

export interface TokenRequest {
  readonly forControlPlane: boolean;
  readonly ttlMs: number | undefined;
}

export interface KubeconfigRequest {
  readonly action: 'merge' | 'remove';
  /** A copy of an admin.kubeconfig, to use instead of the data directory's. */
  readonly source?: string;
  /** The file to change. Default: kubectl's. */
  readonly target: string | undefined;
  readonly switchesContext: boolean;
}

/** The exit status; nothing stands for 0. */
export type Outcome = Promise<number | void>;

/** Each method prints through the command's context. One that a backend lacks is `unsupported`, with the user's alternative. */
export interface Backend {
  up(request: UpRequest): Outcome;
  join(request: JoinRequest): Outcome;
  down(graceMs: number | undefined): Outcome;
  upgrade(request: { readonly force: boolean; readonly timeoutMs: number }): Outcome;
  reset(request: ResetRequest): Outcome;
  unit(action: 'install' | 'uninstall' | 'print', timeoutMs: number): Outcome;
  /** With `fails`, the exit status is 1 if the cluster has a fault. */
  status(options: { readonly fails: boolean }): Outcome;
  logs(name: string, options: { readonly follows: boolean }): Outcome;
  kubeconfig(request: KubeconfigRequest): Outcome;
  dashboard(): Outcome;
  leader(): Outcome;
  watch(options: { readonly json: boolean }): Outcome;
  member(request: MemberRequest): Outcome;
  backup(request: BackupRequest): Outcome;
  rotateBackups(): Outcome;
  listBackups(request: RepositoryRequest): Outcome;
  restore(request: RestoreRequest): Outcome;
  restoreClaim(request: ClaimRequest): Outcome;
  load(images: readonly string[]): Outcome;
  listImages(): Outcome;
  removeImages(images: readonly string[]): Outcome;
  createToken(request: TokenRequest): Outcome;
  listTokens(): Outcome;
  deleteToken(token: string): Outcome;
  control(action: ControlAction, name: string): Outcome;
  pki(options: ClusterPkiOptions, more: { readonly keepsRenewed: boolean }): Outcome;
}

/** A method that fails with `message`. */
export const unsupported = (message: string) => async (): Promise<never> =>
  await Promise.reject(new UsageError(message));
