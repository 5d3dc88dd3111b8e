/** For calls whose failure needs no explanation, such as parsing untrusted text or reading a file that may be gone. */

/** The result of the call; undefined if it throws. */
export function attempt<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}

export function succeeds(call: () => unknown): boolean {
  try {
    call();
    return true;
  } catch {
    return false;
  }
}
