/** What the runner needs to know about nginx or HAProxy. All paths are relative to the proxy's working directory. */
import type { Certificate, NativeSite, PlanOptions, Upstream } from './plan.ts';

/** The built-in proxy's socket. */
export const RELAY_SOCKET = 'relay.sock';
/** Tells the built-in proxy the IP:PORT at which a request arrived. */
export const LISTENER_HEADER = 'x-forwarded-listener';
/** Carries a client's Connection header to the built-in proxy over HTTP/2, which forbids that name. */
export const CONNECTION_HEADER = 'x-forwarded-connection';
/** The socket of HAProxy's master process. */
export const COMMAND_SOCKET = 'commands.sock';
/**
 * A connection to this socket keeps HAProxy's current worker from exiting. In 2.6, a worker can crash as it exits; if it is the
 * current one, the master then ends the replaced ones with their requests.
 */
export const HOLD_SOCKET = 'hold.sock';
/** A link to the working directory, which exists until its generation is being replaced. */
export const currentLink = (generation: number): string => `current-${generation}`;
/** How long replaced workers may finish their requests and WebSockets, as in ingress-nginx. */
export const OLD_WORKER_TIMEOUT_MS = 240_000;

export interface Settings {
  readonly servesPlainHttp2: boolean;
  /** Whether a TLS client that offers both protocols gets HTTP/2. */
  readonly prefersHttp2: boolean;
  readonly generation: number;
  readonly workers: number;
  /** The account of the workers, if the proxy starts as root. */
  readonly account: { readonly user: string; readonly group: string } | undefined;
  readonly defaultCertificate: Certificate;
  readonly maxConnections: number;
  readonly reusePort: boolean;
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
  /** The file without which an upstream's requests go to the built-in proxy. */
  readonly markerOf?: (upstream: Upstream) => string;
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
