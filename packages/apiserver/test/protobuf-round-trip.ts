import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { buffer } from 'node:stream/consumers';
import type { ObjectMeta } from '@naru/api';
import { eventually } from '@naru/testkit';
import { protobufCodec } from '../src/protobuf/protobuf-codec.ts';

const PROTOBUF = 'application/vnd.kubernetes.protobuf';

/** `generation/resourceVersion` of the object that was read, and of the answer to the update. */
export interface RoundTrip {
  readonly read: string;
  readonly written: string;
}

/** GETs an object as protobuf and PUTs the same bytes, again after a conflict. @throws Error if the server refuses either. */
export async function protobufRoundTrip(url: string, access: RequestOptions): Promise<RoundTrip> {
  const send = async (method: string, body?: Buffer): Promise<{ readonly status: number; readonly bytes: Buffer }> => {
    const headers = { ...(access.headers as object), accept: PROTOBUF, 'content-type': PROTOBUF };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = url.startsWith('https:') ? httpsRequest : httpRequest;
      request(url, { ...access, method, headers }, resolve)
        .on('error', reject)
        .end(body);
    });
    return { status: response.statusCode ?? 0, bytes: await buffer(response) };
  };
  const [read, written] = await eventually(async () => {
    const got = await send('GET');
    const put = got.status === 200 ? await send('PUT', got.bytes) : got;
    if (put.status === 409) throw new Error(`${url}: conflict`);
    return [got, put] as const;
  });
  if (written.status !== 200) throw new Error(`${url}: ${written.status} ${written.bytes.toString()}`);
  return { read: versionOf(read.bytes), written: versionOf(written.bytes) };
}

function versionOf(bytes: Buffer): string {
  const { generation, resourceVersion } = protobufCodec.decode(bytes)['metadata'] as ObjectMeta;
  return `${generation ?? 0}/${resourceVersion ?? ''}`;
}
