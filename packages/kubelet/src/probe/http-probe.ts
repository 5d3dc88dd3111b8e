import { formatHostPort, messageOf, readAtMost, timeoutSignal } from '@naru/component';
import { lenientAgent } from '@naru/component/lenient-agent';
import { request } from 'undici';

/** How much of a response body or a command's output a probe keeps, as upstream. */
export const OUTPUT_BYTES_MAX = 10 * 1024;
const REDIRECTS_MAX = 10;
const redirectCodes: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);
/** The end of the error message if the server of an HTTPS request does not use TLS. */
export const NOT_TLS = 'http: server gave HTTP response to HTTPS client';

export interface ProbeAnswer {
  /** A warning counts as a success, and is reported in an event. */
  readonly result: 'success' | 'warning' | 'failure';
  readonly output: string;
}

export interface HttpTarget {
  readonly scheme: 'http' | 'https';
  readonly host: string;
  readonly port: number;
  readonly path: string;
  readonly headers: readonly { readonly name: string; readonly value: string }[];
}

/** Sends each HTTP probe on a new connection. Server certificates are not verified, as upstream. */
export class HttpProber implements AsyncDisposable {
  readonly #agent = lenientAgent({ rejectUnauthorized: false }, { pipelining: 0 });
  readonly #userAgent: string;

  constructor(options: { readonly userAgent: string }) {
    this.#userAgent = options.userAgent;
  }

  /** A status from 200 to 299 is a success, and a redirect that is not followed is a warning. */
  async probe(target: HttpTarget, timeoutMs: number): Promise<ProbeAnswer> {
    try {
      const { statusCode, text } = await this.get(target, timeoutMs);
      if (statusCode < 300) return { result: 'success', output: text };
      if (statusCode < 400) return { result: 'warning', output: `Probe terminated redirects, Response body: ${text}` };
      return { result: 'failure', output: `HTTP probe failed with statuscode: ${statusCode}` };
    } catch (error) {
      return { result: 'failure', output: messageOf(error) };
    }
  }

  /** Follows redirects to the same host. @throws Error with the message of Go's HTTP client if there is no final response */
  async get(
    target: HttpTarget,
    timeoutMs: number,
    read = readSome,
  ): Promise<{ readonly statusCode: number; readonly text: string }> {
    const origin = `${target.scheme}://${formatHostPort(target)}`;
    // As upstream, a host in the path (`//host/path`) is dropped: it must not redirect the probe.
    const { pathname, search } = new URL(target.path.startsWith('/') ? target.path : `/${target.path}`, origin);
    let shown = `${origin}${pathname}${search}`;
    let url = new URL(shown);
    using signal = timeoutSignal(timeoutMs);
    const options = { dispatcher: this.#agent, headers: this.#headers(target), signal, reset: true };
    try {
      for (let requests = 0; requests < REDIRECTS_MAX; requests++) {
        const { statusCode, headers, body } = await request(url, options);
        const text = await read(body);
        const { location } = headers;
        if (!redirectCodes.has(statusCode) || typeof location !== 'string') return { statusCode, text };
        const next = new URL(location, url);
        if (next.hostname !== url.hostname) return { statusCode, text };
        [url, shown] = [next, location];
      }
    } catch (error) {
      throw new Error(`Get "${shown}": ${describeNetworkError(error, target)}`, { cause: error });
    }
    throw new Error(`Get "${shown}": stopped after ${REDIRECTS_MAX} redirects`);
  }

  /** Names and values in turn. A header may be repeated, and an empty value removes a default header. Only the first `Host` counts. */
  #headers({ headers }: HttpTarget): string[] {
    const defaults = new Map([
      ['user-agent', this.#userAgent],
      ['accept', '*/*'],
    ]);
    const own = headers.map(({ name, value }) => [name.toLowerCase(), value] as const);
    const firstHost = own.findIndex(([name]) => name === 'host');
    return [
      ...[...defaults].filter(([name]) => !own.some(([each]) => each === name)),
      ...own.filter(([name, value], i) =>
        name === 'host' ? i === firstHost && value !== '' : value !== '' || !defaults.has(name),
      ),
    ].flat();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy();
  }
}

export async function readSome(body: AsyncIterable<Uint8Array>): Promise<string> {
  return (await readAtMost(body, OUTPUT_BYTES_MAX)).toString();
}

/** Formats a connection error like Go's net package, so that events match upstream's. */
export function describeNetworkError(error: unknown, target: { readonly host: string; readonly port: number }): string {
  const { name, code, message } = error as { name?: string; code?: string; message?: string };
  const dial = `dial tcp ${formatHostPort(target)}`;
  if (name === 'TimeoutError' || name === 'AbortError')
    return 'context deadline exceeded (Client.Timeout exceeded while awaiting headers)';
  switch (code) {
    case 'ECONNREFUSED':
      return `${dial}: connect: connection refused`;
    case 'EHOSTUNREACH':
      return `${dial}: connect: no route to host`;
    case 'ENOTFOUND':
      return `dial tcp: lookup ${target.host}: no such host`;
    case 'ERR_SSL_WRONG_VERSION_NUMBER':
      return NOT_TLS;
    case 'ECONNRESET':
    case 'UND_ERR_SOCKET':
      return 'EOF';
    default:
      return message ?? String(error);
  }
}
