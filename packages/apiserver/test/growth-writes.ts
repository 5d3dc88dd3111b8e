import assert from 'node:assert/strict';
import { patchTypes, type JsonObject } from '@naru/api';
import type { Measure } from '@naru/testkit';
import type { Answer, ApiClient } from './api-fixture.ts';

export interface Writes {
  readonly collection: string;
  /** A small valid object, which is stored if `object` is rejected. */
  readonly base: JsonObject;
  readonly object: JsonObject;
  /** The target of the update and the patches. */
  readonly changed: JsonObject;
  readonly subresource?: '' | '/status';
}

/** Measures each way to write an object, then its table and its deletion. Returns each step's status code. */
export async function measureWrites(api: ApiClient, writes: Writes, measure: Measure): Promise<Record<string, number>> {
  const { collection, base, object, changed, subresource = '' } = writes;
  const codes: Record<string, number> = {};
  const send = async (
    step: string,
    method: string,
    url: string,
    body: unknown,
    type = 'application/json',
  ): Promise<Answer> => {
    const raw = JSON.stringify(body);
    const answer = await measure(step, async () => await api.request(method, url, { raw, type }));
    assert.notEqual(answer.body.reason, 'InternalError', `${step}: ${answer.text.slice(0, 300)}`);
    codes[step] = answer.status;
    return answer;
  };
  let stored = subresource === '' ? await send('create', 'POST', collection, object) : undefined;
  if (stored?.status !== 201) stored = await api.request('POST', collection, { body: base });
  assert.equal(stored.status, 201, stored.text);
  const path = `${collection}/${stored.body.metadata.name}`;
  if (subresource !== '') await send('create', 'PATCH', path + subresource, object, patchTypes.merge);

  const url = `${path}${subresource}?dryRun=All&fieldManager=test`;
  const { resourceVersion } = (await api.request('GET', path)).body.metadata;
  const metadata = { resourceVersion, ...(changed['metadata'] as object) };
  await send('update', 'PUT', url, { ...changed, metadata });
  const operations = Object.entries({ ...changed, metadata }).map(([name, value]) => ({
    op: 'add',
    path: `/${name}`,
    value,
  }));
  await send('JSON patch', 'PATCH', url, operations, patchTypes.json);
  await send('merge patch', 'PATCH', url, changed, patchTypes.merge);
  await send('strategic merge patch', 'PATCH', url, changed, patchTypes.strategicMerge);
  const configuration = { ...changed, metadata: { ...metadata, managedFields: undefined } };
  await send('apply', 'PATCH', `${url}&force=true`, configuration, patchTypes.apply);
  const headers = { accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' };
  await measure('table', async () => await api.request('GET', path, { headers }));
  await send('delete', 'DELETE', path, {});
  await send('patch after delete', 'PATCH', path, { metadata: { labels: { a: 'b' } } }, patchTypes.merge);
  await api.request('PATCH', path, { body: { metadata: { finalizers: null } }, type: patchTypes.merge });
  return codes;
}
