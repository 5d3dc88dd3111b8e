/** Sends the probes of one subject to an API server. Probes are dry runs; only the subject itself is stored. */
import { pathOf } from '@naru/api';
import type { ApiserverUnderTest } from '../differential/apiserver-under-test.ts';
import { Masks } from '../differential/masks.ts';
import type { Answer, CorpusRequest, Json } from '../differential/request.ts';
import { probesOf, type Probe } from './probes.ts';
import type { Subject } from './subjects.ts';

const CONCURRENCY = 8;
const mergePatch = 'application/merge-patch+json';

/** A dry run, and the object that it asks the server to store. */
export interface ProbeRequest extends CorpusRequest {
  readonly field: string;
  readonly object: Json;
}

export interface Plan {
  /** Each of these must succeed. */
  readonly setUp: readonly CorpusRequest[];
  readonly probes: readonly ProbeRequest[];
  readonly tearDown: readonly CorpusRequest[];
}

/** The status code of a refusal and its message, or 200, the `changesBetween` the sent and the resulting object, and any warnings. */
export type Outcome = readonly [status: number, detail?: unknown, warnings?: readonly string[]];

const isObject = (value: unknown): value is Json =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** The JSON merge patch that turns `from` into `to`. */
function patchBetween(from: unknown, to: unknown): unknown {
  if (!isObject(from) || !isObject(to)) return to ?? null;
  const changed = Object.keys({ ...from, ...to }).filter((key) => from[key] !== to[key]);
  return Object.fromEntries(changed.map((key) => [key, patchBetween(from[key], to[key])]));
}

/** The parts of `to` that differ from `from`, or undefined if there are none. Lists of equal length are keyed by index. */
function changesBetween(from: unknown, to: unknown): unknown {
  if ((from ?? null) === (to ?? null)) return undefined;
  const areLists = Array.isArray(from) && Array.isArray(to) && from.length === to.length;
  if (!areLists && !(isObject(from) && isObject(to))) return to ?? 'REMOVED';
  const [before, after] = [from as Json, to as Json];
  const changes = Object.keys({ ...before, ...after })
    .map((key) => [key, changesBetween(before[key], after[key])] as const)
    .filter(([, change]) => change !== undefined);
  return changes.length === 0 ? undefined : Object.fromEntries(changes);
}

function describe({ path, value }: Probe): string {
  const text = value === undefined ? 'absent' : JSON.stringify(value);
  return `${path} = ${text.replaceAll(/a{64,}/gu, (run) => `a×${run.length}`)}`;
}

/** Validation does not depend on the encoding, so protobuf needs only ordinary values and zeros. */
const testsEncoding = ({ isOrdinary, value }: Probe): boolean => isOrdinary || value === '';

/** A patch stays JSON, and only its response is protobuf. */
function inProtobuf(request: ProbeRequest): ProbeRequest {
  return { ...request, name: request.name.replace(': ', ' in protobuf: '), encoding: 'protobuf' };
}

export function planOf({ title, resource, object, status, isWanted }: Subject): Plan {
  // The samples of events refer to this namespace. A quota or a limit range must not affect other subjects.
  const namespace = resource.kind === 'Event' ? 'corpus' : title.toLowerCase().replaceAll(/\W/gu, '-');
  const { name = '' } = object['metadata'] as { name?: string };
  const [list, item] = [pathOf(resource, { namespace }), pathOf(resource, { namespace, name })];
  const request = (what: string, method: CorpusRequest['method'], path: string, body?: unknown): CorpusRequest => ({
    name: `${title}: ${what}`,
    method,
    path,
    body,
    ...(method === 'PATCH' ? { type: mergePatch } : {}),
  });
  const patch = (what: string, path: string, from: Json, probe: Probe): ProbeRequest => ({
    ...request(`${what} ${describe(probe)}`, 'PATCH', `${path}?dryRun=All`, patchBetween(from, probe.object)),
    field: probe.path,
    object: probe.object,
  });

  const hasStatus = resource.subresources.some((each) => each.name === 'status');
  const ofObject = probesOf(resource.model, object, (path) => path !== 'status' && isWanted(path));
  const withStatus = { status };
  const ofStatus = probesOf(resource.model, withStatus, (path) => path.startsWith('status') && isWanted(path));
  const create = (each: Probe): ProbeRequest => ({
    ...request(`create ${describe(each)}`, 'POST', `${list}?dryRun=All`, each.object),
    field: each.path,
    object: each.object,
  });
  const updateStatus = (each: Probe): ProbeRequest => patch('update', `${item}/status`, withStatus, each);
  const creates = [...ofObject.map(create), ...ofObject.filter(testsEncoding).map(create).map(inProtobuf)];
  if (!resource.stored) return { setUp: [], probes: creates, tearDown: [] };
  return {
    setUp: [
      request('create', 'POST', list, object),
      ...(hasStatus ? [request('set the status', 'PATCH', `${item}/status`, withStatus)] : []),
    ],
    probes: [
      ...creates,
      ...ofObject.filter((each) => each.isOrdinary).map((each) => patch('update', item, object, each)),
      ...ofObject
        .filter((each) => each.path.startsWith('spec.ephemeralContainers'))
        .map((each) => patch('add', `${item}/ephemeralcontainers`, object, each)),
      ...(hasStatus
        ? [...ofStatus.map(updateStatus), ...ofStatus.filter(testsEncoding).map(updateStatus).map(inProtobuf)]
        : []),
    ],
    tearDown: [request('delete', 'DELETE', item)],
  };
}

