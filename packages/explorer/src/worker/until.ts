import { setTimeout as delay } from 'node:timers/promises';

const POLL_MS = 4;

/** Polls in real time. @returns whether the condition held in time */
export async function until(condition: () => boolean | Promise<boolean>, ms: number): Promise<boolean> {
  for (const endMs = performance.now() + ms; !(await condition()); await delay(POLL_MS))
    if (performance.now() >= endMs) return false;
  return true;
}
