/** Reads the first `bytesMax` bytes of a body, and abandons the rest. */
export async function readAtMost(body: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    chunks.push(chunk);
    if ((bytes += chunk.length) >= bytesMax) break;
  }
  return Buffer.concat(chunks, Math.min(bytes, bytesMax));
}

/** Reads a response body as UTF-8. @throws Error with the message `tooLarge` if it exceeds `bytesMax`. */
export async function responseText(body: AsyncIterable<Buffer>, bytesMax: number, tooLarge: string): Promise<string> {
  const bytes = await readAtMost(body, bytesMax + 1);
  if (bytes.length > bytesMax) throw new Error(tooLarge);
  return bytes.toString();
}
