/** The interface between the proxy and its HTTP/1.1 and HTTP/2 connections to backends. */
import type { Socket } from 'node:net';
import type { FieldList, ResponseHead } from '@naru/component';

export interface BackendRequest {
  readonly method: string;
  /** The path and query. */
  readonly url: string;
  readonly host: string;
  /** End-to-end headers, without Host and Content-Length. */
  readonly headers: FieldList;
  /** The length of the body; undefined if it is unknown. */
  readonly bodyBytes: number | undefined;
  /** The protocols to offer in an Upgrade header. */
  readonly upgrade: string | undefined;
}

/** Receives one response. The last call is `onEnd`, `onUpgrade` or `onError`, unless the stream is aborted. */
export interface ResponseHandler {
  /** Also called for informational responses. */
  onHead(head: ResponseHead): void;
  onData(chunk: Buffer): void;
  /** Everything received so far has been delivered, and the response continues. */
  onFlush(): void;
  onEnd(trailers: FieldList): void;
  /** The backend has switched protocols. The handler takes over the paused socket. */
  onUpgrade(head: ResponseHead, socket: Socket): void;
  /** The backend accepts more of the request body. */
  onDrain(): void;
  /** Also receives errors thrown by the other methods. */
  onError(error: unknown): void;
}

/** One request in flight. */
export interface BackendStream {
  /** Writes a part of the body. After false, wait for `onDrain`. */
  write(chunk: Buffer): boolean;
  /** Ends the body. Not called for a request without one. */
  end(): void;
  pause(): void;
  resume(): void;
  abort(): void;
}

/** A connection that is reserved for one request. Call exactly one of its methods. */
export interface BackendConnection {
  send(request: BackendRequest, handler: ResponseHandler): BackendStream;
  release(): void;
}

export interface ConnectOptions {
  /** The TLS server name; empty for none. */
  readonly serverName: string;
  /** 0 disables the timeout. */
  readonly timeoutMs: number;
}

/** The connections to one endpoint. */
export interface Pool {
  /** Requests in flight, including those that wait for a connection. */
  readonly active: number;
  readonly isEmpty: boolean;
  /** Reserves an open connection, if one is available. */
  reuse(serverName: string): BackendConnection | undefined;
  /** Reserves a new connection. */
  connect(options: ConnectOptions): Promise<BackendConnection>;
  /** Closes the connections that have been idle for too long. */
  sweep(): void;
  destroy(): void;
}

/** The backend closed the connection or refused the stream before it sent any part of a response. */
export class NoResponseError extends Error {
  override readonly name = 'NoResponseError';
  /** Whether the connection was used before, so that the backend may just have closed it for being idle. */
  readonly wasReused: boolean;

  constructor(options: { readonly wasReused: boolean; readonly cause: unknown }) {
    super('the backend closed the connection without a response', { cause: options.cause });
    this.wasReused = options.wasReused;
  }
}
