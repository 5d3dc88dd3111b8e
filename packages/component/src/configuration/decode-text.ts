/** Decodes text in the encodings that editors and shells produce: UTF-8, or UTF-16 with a byte-order mark. */

/** The input is not valid UTF-8 or UTF-16. */
export class EncodingError extends Error {
  override readonly name = 'EncodingError';
}

const encodings = [
  { name: 'UTF-8', label: 'utf-8', mark: Buffer.of(0xef, 0xbb, 0xbf) },
  { name: 'UTF-16', label: 'utf-16le', mark: Buffer.of(0xff, 0xfe) },
  { name: 'UTF-16', label: 'utf-16be', mark: Buffer.of(0xfe, 0xff) },
] as const;

/** Decodes text and strips its byte-order mark. @throws EncodingError, unless `fatal` is false. */
export function decodeText(bytes: Uint8Array, { fatal } = { fatal: true }): string {
  const marked = encodings.find(({ mark }) => mark.equals(bytes.subarray(0, mark.length)));
  const { name, label } = marked ?? encodings[0];
  try {
    return new TextDecoder(label, { fatal }).decode(bytes);
  } catch {
    throw new EncodingError(`invalid ${name}${lineOf(bytes, label)}`);
  }
}

/** The location of the first invalid UTF-8 sequence, such as ` in line 3`. Empty for other encodings. */
function lineOf(bytes: Uint8Array, label: string): string {
  if (label !== 'utf-8') return '';
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
  // The input may contain a literal U+FFFD, so find the first line that does not round-trip instead of searching for one.
  let offset = 0;
  for (const [i, line] of text.split('\n').entries()) {
    const length = Buffer.byteLength(line);
    if (!Buffer.from(line).equals(bytes.subarray(offset, offset + length))) return ` in line ${i + 1}`;
    offset += length + 1;
  }
  return '';
}
