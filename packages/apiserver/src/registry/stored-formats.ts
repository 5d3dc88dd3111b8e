/**
 * Converts values written by kube-apiserver to the JSON that this server stores. kube-apiserver writes built-in kinds as
 * protobuf, ends JSON with a newline, and keeps a few kinds in an older version than it serves. This server writes
 * protobuf only for objects whose JSON the store would refuse.
 */
import { equalJson, type StatefulSet, type UnstructuredObject } from '@naru/api';
import { isProtobuf, protobufCodec } from '../protobuf/protobuf-codec.ts';
import { encodeObject, parseObject } from '../storage/object-codec.ts';
import { definitionFromV1beta1 } from './definition-v1beta1.ts';

const NEWLINE = 0x0a;
/** etcd's default request limit of 1.5 MiB, less room for the key, the transaction and encryption. */
const JSON_BYTES_MAX = 1536 * 1024 - 8 * 1024;

/** Storage versions of kube-apiserver 1.34 that differ from the served version in name only. */
const servedVersions: ReadonlyMap<string, string> = new Map([
  ['admissionregistration.k8s.io/v1beta1', 'admissionregistration.k8s.io/v1'],
  ['resource.k8s.io/v1beta2', 'resource.k8s.io/v1'],
  ['storage.k8s.io/v1beta1', 'storage.k8s.io/v1'],
]);

/** The value as compact JSON. This server's own values are returned unparsed. @throws Error that does not quote the value. */
export function toStoredJson(value: Buffer): Buffer {
  if (isProtobuf(value)) return encodeObject(decodeProtobuf(value));
  // Compact JSON has no newline; one in a cached object would split its watch event.
  if (!value.includes(NEWLINE)) return value;
  const object = parseObject(value);
  return encodeObject(object.apiVersion === 'apiextensions.k8s.io/v1beta1' ? definitionFromV1beta1(object) : object);
}

/**
 * The value to store for the JSON of a built-in object. Escapes and base64 can push a legal ConfigMap or Secret over the store's
 * request limit. Such an object is stored as protobuf, as upstream, unless that would lose a field.
 */
export function toStoredValue(json: Buffer): Buffer {
  if (json.length <= JSON_BYTES_MAX) return json;
  const object = parseObject(json);
  if (!protobufCodec.supports(object.apiVersion, object.kind)) return json;
  const value = protobufCodec.transcode(json);
  return equalJson(decodeProtobuf(value), object) ? value : json;
}

function decodeProtobuf(value: Buffer): UnstructuredObject {
  const object = protobufCodec.decode(value, servedVersions) as UnstructuredObject;
  // Protobuf has no type meta for nested objects. Without this default, every update would change an immutable field.
  if (object.kind === 'StatefulSet')
    for (const claim of (object as StatefulSet).spec?.volumeClaimTemplates ?? [])
      Object.assign(claim, { kind: 'PersistentVolumeClaim', apiVersion: 'v1' });
  return object;
}
