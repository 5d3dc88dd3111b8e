import type { Client, EventRecorder, InformerFactory } from '@naru/client';
import type { Clock, Logger } from '@naru/component';
import type { Registry } from 'prom-client';
import type { NodePatcher } from './node-patcher.ts';
import type { ControllerManagerOptions } from './options.ts';

/** The dependencies passed to every controller's constructor. */
export interface ControllerContext {
  readonly client: Client;
  readonly informers: InformerFactory;
  readonly nodePatcher: NodePatcher;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  /** Returns the event recorder with this source component. */
  recorder(component: string): EventRecorder;
  /** The registry for the controllers' metrics. */
  readonly registry: Registry;
  readonly options: ControllerManagerOptions;
}

/** A controller. Its constructor requests its informers, and `start` is called once their caches have synced. */
export interface ControlLoop extends AsyncDisposable {
  start(signal: AbortSignal): void;
}
