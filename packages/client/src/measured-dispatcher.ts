import { systemClock, type RestClientMetrics } from '@naru/component';
import { Dispatcher } from 'undici';

interface MeasuredDispatcherOptions {
  readonly metrics: RestClientMetrics;
  /** Watches are counted when their response begins, and their duration and size are not measured. */
  readonly isForWatches: boolean;
}

/** Reports the requests of another dispatcher to the `rest_client_*` metrics. Request bodies must be strings. */
export class MeasuredDispatcher extends Dispatcher {
  readonly #inner: Dispatcher;
  readonly #options: MeasuredDispatcherOptions;

  constructor(inner: Dispatcher, options: MeasuredDispatcherOptions) {
    super();
    this.#inner = inner;
    this.#options = options;
  }

  override dispatch(request: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler): boolean {
    const { metrics, isForWatches } = this.#options;
    const { method, body } = request;
    const origin = String(request.origin);
    const host = origin.slice(origin.indexOf('//') + 2);
    const requestBytes = typeof body === 'string' ? Buffer.byteLength(body) : 0;
    const startedMs = systemClock.monotonic();
    let statusCode: number | undefined;
    let receivedBytes = 0;
    let isRecorded = false;
    const record = (responseBytes?: number): void => {
      if (isRecorded) return;
      isRecorded = true;
      const cost = { seconds: (systemClock.monotonic() - startedMs) / 1000, requestBytes, responseBytes };
      metrics.record({ host, method, statusCode, cost: isForWatches ? undefined : cost });
    };
    return this.#inner.dispatch(request, {
      onRequestStart: (controller, context) => handler.onRequestStart?.(controller, context),
      onResponseStart(controller, code, headers, message) {
        statusCode = code;
        if (isForWatches) record();
        handler.onResponseStart?.(controller, code, headers, message);
      },
      onResponseData(controller, chunk) {
        receivedBytes += chunk.length;
        handler.onResponseData?.(controller, chunk);
      },
      onResponseEnd(controller, trailers) {
        record(receivedBytes);
        handler.onResponseEnd?.(controller, trailers);
      },
      onResponseError(controller, error) {
        record();
        handler.onResponseError?.(controller, error);
      },
    });
  }

  override async close(): Promise<void> {
    await this.#inner.close();
  }

  override async destroy(): Promise<void> {
    await this.#inner.destroy();
  }
}
