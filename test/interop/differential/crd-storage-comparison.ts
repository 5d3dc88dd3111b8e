/**
 * Conversion webhooks, stored forms, and CRDs and objects that were written to the store directly: naru's API server must respond
 * and store as kube-apiserver 1.34 does.
 */
import assert from 'node:assert/strict';
import { parseJson } from '@naru/api';
import { EtcdClient } from '@naru/etcd-client';
import { ConversionHook } from '../../../packages/apiserver/test/conversion-hook.ts';
import type { Comparison, Side } from '../comparison.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';
import { compareAnswers } from './compare.ts';
import { convert, storageSteps, type Step, type StoreStep } from './crd-storage-steps.ts';
import { explains } from './known-difference.ts';
import { knownDifferences } from './known-differences.ts';
import { Masks } from './masks.ts';
import type { Answer } from './request.ts';

/** Kubernetes 1.34 fails this valid request with 500. naru prunes the unknown field, as in every other conversion. */
const UPSTREAM_FAILURE = 'crd paints: apply although the webhook adds an unknown field';

async function access(etcd: EtcdClient, step: StoreStep): Promise<Answer> {
  const key = Buffer.from(step.key);
  if (step.value !== undefined) {
    await etcd.put({ key, value: Buffer.from(`${JSON.stringify(step.value)}\n`) });
    return { status: 201, headers: {}, body: null };
  }
  const [stored] = (await etcd.range({ key })).kvs;
  return { status: stored === undefined ? 404 : 200, headers: {}, body: parseJson(stored?.value.toString() ?? 'null') };
}

/** Keys a list of conditions by type, because upstream's controllers add them in any order. */
function byType(answer: Answer): Answer {
  const conditions = answer.body as readonly { readonly type: string }[];
  return { ...answer, body: Object.fromEntries(conditions.map((each) => [each.type, each])) };
}

async function observe(side: Side, steps: readonly Step[]): Promise<Answer[]> {
  await using hook = await ConversionHook.start();
  hook.respond = convert;
  await using server = await ApiserverUnderTest.start(side);
  await using etcd = new EtcdClient({ endpoints: [server.storeUrl] });
  const webhook = { url: hook.url, caBundle: hook.cert.toString('base64') };
  server.memory.keep('webhook', webhook);
  const masks = new Masks();
  const answers: Answer[] = [];
  for (const step of steps) {
    const text = JSON.stringify(await ('key' in step ? access(etcd, step) : server.ask(step)));
    const answer = masks.mask(
      JSON.parse(text.replaceAll(webhook.url, 'URL').replaceAll(webhook.caBundle, 'CA')) as Answer,
    );
    answers.push('part' in step && step.part?.at(-1) === 'conditions' ? byType(answer) : answer);
  }
  assert.ok(hook.asked.length > 0, 'the webhook was not called');
  return answers;
}

export const crdStorageComparison: Comparison<Step, Answer> = {
  name: 'crd-storage',
  setup: upstreamSetup,
  requests: storageSteps,
  observe,
  check(t, exchanges) {
    for (const { request, ours, upstream } of exchanges) {
      const { name } = request;
      const unlisted = compareAnswers(name, { ours, upstream }).filter(
        (each) => !knownDifferences.some((rule) => explains(rule, each)),
      );
      if (name === UPSTREAM_FAILURE) t.same([ours.status, upstream.status], [200, 500], name);
      else t.same(unlisted, [], name);
    }
  },
};
