/** The open pages. The first starts the recording, and it stops soon after the last has closed. */
import type { ServerResponse } from 'node:http';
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

export class Audience implements AsyncDisposable {
  readonly #options: Omit<RecordingOptions, 'onUpdate'>;
  readonly #environment: Environment;
  readonly #pages = new Set<ServerResponse>();
  #recording: Recording | undefined;
  #cancelStop: Cancel | undefined;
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

  /** Streams updates to a page as JSON lines until it disconnects. `constants` are added to the first line. */
  add(page: ServerResponse, constants: Pick<Update, 'example'>): void {
    if (page.destroyed) return;
    this.#cancelStop?.();
    this.#recording ??= new Recording(
      { ...this.#options, onUpdate: (update) => this.#send(update) },
      this.#environment,
    );
    page.write(`${JSON.stringify({ ...constants, ...this.#recording.snapshot() })}\n`);
    this.#pages.add(page);
    page.once('close', () => {
      this.#pages.delete(page);
      if (this.#pages.size === 0) this.#cancelStop = this.#environment.clock.after(LINGER_MS, () => this.#stop());
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const page of this.#pages) page.removeAllListeners('close').destroy();
    this.#cancelStop?.();
    this.#stop();
    await this.#stopped;
  }

  #send(update: Update): void {
    // Pages that are behind share a buffer, but each would get its own copy of a string.
    const line = Buffer.from(`${JSON.stringify(update)}\n`);
    for (const page of this.#pages) {
      if (page.writableLength > BACKLOG_BYTES_MAX) page.destroy();
      else page.write(line);
    }
  }

  #stop(): void {
    const stopping = this.#recording?.[Symbol.asyncDispose]();
    this.#recording = undefined;
    this.#stopped = Promise.allSettled([this.#stopped, stopping]).then(() => undefined);
  }
}
