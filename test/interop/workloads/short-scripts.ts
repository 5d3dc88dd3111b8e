import type { Script } from './script.ts';

interface ShortScript {
  readonly title: string;
  readonly script: Script;
  /** The state in which upstream ends. */
  readonly expected: readonly string[];
}

/** Scripts that once found a difference, after shrinking. */
export const shortScripts: readonly ShortScript[] = [];
