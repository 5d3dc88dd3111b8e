/** The client for TokenReview and SubjectAccessReview webhooks, which are configured by a kubeconfig file. */
import { dirname, resolve } from 'node:path';
import {
  backoffMs,
  clientTlsOptions,
  DynamicTls,
  kubeconfigTls,
  readKubeconfig,
  readText,
  RenewedConnections,
  responseText,
  timeoutSignal,
  TokenFile,
  UsageError,
  type Clock,
  type TlsMaterial,
} from '@naru/component';
import { lenientAgent } from '@naru/component/lenient-agent';
import { request, type Agent } from 'undici';
import { validateSchema } from '@naru/api';

export interface ReviewWebhookConfig {
  readonly server: string;
  /** Client certificate and CA bundle. Without a CA bundle, the system's trusted CAs are used. */
  readonly tls: DynamicTls;
  readonly insecure: boolean;
  readonly serverName?: string | undefined;
  readonly token?: string | undefined;
  /** A bearer token file, which is reread periodically and takes precedence over `token`. */
  readonly tokenFile?: string | undefined;
}

/** Default timeout of one webhook call. */
const TIMEOUT_MS = 30_000;
/** Interval between certificate reloads, as in upstream's client. */
const REFRESH_MS = 300_000;
const RESPONSE_BYTES_MAX = 3 * 1024 * 1024;
/** Maximum attempts per review, as upstream. */
const TRIES_MAX = 5;
const RETRY = { baseMs: 500, maxMs: 5000 };

/** Reads a webhook's kubeconfig file. `flag` is named in error messages. @throws UsageError. */
export async function readReviewWebhookConfig(flag: string, path: string): Promise<ReviewWebhookConfig> {
  try {
    const { cluster, user } = await readKubeconfig(path);
    const { server } = cluster;
    if (server === undefined || !URL.canParse(server)) throw new Error('the cluster has no valid server URL');
    const { token, tokenFile } = user;
    // Read the token file now, so that a wrong path is reported as a configuration error.
    if (tokenFile !== undefined) await readText(resolve(dirname(path), tokenFile));
    const read = async (): Promise<TlsMaterial> => await kubeconfigTls(path, await readKubeconfig(path));
    const tls = new DynamicTls(await read(), read);
    const insecure = cluster['insecure-skip-tls-verify'] === true;
    if (insecure && tls.current.ca !== undefined)
      throw new Error('specifying a root certificates file with the insecure flag is not allowed');
    return {
      server,
      tls,
      insecure,
      serverName: cluster['tls-server-name'],
      token,
      tokenFile: tokenFile === undefined ? undefined : resolve(dirname(path), tokenFile),
    };
  } catch (error) {
    const { message, path: failed } = error as NodeJS.ErrnoException;
    // A file system error already includes the path.
    throw new UsageError(`--${flag}: ${failed === path ? '' : `${path}: `}${message}`);
  }
}

export class ReviewWebhook {
  readonly #config: ReviewWebhookConfig;
  readonly #clock: Clock;
  readonly #tls: DynamicTls;
  readonly #connections: RenewedConnections<Agent>;
  readonly #timeoutMs: number;
  #refreshedMs: number;
  readonly #tokenFile: TokenFile | undefined;

  constructor(config: ReviewWebhookConfig, clock: Clock, timeoutMs = TIMEOUT_MS) {
    this.#config = config;
    this.#timeoutMs = timeoutMs;
    this.#clock = clock;
    const { insecure, serverName, tokenFile, tls } = config;
    this.#tokenFile = tokenFile === undefined ? undefined : new TokenFile(tokenFile, clock);
    this.#tls = tls;
    this.#refreshedMs = clock.monotonic();
    this.#connections = new RenewedConnections(tls, (current) => {
      const servername = serverName === undefined ? {} : { servername: serverName };
      const connect = { ...clientTlsOptions(current), rejectUnauthorized: !insecure, ...servername };
      return lenientAgent(connect);
    });
  }

  /** Periodically reloads the certificates, which new connections then use. */
  async #refresh(): Promise<void> {
    if (this.#clock.monotonic() < this.#refreshedMs + REFRESH_MS) return;
    this.#refreshedMs = this.#clock.monotonic();
    // If the new files are invalid, keep the previous certificates.
    await this.#tls.refresh().catch(() => undefined);
  }

  /**
   * Sends a review and returns the status of the response, decoded as `statusModel`, so that `"allowed": "false"` is an error.
   * @throws Error on a permanent failure, or after TRIES_MAX attempts.
   */
  async review(review: object, statusModel: string): Promise<object> {
    const status = (await this.#postWithRetries(review))['status'] ?? {};
    const { error } = validateSchema(statusModel, status);
    if (error !== undefined) throw new Error(error);
    return status;
  }

  async #postWithRetries(review: object): Promise<Readonly<Record<string, unknown>>> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.#post(review);
      } catch (error) {
        if (tries === TRIES_MAX || (error as { isFinal?: boolean }).isFinal === true) throw error;
        await this.#clock.sleep(backoffMs(tries - 1, RETRY));
      }
    }
  }

  async #post(review: object): Promise<Readonly<Record<string, unknown>>> {
    const { server } = this.#config;
    await this.#refresh();
    const token = (await this.#tokenFile?.read()) ?? this.#config.token;
    const { statusCode, body } = await request(server, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        accept: 'application/json',
        ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
      },
      body: JSON.stringify(review),
      signal: timeoutSignal(this.#timeoutMs),
      dispatcher: this.#connections.current,
    });
    const text = await responseText(body, RESPONSE_BYTES_MAX, 'the webhook response is too large');
    if (statusCode < 200 || statusCode > 299) {
      const error = new Error(`the webhook returned status ${statusCode}`);
      // Only 5xx and 429 responses are retried.
      throw Object.assign(error, { isFinal: statusCode < 500 && statusCode !== 429 });
    }
    return JSON.parse(text) as Readonly<Record<string, unknown>>;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connections[Symbol.asyncDispose]();
  }
}