/** Creates the namespace of a request, unless it exists. */
async function ensureNamespace(server: ApiserverUnderTest, { path }: CorpusRequest): Promise<void> {
  const name = /\/namespaces\/([^/]+)\//u.exec(path)?.[1];
  if (name === undefined) return;
  await server.ask({ name, method: 'POST', path: '/api/v1/namespaces', body: { metadata: { name } } });
  const accounts = `/api/v1/namespaces/${name}/serviceaccounts`;
  await server.ask({ name, method: 'POST', path: accounts, body: { metadata: { name: 'default' } } });
}

/** The status without the parts that a controller inside either server writes at some time after the request. */
function withoutBackgroundWrites({ kind, status }: Json): unknown {
  if (!isObject(status)) return status;
  if (kind === 'ValidatingAdmissionPolicy')
    return { ...status, observedGeneration: undefined, typeChecking: undefined };
  if (kind === 'CustomResourceDefinition') return { storedVersions: status['storedVersions'] };
  if (kind !== 'FlowSchema') return status;
  const conditions = (status['conditions'] as Json[] | undefined)?.filter(({ type }) => type !== 'Dangling');
  return conditions?.length === 0 ? {} : { conditions };
}

/** Reduces a response to what is compared: whether the request was accepted, and the resulting object. */
function outcomeOf(probe: ProbeRequest, { status, headers, body }: Answer): Outcome {
  if (status >= 300 || !isObject(body)) return [status, (body as Json | null)?.['message']];
  const { managedFields: _fields, resourceVersion: _version, ...metadata } = (body['metadata'] ?? {}) as Json;
  const object = { ...body, metadata, status: withoutBackgroundWrites(body) };
  const masked = new Masks().mask({ status, headers, body: object });
  const changes = changesBetween(probe.object, masked.body);
  const warnings = masked.headers['warning']?.split(/(?:^|; )299 - /u).slice(1);
  return warnings === undefined
    ? [200, changes]
    : [200, changes, warnings.map((each) => JSON.parse(each) as string).toSorted()];
}

/** The outcome of each probe. @throws Error if the server refuses the subject itself. */
export async function runPlan(
  server: ApiserverUnderTest,
  { setUp, probes, tearDown }: Plan,
): Promise<Map<ProbeRequest, Outcome>> {
  const outcomes = new Map<ProbeRequest, Outcome>();
  const send = async (method: CorpusRequest['method']): Promise<void> => {
    const queue = probes.values().filter((each) => each.method === method);
    const work = async (): Promise<void> => {
      for (const each of queue) outcomes.set(each, outcomeOf(each, await server.ask(each)));
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
  };
  if (probes[0] !== undefined) await ensureNamespace(server, probes[0]);
  await send('POST');
  for (const each of setUp) {
    const { status, body } = await server.ask(each);
    if (status >= 300) throw new Error(`${each.name}: ${JSON.stringify(body)}`);
  }
  await send('PATCH');
  for (const each of tearDown) await server.ask(each);
  return outcomes;
}
