/** The open pages. The first starts the recording, and it stops soon after the last has closed. */
import type { Cancel, Environment } from '@naru/component';
import type { Update } from './protocol.ts';
import { Recording, type RecordingOptions } from './recording.ts';

export const PAGES_MAX = 16;
/**
 * The recording survives a reload of the page, and a reconnection. Chromium drops its connections whenever a network interface
 * changes, as it does when a container is killed, and the page needs up to 11 seconds to replace a silent connection.
 */
export const LINGER_MS = 30_000;
/** A page that falls this far behind is disconnected. It reconnects and gets a snapshot. */
const BACKLOG_BYTES_MAX = 16 * 1024 * 1024;

/** A page's WebSocket. */
export interface PageSocket {
  readonly bufferedAmount: number;
  send(message: Buffer, options: { readonly binary: boolean }): void;
  once(event: 'close', listener: () => void): unknown;
  removeAllListeners(event: 'close'): this;
  terminate(): void;
}

// Pages that are behind share a buffer, but each would get its own copy of a string.
const encode = (update: Update): Buffer => Buffer.from(JSON.stringify(update));

export class Audience implements AsyncDisposable {
  readonly #options: Omit<RecordingOptions, 'onUpdate'>;
  readonly #environment: Environment;
  readonly #pages = new Set<PageSocket>();
  #recording: Recording | undefined;
  #cancelStop: Cancel | undefined;
  #isDisposed = false;
  #stopped: Promise<unknown> = Promise.resolve();

  constructor(options: Omit<RecordingOptions, 'onUpdate'>, environment: Environment) {
    this.#options = options;
    this.#environment = environment;
  }

  get recording(): Recording | undefined {
    return this.#recording;
  }

  get isFull(): boolean {
    return this.#pages.size >= PAGES_MAX;
  }

  /** Streams updates to a page until it disconnects. `constants` are added to the first one. */
  add(page: PageSocket, constants: Pick<Update, 'example'>): void {
    if (this.#isDisposed) return page.terminate();
    this.#cancelStop?.();
    this.#recording ??= new Recording(
      { ...this.#options, onUpdate: (update) => this.#send(update) },
      this.#environment,
    );
    page.send(encode({ ...constants, ...this.#recording.snapshot() }), { binary: false });
    this.#pages.add(page);
    page.once('close', () => {
      this.#pages.delete(page);
      if (this.#pages.size === 0) this.#cancelStop = this.#environment.clock.after(LINGER_MS, () => this.#stop());
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    for (const page of this.#pages) page.removeAllListeners('close').terminate();
    this.#cancelStop?.();
    this.#stop();
    await this.#stopped;
  }

  #send(update: Update): void {
    const message = encode(update);
    for (const page of this.#pages) {
      if (page.bufferedAmount > BACKLOG_BYTES_MAX) page.terminate();
      else page.send(message, { binary: false });
    }
  }

  #stop(): void {
    const stopping = this.#recording?.[Symbol.asyncDispose]();
    this.#recording = undefined;
    this.#stopped = Promise.allSettled([this.#stopped, stopping]).then(() => undefined);
  }
}
