import type { KeyValue, ResponseOp } from '@naru/etcd';
import type { Version } from '../../src/mvcc/version.ts';
import type { CommandResult } from '../../src/state-machine/state-machine.ts';
import type { ModelKv } from '../mvcc/model.ts';

/** Converts a state machine's result to the model's format. Undefined for results that the model does not cover. */
export function resultInModelWords(result: CommandResult): unknown {
  switch (result.type) {
    case 'error':
      return { error: result.code };
    case 'range':
      return { revision: result.revision, count: result.count, more: result.more, kvs: result.versions.map(modelKv) };
    case 'put':
      return { revision: result.revision, previous: optional(result.previous) };
    case 'deleteRange':
      return { revision: result.revision, deleted: result.deleted, previous: result.previous.map(modelKv) };
    case 'txn':
      return { succeeded: result.succeeded, results: result.results.map(resultInModelWords) };
    case 'done':
      return { revision: result.revision };
    case 'renewed':
      return { revision: result.revision, ttl: result.ttl };
    default:
      return undefined;
  }
}

export function modelKv(version: Version): ModelKv {
  const { key, create, main, version: number, lease, value } = version;
  return { key, value, create, mod: main, version: number, lease };
}

function optional(version: Version | undefined): ModelKv | undefined {
  return version === undefined ? undefined : modelKv(version);
}

/** Converts a key of a client's response to the model's format. */
export function clientKv(kv: KeyValue): ModelKv {
  return {
    key: kv.key.toString('latin1'),
    value: kv.value.toString(),
    create: kv.createRevision,
    mod: kv.modRevision,
    version: kv.version,
    lease: kv.lease,
  };
}

/** Converts the response to one operation of a txn to the model's format. */
export function responseInModelWords(response: ResponseOp): unknown {
  if ('responsePut' in response) {
    const { header, prevKv } = response.responsePut;
    return { revision: header.revision, previous: prevKv === undefined ? undefined : clientKv(prevKv) };
  }
  if ('responseRange' in response) {
    const { header, count, more, kvs } = response.responseRange;
    return { revision: header.revision, count, more, kvs: kvs.map(clientKv) };
  }
  if ('responseDeleteRange' in response) {
    const { header, deleted, prevKvs } = response.responseDeleteRange;
    return { revision: header.revision, deleted, previous: prevKvs.map(clientKv) };
  }
  const { succeeded, responses } = response.responseTxn;
  return { succeeded, results: responses.map(responseInModelWords) };
}
