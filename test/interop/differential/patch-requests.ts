/** The JSON Patch dialect, and how the result of a patch is decoded. All patches are dry runs against the same objects. */
import { patchTypes } from '@naru/api';
import { NAMESPACE } from './kind-samples.ts';
import type { CorpusRequest } from './request.ts';

const deployments = `/apis/apps/v1/namespaces/${NAMESPACE}/deployments`;
const deployment = `${deployments}/patched`;
const container = '/spec/template/spec/containers/0';
const args = `${container}/args`;
const labels = '/metadata/labels';

const indexes = ['-', '-1', '-3', '-4', '-5', '3', '4', '01', '+1', '-0', '1.0', '', 'length'];

const jsonPatches: readonly unknown[] = [
  ...indexes.flatMap((index) =>
    ['add', 'replace', 'remove', 'test'].map((op) => [{ op, path: `${args}/${index}`, value: 'c' }]),
  ),
  [{ op: 'replace', path: '/spec/template/spec/containers/-1/image', value: 'other' }],
  [{ op: 'move', from: `${args}/0`, path: `${args}/-1` }],
  [{ op: 'move', from: `${args}/-1`, path: `${args}/0` }],
  [{ op: 'move', from: `${labels}/none`, path: `${labels}/b` }],
  [{ op: 'move', from: labels, path: `${labels}/b` }],
  [{ op: 'move', from: `${labels}/a`, path: `${labels}/a` }],
  [{ op: 'copy', from: `${args}/-2`, path: `${args}/-` }],
  [{ op: 'copy', from: `${labels}/none`, path: args }],
  [{ op: 'copy', from: '/none/none', path: args }],
  [{ op: 'copy', from: '', path: args }],
  [{ op: 'copy', path: args }],
  [{ op: 'add', path: args }],
  [{ op: 'replace', path: args }],
  [{ op: 'replace', path: `${labels}/b`, value: 'b' }],
  [{ op: 'add', path: `ignored${labels}/b`, value: 'b' }],
  [{ op: 'add', path: 'spec', value: {} }],
  [{ op: 'add', path: '', value: {} }],
  [{ op: 'remove', path: '' }],
  [{ op: 'replace', path: '', value: 1 }],
  [
    { op: 'replace', path: '', value: 'a' },
    { op: 'add', path: `${labels}/b`, value: 'b' },
  ],
  [{ op: 'add', path: `${labels}/x.io~1b`, value: 'b' }],
  [{ op: 'add', path: `${labels}/constructor`, value: 'b' }],
  [{ op: 'remove', path: `${labels}/constructor` }],
  [{ op: 'add', path: `${labels}/a/b`, value: 'b' }],
  [{ op: 'test', path: `${labels}/none`, value: null }],
  [{ op: 'test', path: `${labels}/none` }],
  [{ op: 'test', path: `${labels}/none`, value: '' }],
  [{ op: 'test', path: `${labels}/a` }],
  [{ op: 'test', path: `${labels}/a`, value: null }],
  [{ op: 'test', path: '/none/none', value: null }],
  [{ op: 'test', path: labels, value: { a: 'a' } }],
  [{ op: 'test', path: args, value: ['a', 'b', 'c'] }],
  [{ op: 'test', path: '', value: {} }],
  [{ op: 'ADD', path: `${labels}/b`, value: 'b' }],
  [{ op: 'remove' }],
  [{ op: 1, path: labels }],
  [{ op: 'remove', path: 1 }],
  [{ op: 'remove', path: labels, from: null, comment: 'unknown' }],
  [null],
  [1],
  [],
  null,
  [{ op: 'replace', path: '/apiVersion', value: 'apps/v1beta2' }],
  [{ op: 'replace', path: '/kind', value: 'StatefulSet' }],
  [{ op: 'replace', path: '/spec/replicas', value: 'one' }],
  [{ op: 'add', path: '/spec/unknown', value: 1 }],
];

const mergePatches: readonly string[] = [
  '{"kind":"StatefulSet"}',
  '{"apiVersion":"extensions/v1beta1","kind":"Deployment","metadata":{"labels":{"b":"b"}}}',
  '{"apiVersion":"extensions/v1beta1","metadata":{"labels":null}}',
  '{"apiVersion":"apps/v1beta1","metadata":{"labels":null}}',
  '{"apiVersion":"apps/v1beta2","metadata":{"labels":null}}',
  '{"apiVersion":"apps/v2"}',
  '{"apiVersion":null,"kind":null}',
  '{"apiVersion":null}',
  '{"kind":null}',
  '{"kind":1}',
  '{"spec":{"replicas":"one"}}',
  '{"spec":{"unknown":1}}',
  '{"spec":{"replicas":2,"replicas":3}}',
  '{"metadata":{"annotations":{"$patch":"replace","a":"a"}}}',
  '{"metadata":{"annotations":{"$patch":"delete"}}}',
  '{"spec":{"template":{"spec":{"tolerations":[{"key":"a","operator":"Exists","value":null}]}}}}',
  'null',
  '[]',
  '1',
];

function patch(type: keyof typeof patchTypes, body: string, { path = deployment, query = '' } = {}): CorpusRequest {
  return {
    name: `patches: ${type} ${path.slice(deployment.length)}${query} ${body}`,
    method: 'PATCH',
    path: `${path}?dryRun=All${query}`,
    type: patchTypes[type],
    body,
  };
}

const strict = { query: '&fieldValidation=Strict' };
const scale = { path: `${deployment}/scale` };

export const patchRequests: readonly CorpusRequest[] = [
  {
    name: 'patches: create a Deployment',
    method: 'POST',
    path: deployments,
    body: {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'patched', labels: { a: 'a' } },
      spec: {
        selector: { matchLabels: { a: 'a' } },
        template: {
          metadata: { labels: { a: 'a' } },
          spec: { containers: [{ name: 'c', image: 'image:1', args: ['a', 'b', 'c'] }] },
        },
      },
    },
  },
  ...jsonPatches.map((each) => patch('json', JSON.stringify(each))),
  patch('json', '[{"op":"add","op":"remove","path":"/metadata/labels"}]'),
  patch('json', '[{"op":"add","path":"/spec/unknown","value":1,"comment":1}]', strict),
  patch('json', '[{"op":"remove","path":1}]', { query: '&fieldValidation=Ignore' }),
  ...(['merge', 'strategicMerge'] as const).flatMap((type) => [
    ...mergePatches.map((each) => patch(type, each)),
    patch(type, '{"spec":{"unknown":1}}', strict),
    patch(type, '{"spec":{"replicas":2,"replicas":3}}', strict),
    patch(type, '{"kind":"Deployment","apiVersion":"apps/v1","spec":{"replicas":2}}', scale),
    patch(type, '{"kind":"Scale","status":{"replicas":2}}', { path: `${deployment}/status` }),
  ]),
];
