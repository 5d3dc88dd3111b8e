/** Appends the items to the list. Spreading them into `push` overflows the stack from about 120,000 items, which fit in a request. */
export function pushAll<T>(list: T[], items: Iterable<NoInfer<T>>): void {
  for (const item of items) list.push(item);
}
