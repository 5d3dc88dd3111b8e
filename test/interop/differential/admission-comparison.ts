/** Webhooks and policies must match the same requests, and see the same objects, as on kube-apiserver 1.34. */
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { KubeObject } from '@naru/api';
import { TestAuthority } from '@naru/testkit';
import type { Comparison, Side } from '../comparison.ts';
import { admissionRequests, admissionSetup, patchesByPath } from './admission-requests.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';
import type { CorpusRequest, Json } from './request.ts';

/** The parts of an object that show its version and the mutations. */
function summaryOf(object: unknown): unknown {
  if (object === null) return null;
  const { apiVersion, kind, metadata, spec, note, message, code } = object as Json;
  if (kind === 'Status') return { code };
  // These kinds show which fields the server has set so far.
  if (kind === 'Secret') return { kind, metadata: Object.keys(metadata as Json).toSorted() };
  if (kind === 'Service')
    return {
      kind,
      allocated: JSON.stringify(spec)
        .match(/"(?:clusterIP|nodePort)"/gu)
        ?.toSorted(),
    };
  return { apiVersion, kind, note, message, spec: kind === 'Deployment' || kind === 'Pod' ? undefined : spec };
}

/** For each request: its response, and the reviews that it caused. */
async function observe(side: Side, requests: readonly CorpusRequest[]): Promise<Json[]> {
  const authority = await TestAuthority.create('webhooks');
  const serving = await authority.issue({ subject: [{ CN: ['webhook'] }], hosts: ['127.0.0.1'] });
  let reviews: Record<string, unknown> = {};
  const hook = createServer(serving, (incoming, response) => {
    void json(incoming).then((review) => {
      const { request, ...typeMeta } = review as { readonly request: Json };
      const { uid, userInfo: _userInfo, options: _options, object, oldObject, ...rest } = request;
      const [path = ''] = (incoming.url ?? '').split('?');
      if (path === '/moved') return response.writeHead(307, { location: '/target' }).end();
      const name = (rest['name'] as string | undefined)?.replace(/(?<=^generated-).+/u, 'XXXXX');
      const { labels } = (object as KubeObject | null)?.metadata ?? {};
      const allowed = path !== `/order/${labels?.['deny']}`;
      reviews[path] = { ...rest, name, object: summaryOf(object), oldObject: summaryOf(oldObject) };
      const operations = patchesByPath[path];
      const patch = operations && { patchType: 'JSONPatch', patch: btoa(JSON.stringify(operations)) };
      response.writeHead(200, { 'content-type': 'application/json', connection: 'close' });
      return response.end(JSON.stringify({ ...typeMeta, response: { uid, allowed, ...patch } }));
    });
  });
  await using _hook = hook.listen(0, '127.0.0.1');
  await once(hook, 'listening');
  await using server = await ApiserverUnderTest.start(side);
  const origin = `https://127.0.0.1:${(hook.address() as AddressInfo).port}`;
  // The bundle has the webhook's own certificate instead of its CA, as with envtest.
  server.memory.keep('webhook', { origin, caBundle: btoa(serving.cert) });
  for (const request of admissionSetup()) {
    const answer = await server.ask(request);
    if (!(request.until?.(answer) ?? answer.status === 201))
      throw new Error(`${side}: ${request.name}: ${JSON.stringify(answer)}`);
  }
  const outcomes: Json[] = [];
  for (const request of requests) {
    reviews = {};
    const { status, headers, body } = await server.ask(request);
    outcomes.push({ status, warning: headers['warning'], body: summaryOf(body), reviews });
  }
  return outcomes;
}

export const admissionComparison: Comparison<CorpusRequest, Json> = {
  name: 'admission',
  setup: [upstreamSetup, admissionSetup(), patchesByPath],
  requests: admissionRequests,
  observe,
  check(t, exchanges) {
    for (const { request, ours, upstream } of exchanges)
      // Since 1.37, webhooks do not see access and token reviews (kubernetes/kubernetes#140019).
      if (request.path.endsWith('reviews'))
        t.strictSame(
          [ours['status'], ours['warning'], ours['reviews']],
          [upstream['status'], upstream['warning'], {}],
          request.name,
        );
      else t.strictSame(ours, upstream, request.name);
    t.match(
      exchanges.find(({ request }) => request.name === 'patch a scale')?.ours,
      {
        body: { spec: { replicas: 7 } },
        warning: /replicas 7/u,
        reviews: { '/scale': { operation: 'UPDATE', subResource: 'scale' } },
      },
      'the webhooks and policies are in effect',
    );
  },
};
