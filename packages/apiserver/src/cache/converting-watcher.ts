import { isStatusError, newExpired, newInternalError } from '@naru/api';
import { Backlog } from '@naru/component';
import type { CacheEvent } from './cache-event.ts';
import { CacheWatcher, WATCH_QUEUE_EVENTS_MAX, type CacheWatcherOptions } from './cache-watcher.ts';

interface ConvertingWatcherOptions extends CacheWatcherOptions {
  readonly convert: (event: CacheEvent) => Promise<CacheEvent>;
}

/** A watcher that converts events asynchronously, in order. Its conversion queue has the same event limit and backlog limit as the send queue. */
export class ConvertingWatcher extends CacheWatcher {
  readonly #options: ConvertingWatcherOptions;
  /** Events that await conversion, interleaved with bookmark revisions. */
  readonly #pending: (CacheEvent | number)[] = [];
  /** The pending events, and the one that is being converted. */
  readonly #backlog: Backlog;
  #working = false;

  constructor(options: ConvertingWatcherOptions) {
    super({
      ...options,
      onEnd: () => {
        this.#pending.length = 0;
        this.#backlog.clear();
        options.onEnd?.();
      },
    });
    this.#options = options;
    this.#backlog = new Backlog(options.backlogLimit, () => this.#overflow());
  }

  override deliver(event: CacheEvent): boolean {
    this.#add(event);
    return false;
  }

  override bookmark(revision: number): void {
    if (this.#working) this.#add(revision);
    else super.bookmark(revision);
  }

  #add(what: CacheEvent | number): void {
    if (this.ended) return;
    this.#pending.push(what);
    if (typeof what !== 'number') this.#backlog.push(what, what.size);
    if (this.#pending.length > (this.#options.queueEventsMax ?? WATCH_QUEUE_EVENTS_MAX)) this.#overflow();
    else if (!this.#working) void this.#work();
  }

  #overflow(): void {
    this.fail(newExpired('too old resource version: conversion is too slow'));
  }

  async #work(): Promise<void> {
    this.#working = true;
    try {
      for (let next = this.#pending.shift(); next !== undefined && !this.ended; next = this.#pending.shift()) {
        if (typeof next === 'number') super.bookmark(next);
        else {
          super.deliver(await this.#options.convert(next));
          this.#backlog.shift(1);
          this.flush();
        }
      }
    } catch (error) {
      this.fail(isStatusError(error) ? error : newInternalError('unexpected error', { cause: error }));
    } finally {
      this.#working = false;
    }
  }
}
