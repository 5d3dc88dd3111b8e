/** What the runner needs to know about nginx or HAProxy. All paths are relative to the proxy's working directory. */
import type { Certificate, NativeSite, PlanOptions } from './plan.ts';

/** The built-in proxy's socket. */
export const RELAY_SOCKET = 'relay.sock';
/** Tells the built-in proxy the IP:PORT at which a request arrived. */
export const LISTENER_HEADER = 'x-forwarded-server';
/** A socket of the proxy itself, through which it sends the writes that it would otherwise repeat, or make their clients repeat. */
export const WRITE_SOCKET = 'writes.sock';
/** Carries a write's destination across that socket. */
export const WRITE_HEADER = 'x-forwarded-write';
/** Exists while the current workers are about to be replaced. */
export const CLOSING_FILE = 'closing';
/** The socket of HAProxy's master process. */
export const COMMAND_SOCKET = 'commands.sock';
/**
 * A connection to this socket keeps HAProxy's current worker from exiting. In 2.6, a worker can crash as it exits; if it is the
 * current one, the master then ends the replaced ones with their requests.
 */
export const HOLD_SOCKET = 'hold.sock';

export interface Settings {
  readonly servesPlainHttp2: boolean;
  /** Whether this HAProxy fails to tell a client that a pod has aborted an upload, or a response in HTTP/2. */
  readonly hidesAborts: boolean;
  /** The built-in proxy's loopback addresses as IP:PORT, IPv4 first. It is each upstream's backup, since it knows new endpoints first. */
  readonly backups: readonly string[];
  readonly workers: number;
  /** The account of the workers, if the proxy starts as root. */
  readonly account: { readonly user: string; readonly group: string } | undefined;
  readonly defaultCertificate: Certificate;
  readonly maxConnections: number;
  readonly reusePort: boolean;
  /** CIDRs without host bits. The requests of these peers go to the built-in proxy, which alone decides who the client is. */
  readonly trustedProxies: readonly string[];
  /** Logs `request STATUS DURATION CLIENT LISTENER METHOD HOST URL` for requests that the built-in proxy does not see. */
  readonly accessLog: boolean;
}

export interface Dialect extends Pick<PlanOptions, 'unsupported'> {
  readonly runArgs: readonly string[];
  readonly checkArgs: readonly string[];
  readonly reloadSignal: NodeJS.Signals;
  /** Makes the proxy release its ports, finish its requests and exit. */
  readonly drainSignal: NodeJS.Signals;
  /** Patterns of log lines. Those about workers capture the pid. */
  readonly log: Readonly<
    Record<'started' | 'reloaded' | 'refused' | 'workerStarted' | 'workerExited' | 'routine', RegExp>
  >;
  /** See `lineSplitter`. */
  readonly stderrLineStart?: RegExp;
  /** The configuration's files by name, without the certificates. Pure. */
  render(sites: readonly NativeSite[], settings: Settings): Readonly<Record<string, string>>;
  readonly runtimeApi?: {
    /** The commands for a change of endpoints. Pure. */
    serverCommands(before: readonly NativeSite[], after: readonly NativeSite[]): readonly string[];
    /** Matches their answers. */
    readonly success: RegExp;
    /** Sends every request to the built-in proxy, until the next reload. */
    readonly bypass: string;
    /** Has an answer once the master handles signals. It loses those that arrive just after a reload. */
    readonly ping: string;
    /** Lists the requests in flight. Without that, a proxy that stops would also wait for its idle connections. */
    readonly requests: { readonly command: (workerPid: number) => string; readonly found: RegExp };
  };
}
