import { deserialize, serialize } from 'node:v8';
import type { EmbeddedSnapshot } from '@naru/embedded';
import { embeddedOf } from './backend.ts';
import type { CallContext } from './call-context.ts';

/** Returns the snapshot as one buffer, which is cheap to copy between threads. */
export async function snapshot({ backend }: CallContext): Promise<Uint8Array> {
  return serialize(await embeddedOf(backend, 'snapshot').snapshot());
}

export async function restore({ backend }: CallContext, data: Uint8Array): Promise<void> {
  await embeddedOf(backend, 'restore').restore(deserialize(data) as EmbeddedSnapshot);
}
