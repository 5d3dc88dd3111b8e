/** Which integers beyond 2^53 are accepted. The bodies are text, and adjacent integers get different answers. */
import { patchTypes } from '@naru/api';
import { NAMESPACE } from './kind-samples.ts';
import type { CorpusRequest } from './request.ts';

const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
const counters = `/apis/int64.example.com/v1/namespaces/${NAMESPACE}/counters`;
const pods = `/api/v1/namespaces/${NAMESPACE}/pods`;

const definition = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: counters.int64.example.com}
spec:
  group: int64.example.com
  scope: Namespaced
  names: {plural: counters, kind: Counter}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          integer: {type: integer, format: int64}
          float: {type: number}
          either: {x-kubernetes-int-or-string: true}
          bounded: {type: integer, maximum: 9007199254740993, minimum: -9007199254740992}
          even: {type: integer, multipleOf: 2}
          listed: {type: integer, enum: [9007199254740993]}
          set: {type: array, items: {type: integer}, x-kubernetes-list-type: set}
          odd:
            type: integer
            default: 9223372036854775807
            x-kubernetes-validations: [{rule: self % 2 == 1}]
`;

const counterFields = [
  '"integer":9223372036854775807',
  '"integer":-9223372036854775808',
  '"integer":9223372036854775808',
  '"integer":1e18',
  '"float":9007199254740993',
  '"either":9007199254740993',
  '"bounded":9007199254740992',
  '"bounded":9007199254740993',
  '"bounded":-9007199254740993',
  '"even":9007199254740994',
  '"even":9007199254740993',
  '"listed":9007199254740993',
  '"listed":9007199254740992',
  '"set":[9007199254740992,9007199254740993]',
  '"set":[9007199254740993,9007199254740993]',
  '"odd":9223372036854775806',
];

const podFields = [
  '"terminationGracePeriodSeconds":9223372036854775807',
  '"terminationGracePeriodSeconds":9223372036854775808',
  '"terminationGracePeriodSeconds":-9223372036854775809',
  '"activeDeadlineSeconds":9007199254740993',
  '"priority":9007199254740993',
  '"hostname":9007199254740993',
  '"securityContext":9007199254740993',
];

const pod = (fields: string): string =>
  `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"int64"},"spec":{${fields},"containers":[{"name":"c","image":"image:1"}]}}`;

export const int64Requests: readonly CorpusRequest[] = [
  { name: 'int64: a definition', method: 'POST', path: definitions, type: 'application/yaml', body: definition },
  {
    name: 'int64: it is served',
    method: 'GET',
    path: `${counters}/none`,
    until: ({ body }) => JSON.stringify(body).includes('counters'),
  },
  ...counterFields.map((field): CorpusRequest => ({
    name: `int64: a counter with ${field}`,
    method: 'POST',
    path: `${counters}?dryRun=All`,
    body: `{"apiVersion":"int64.example.com/v1","kind":"Counter","metadata":{"name":"a"},${field}}`,
  })),
  ...podFields.map((field): CorpusRequest => ({
    name: `int64: a pod with ${field}`,
    method: 'POST',
    path: `${pods}?dryRun=All`,
    body: pod(field),
  })),
  {
    name: 'int64: a pod with the longest grace period',
    method: 'POST',
    path: pods,
    body: pod('"nodeName":"n","terminationGracePeriodSeconds":9223372036854775807'),
  },
  ...['9223372036854775807', '9223372036854775806'].map((value): CorpusRequest => ({
    name: `int64: test for ${value}`,
    method: 'PATCH',
    path: `${pods}/int64`,
    type: patchTypes.json,
    body: `[{"op":"test","path":"/spec/terminationGracePeriodSeconds","value":${value}}]`,
  })),
  { name: 'int64: delete the pod', method: 'DELETE', path: `${pods}/int64` },
  { name: 'int64: delete the pod at once', method: 'DELETE', path: `${pods}/int64?gracePeriodSeconds=0` },
];
