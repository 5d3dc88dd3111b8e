/**
 * The kubelet's `POST /backupSessions`, a naru extension. A session consists of numbered calls, and call 0 opens it. The client repeats
 * a request until the call is done, so a lost response or connection harms nothing. A session that hears nothing for 20 s ends.
 */
import type { VolumeCalls } from './volume-copy.ts';

/** A claim is written NAMESPACE/NAME. */
export interface SessionCalls extends VolumeCalls {
  /** Keeps the session open. */
  ping(request: object): Promise<void>;
  /** Runs the pre-backup hooks of the pods that use these claims. @returns how many pods ran one, and how many others may write */
  runHooks(request: { readonly claims: readonly string[] }): Promise<{ hooked: number; others: number }>;
  /** Pauses those others. */
  pause(request: { readonly limitMs: number }): Promise<void>;
  /** Ends the pause, and runs the post-backup hooks. */
  release(request: object): Promise<{ readonly pausedMs: number; readonly hasExpired: boolean }>;
  /** Replaces a volume with what `stage` has restored. Refused while a pod uses the claim. */
  install(request: VolumeOfClaim): Promise<{ readonly path: string; readonly aside?: string | undefined }>;
  setAside(request: VolumeOfClaim): Promise<{ readonly aside?: string | undefined }>;
  /** Also releases the pods, and stops restic. */
  close(request: object): Promise<void>;
}

interface VolumeOfClaim {
  readonly volume: string;
  readonly claim: string;
}

export interface SessionRequest {
  readonly session: string;
  readonly number: number;
  readonly method: keyof SessionCalls;
  readonly argument: object;
}

export type SessionResponse =
  | { readonly state: 'running'; readonly progress?: string | undefined }
  | { readonly state: 'done'; readonly result?: unknown }
  | { readonly state: 'failed'; readonly message: string };
