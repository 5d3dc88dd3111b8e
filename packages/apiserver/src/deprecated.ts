/** Released exports that `start` and `toOptions` replace. */
import { randomUUID } from 'node:crypto';
import type { Environment } from '@naru/component';
import type { ApiserverConfig } from './config.ts';
import { toOptions } from './flags.ts';
import { KubeApiserver } from './server.ts';

/** @deprecated Use `toOptions`. */
export const readConfig = toOptions;

export interface ApiServerOptions extends Pick<Environment, 'clock' | 'logger' | 'random'> {
  readonly config: ApiserverConfig;
}

/** @deprecated Use `start`. */
export class ApiServer extends KubeApiserver {
  constructor(options: ApiServerOptions) {
    super({ ...options, uuid: randomUUID });
  }
}
