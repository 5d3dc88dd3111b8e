/** The `metav1.Status` of a request that the API server rejected. */
export interface ApiStatus {
  readonly code?: number;
  readonly reason?: string;
  readonly message?: string;
  readonly details?: {
    readonly group?: string;
    readonly kind?: string;
    readonly name?: string;
    readonly causes?: readonly { readonly reason?: string; readonly message?: string; readonly field?: string }[];
  };
}

/** A failure of `startCluster()` or of a cluster's method. The fields are set if the API server rejected a request. */
export class ClusterError extends Error {
  override readonly name = 'ClusterError';
  /** The HTTP status code, such as 404. */
  declare readonly code?: number;
  /** The reason of the Status, such as `NotFound`. */
  declare readonly reason?: string;
  declare readonly status?: ApiStatus;

  constructor(message: string, options: { readonly status?: ApiStatus | undefined; readonly cause?: unknown } = {}) {
    const { status, cause } = options;
    super(message, cause === undefined ? {} : { cause });
    if (status !== undefined) Object.assign(this, { code: status.code, reason: status.reason, status });
  }
}

/** An option has an invalid value. */
export class OptionError extends ClusterError {
  readonly option: string;
  /** The message after the option's name. */
  readonly problem: string;

  constructor(option: string, problem: string) {
    super(`the option "${option}" ${problem}`);
    this.option = option;
    this.problem = problem;
  }
}
