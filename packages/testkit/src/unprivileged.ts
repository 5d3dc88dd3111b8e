const NOBODY = 65_534;

/**
 * Makes file permissions apply to this process until disposed. Root switches to the user `nobody`; other users are unaffected.
 */
export function unprivileged(): Disposable {
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(NOBODY);
  return { [Symbol.dispose]: () => (isRoot ? process.seteuid?.(0) : undefined) };
}
