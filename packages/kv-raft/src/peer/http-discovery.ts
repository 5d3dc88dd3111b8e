import { fetchReport } from './cluster-client.ts';
import type { Discovery, PeerReport } from './discovery.ts';
import { PeerListener, type PeerListenerOptions } from './peer-listener.ts';
import { REPORT_PATH } from './peer-protocol.ts';
import { encodeReport } from './report-codec.ts';

/** Discovery over the peer ports. */
export class HttpDiscovery implements Discovery {
  readonly #options: PeerListenerOptions;

  constructor(options: PeerListenerOptions) {
    this.#options = options;
  }

  async fetchReport(
    peerUrls: readonly string[],
    options: { readonly signal: AbortSignal },
  ): Promise<PeerReport | undefined> {
    for (const url of peerUrls) {
      try {
        return await fetchReport(url, this.#options.tls, options);
      } catch {
        // The next URL may be reachable.
      }
    }
    return undefined;
  }

  async serve(report: PeerReport): Promise<AsyncDisposable> {
    const listener = new PeerListener(this.#options, (request, response) => {
      if (request.method === 'GET' && request.url === REPORT_PATH)
        response.writeHead(200, { 'content-type': 'application/json' }).end(encodeReport(report));
      else response.writeHead(503, { connection: 'close' }).end();
    });
    try {
      await listener.start();
      return listener;
    } catch (error) {
      await listener[Symbol.asyncDispose]();
      throw error;
    }
  }
}
