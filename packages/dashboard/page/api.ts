/** Requests to the dashboard's server. */
import { STREAM_PROTOCOL, TOKEN_PROTOCOL_PREFIX, type Refusal, type Update } from '../src/protocol.ts';

/** Updates arrive several times a second, so this much silence means that the connection is dead. */
const SILENCE_MS_MAX = 10_000;

export class ApiError extends Error {
  readonly status: number;
  readonly urlCommand: string | undefined;

  constructor(status: number, { message, urlCommand }: Refusal) {
    super(message);
    this.status = status;
    this.urlCommand = urlCommand;
  }
}

const storedToken = (): string => localStorage.getItem('token') ?? '';

async function request(path: string, init: RequestInit = {}, token = storedToken()): Promise<Response> {
  const headers = {
    authorization: `Bearer ${encodeURIComponent(token)}`,
    ...(init.body === undefined ? {} : { 'content-type': 'application/json' }),
  };
  const response = await fetch(`api/${path}`, { ...init, headers, credentials: 'omit' });
  if (response.ok) return response;
  throw new ApiError(response.status, (await response.json()) as Refusal);
}

const checkAccess = async (token?: string): Promise<Response> =>
  await request('access', { signal: AbortSignal.timeout(SILENCE_MS_MAX) }, token);

/**
 * Moves the token from the URL to local storage, which all tabs of this origin and port share. A cookie would be sent to every port
 * of localhost. The token of an old URL is dropped, so that it does not lock the other tabs out.
 */
export async function takeToken(): Promise<void> {
  const token = new URLSearchParams(location.hash.slice(1)).get('token');
  if (token === null) return;
  history.replaceState(null, '', location.pathname);
  const error = await checkAccess(token).catch((cause: unknown) => cause);
  if (!(error instanceof ApiError && error.status === 401)) localStorage.setItem('token', token);
}

export async function get<T>(path: string, signal: AbortSignal): Promise<T> {
  return (await (await request(path, { signal })).json()) as T;
}

export async function post(path: string, body: object = {}): Promise<void> {
  await request(path, { method: 'POST', body: JSON.stringify(body) });
}

/** Reads the stream of updates until it ends. @throws ApiError if the server refuses this page */
export async function readUpdates(onUpdate: (update: Update) => void): Promise<void> {
  await checkAccess();
  const socket = new WebSocket(`ws://${location.host}/api/stream`, [
    STREAM_PROTOCOL,
    TOKEN_PROTOCOL_PREFIX + storedToken(),
  ]);
  const { promise: ended, resolve: end } = Promise.withResolvers<unknown>();
  let timer = setTimeout(end, SILENCE_MS_MAX);
  socket.addEventListener('close', end);
  socket.addEventListener('message', ({ data }: MessageEvent<string>) => {
    clearTimeout(timer);
    timer = setTimeout(end, SILENCE_MS_MAX);
    onUpdate(JSON.parse(data) as Update);
  });
  await ended;
  clearTimeout(timer);
  socket.close();
}
