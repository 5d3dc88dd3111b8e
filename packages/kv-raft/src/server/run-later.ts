import { DamagedFileError } from '../disk/file-sources.ts';

/** Runs a step of background work on the store after pending I/O. */
export function runLater(step: () => void): void {
  setImmediate(() => {
    try {
      step();
    } catch (error) {
      // The member has already failed with this error.
      if (!(error instanceof DamagedFileError)) throw error;
    }
  });
}
