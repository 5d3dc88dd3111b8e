import { messageOf } from '@naru/component';

export type RuntimeErrorCode =
  | 'not-found'
  | 'invalid-argument'
  | 'failed-precondition'
  | 'deadline-exceeded'
  | 'network'
  | 'unavailable'
  | 'unimplemented'
  | 'start-failed'
  | 'internal';

/** A call to the runtime or the pod network failed. */
export class RuntimeError extends Error {
  override readonly name = 'RuntimeError';
  readonly code: RuntimeErrorCode;

  constructor(code: RuntimeErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** gRPC status names, indexed by code, as Go programs print them. */
const statusNames = (
  'OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted ' +
  'FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated'
).split(' ');

/** A gRPC server answered with an error status. Never one that grpc-js made up: CSI must tell a final error from an uncertain one. */
export class GrpcStatusError extends RuntimeError {
  readonly status: number;

  constructor(status: number, code: RuntimeErrorCode, message: string) {
    super(code, message);
    this.status = status;
  }

  get statusName(): string {
    return statusNames[this.status] ?? String(this.status);
  }

  /** The error as a Go program prints it. */
  get goMessage(): string {
    return `rpc error: code = ${this.statusName} desc = ${this.message}`;
  }
}

/** The message of any error, as a Go program prints it. */
export const goMessageOf = (error: unknown): string =>
  error instanceof GrpcStatusError ? error.goMessage : messageOf(error);

/** A call on a volume has not returned, as happens with a dead NFS server or FUSE daemon. */
export class VolumeStuckError extends Error {
  override readonly name = 'VolumeStuckError';

  constructor() {
    super("the volume's file system is not responding; check its server or device");
  }
}

/** Waiting reasons of a container that cannot be started, as upstream names them. */
const startErrorReasons = [
  'ErrImagePull',
  'ImagePullBackOff',
  'ErrImageNeverPull',
  'InvalidImageName',
  'CreateContainerConfigError',
  'CreateContainerError',
  'RunContainerError',
  'PostStartHookError',
  'CrashLoopBackOff',
] as const;

type StartErrorReason = (typeof startErrorReasons)[number];

/** A container could not be started; `reason` and the message become its waiting state. */
export class StartError extends Error {
  override readonly name = 'StartError';
  readonly reason: StartErrorReason;

  constructor(reason: StartErrorReason, message: string, options?: ErrorOptions) {
    super(message, options);
    this.reason = reason;
  }
}

/** Resolves with undefined if the call fails with NotFound. */
export async function ignoreNotFound<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof RuntimeError && error.code === 'not-found') return undefined;
    throw error;
  }
}
