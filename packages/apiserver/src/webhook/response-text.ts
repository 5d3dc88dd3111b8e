/** Reads a response body as UTF-8. @throws Error with the message `tooLarge` if it exceeds `bytesMax`. */
export async function responseText(body: AsyncIterable<Buffer>, bytesMax: number, tooLarge: string): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw new Error(tooLarge);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}
