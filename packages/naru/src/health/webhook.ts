/** The receiver of --notify. Its URL is a credential, so no message may quote it. */
import { resolve } from 'node:path';
import { readText, timeoutSignal, UsageError } from '@naru/component';
import { Agent, request } from 'undici';

const TIMEOUT_MS = 10_000;
/** Within Discord's 2,000 characters, and within the 4,096 bytes beyond which ntfy makes an attachment of a message. */
export const MESSAGE_BYTES_MAX = 1900;

const isWebUrl = (text: string): boolean => /^https?:$/u.test(URL.parse(text)?.protocol ?? '');

/** The URL that the flag gives, itself or in a file. An empty value stays empty. @throws UsageError */
export async function readNotifyUrl(value: string, cwd: string): Promise<string> {
  if (value === '' || isWebUrl(value)) return value;
  const url = (await readText(resolve(cwd, value)).catch(() => '')).trim();
  if (isWebUrl(url)) return url;
  throw new UsageError('--notify: must be an http:// or https:// URL, or a readable file that contains one');
}

/** Services can be self-hosted, so the path tells them apart. That of an ntfy topic has one segment. */
function encode({ pathname }: URL, text: string): { readonly type: string; readonly body: string } {
  if (/^\/[\w-]+$/u.test(pathname)) return { type: 'text/plain; charset=utf-8', body: text };
  const isDiscord = /^\/api\/(?:v\d+\/)?webhooks\/\d+\/[^/]+$/u.test(pathname);
  // Slack's format, which Mattermost and others accept too.
  const payload = isDiscord ? { content: text, allowed_mentions: { parse: [] } } : { text };
  return { type: 'application/json', body: JSON.stringify(payload) };
}

/** @returns why the receiver did not accept the message; undefined if it did */
export async function postMessage(address: string, text: string, signal: AbortSignal): Promise<string | undefined> {
  const dispatcher = new Agent();
  try {
    const url = new URL(address);
    const { type, body } = encode(url, text);
    const user = decodeURIComponent(`${url.username}:${url.password}`);
    const authorization = user === ':' ? undefined : `Basic ${Buffer.from(user).toString('base64')}`;
    using timeout = timeoutSignal(TIMEOUT_MS);
    const headers = { 'content-type': type, 'user-agent': 'naru', authorization };
    const options = { method: 'POST', headers, body, dispatcher, signal: AbortSignal.any([signal, timeout]) };
    const { statusCode, body: response } = await request(url, options);
    await response.dump().catch(() => undefined);
    return statusCode < 300 ? undefined : `status ${statusCode}`;
  } catch (error) {
    const { code, name } = error as NodeJS.ErrnoException;
    return typeof code === 'string' ? code : name;
  } finally {
    await dispatcher.destroy();
  }
}
