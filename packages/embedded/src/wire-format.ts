/** Reads requests and watch streams with the API server's own parsers, for a proxy in front of it. */
import { attempt, isJsonObject, type JsonObject } from '@naru/api';
import { isProtobuf, protobufCodec, requestInfoOf, splitUrl, type RequestInfo } from '@naru/apiserver';

export { acceptWatchSocket, isWebSocketWatch, takeWebSocketToken } from '@naru/apiserver';

export interface RequestTarget extends RequestInfo {
  readonly query: URLSearchParams;
}

/** @throws URIError for bad escapes. */
export function readRequest(method: string, url: string): RequestTarget {
  const { path, query } = splitUrl(url);
  return { ...requestInfoOf(method, path, query), query };
}

/** Decodes a request's body or a stored value. Undefined if it is neither JSON nor protobuf. */
export function decodeBody(bytes: Buffer): unknown {
  return attempt(() => (isProtobuf(bytes) ? protobufCodec.decode(bytes) : JSON.parse(bytes.toString())));
}

export interface WatchFormat {
  /** The first event of `bytes` and its length, or undefined if it is incomplete. */
  read(bytes: Buffer): { readonly type: string; readonly object: unknown; readonly length: number } | undefined;
  write(type: string, object: JsonObject): Buffer;
}

const json: WatchFormat = {
  read(bytes) {
    const length = bytes.indexOf('\n') + 1;
    if (length === 0) return undefined;
    const event = decodeBody(bytes.subarray(0, length));
    const { type, object } = isJsonObject(event) ? event : {};
    return { type: String(type), object, length };
  },
  write: (type, object) => Buffer.from(`${JSON.stringify({ type, object })}\n`),
};

const protobuf: WatchFormat = {
  read(bytes) {
    const frame = protobufCodec.readFrame(bytes);
    return frame && { type: frame.type, object: decodeBody(frame.body), length: frame.length };
  },
  write: (type, object) => protobufCodec.frame(type, protobufCodec.encode(object)),
};

export const watchFormatOf = (contentType = ''): WatchFormat => (contentType.includes('protobuf') ? protobuf : json);
