export * as frames from './frames.ts';
export { HpackDecoder, type Header } from './hpack-decoder.ts';
export { encodeHeaders } from './hpack-encoder.ts';
export { Http2Connection } from './http2-connection.ts';
export { Http2Request, type HttpRequest } from './http2-request.ts';
export { Http2Response, type BodyWriter, type HttpResponse } from './http2-response.ts';
export { Http2Server } from './http2-server.ts';
export type { Http2Stream, StreamListener } from './http2-stream.ts';
