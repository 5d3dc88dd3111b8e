/** Requests to the dashboard's server. */
import type { Update } from '../src/protocol.ts';

/** Updates arrive several times a second, so this much silence means that the connection is dead. */
const SILENCE_MS_MAX = 10_000;

export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/**
 * Moves the token from the URL to session storage, which belongs to this tab, origin and port. A cookie would be sent to every port
 * of localhost. @returns whether the URL had a token
 */
export function takeToken(): boolean {
  const token = new URLSearchParams(location.hash.slice(1)).get('token');
  if (token === null) return false;
  sessionStorage.setItem('token', token);
  history.replaceState(null, '', location.pathname);
  return true;
}

async function request(path: string, init: RequestInit = {}): Promise<Response> {
  const headers = {
    authorization: `Bearer ${encodeURIComponent(sessionStorage.getItem('token') ?? '')}`,
    ...(init.body === undefined ? {} : { 'content-type': 'application/json' }),
  };
  const response = await fetch(`api/${path}`, { ...init, headers, credentials: 'omit' });
  if (response.ok) return response;
  const { message } = (await response.json()) as { readonly message: string };
  throw new ApiError(response.status, message);
}

export async function get<T>(path: string, signal: AbortSignal): Promise<T> {
  return (await (await request(path, { signal })).json()) as T;
}

export async function post(path: string, body: object = {}): Promise<void> {
  await request(path, { method: 'POST', body: JSON.stringify(body) });
}

/** Reads the event stream until it ends or fails. */
export async function readUpdates(onUpdate: (update: Update) => void): Promise<void> {
  const stop = new AbortController();
  let timer = setTimeout(() => stop.abort(), SILENCE_MS_MAX);
  try {
    const { body } = await request('stream', { signal: stop.signal });
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let partial = '';
    for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
      clearTimeout(timer);
      timer = setTimeout(() => stop.abort(), SILENCE_MS_MAX);
      const lines = chunk.value.split('\n');
      lines[0] = partial + (lines[0] ?? '');
      partial = lines.pop() ?? '';
      for (const line of lines) onUpdate(JSON.parse(line) as Update);
    }
  } finally {
    clearTimeout(timer);
    stop.abort();
  }
}
