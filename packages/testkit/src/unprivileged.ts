const NOBODY = 65_534;

/** Makes file permissions apply to this process until disposed: root runs as `nobody` meanwhile, and other users stay as they are. */
export function unprivileged(): Disposable {
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(NOBODY);
  return { [Symbol.dispose]: () => (isRoot ? process.seteuid?.(0) : undefined) };
}
