/**
 * Returns a function that takes the chunks of a proxy's output and returns its lines. readline would also end a line at U+2028, which a
 * client can put into nginx's errors.
 *
 * Newer versions of glibc write stderr in pieces of 128 bytes, so one process can interrupt the line of another. With `lineStart`, which
 * matches the empty string before each line, such lines are separated again. Pass it only if the output has no text of clients.
 */
export function lineSplitter(lineStart?: RegExp): (chunk: string) => readonly string[] {
  let rest = '';
  const interrupted: string[] = [];
  return (chunk) => {
    const lines = (rest + chunk).split('\n');
    rest = lines.pop() ?? '';
    if (lineStart === undefined) return lines;
    return lines.map((line) => {
      const start = line.search(lineStart) === 0 ? '' : (interrupted.pop() ?? '');
      const parts = (start + line).split(lineStart);
      const last = parts.pop() ?? '';
      interrupted.push(...parts);
      return last;
    });
  };
}
