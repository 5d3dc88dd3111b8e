/** Builds a CustomResourceDefinition and the requests for it and its objects. */
import type { Answer, CorpusRequest, Json } from './request.ts';

export const DEFINITIONS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
export const GROUP = 'crd.example.com';
export const MERGE = 'application/merge-patch+json';
export const APPLY = 'application/apply-patch+yaml';
export const AS_TABLE = { accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' };

export const string = { type: 'string' };
export const integer = { type: 'integer' };
export const preserve = { 'x-kubernetes-preserve-unknown-fields': true };
export const embedded = { 'x-kubernetes-embedded-resource': true };
export const object = (properties: Json, more: Json = {}): Json => ({ type: 'object', properties, ...more });
export const array = (items: unknown, more: Json = {}): Json => ({ type: 'array', items, ...more });
export const mapList = (properties: Json, more: Json = {}): Json =>
  array(object({ name: string, ...properties }, { required: ['name'], ...more }), {
    'x-kubernetes-list-type': 'map',
    'x-kubernetes-list-map-keys': ['name'],
  });
export const rules = (...all: readonly (string | Json)[]): Json => ({
  'x-kubernetes-validations': all.map((rule) => (typeof rule === 'string' ? { rule } : rule)),
});

/** A served version. v1 is the storage version unless `more` says otherwise. */
export const version = (openAPIV3Schema: Json, more: Json = {}): Json => ({
  name: 'v1',
  served: true,
  storage: (more['name'] ?? 'v1') === 'v1',
  schema: { openAPIV3Schema },
  ...more,
});

export const contains =
  (text: string) =>
  ({ body }: Answer): boolean =>
    JSON.stringify(body).includes(text);

type More = Partial<CorpusRequest>;

/** One cluster-scoped CRD. Request names start with `crd PLURAL: `. */
export class CrdFixture {
  readonly kind: string;
  readonly plural: string;
  /** The path of the CRD itself. */
  readonly self: string;

  constructor(kind: string) {
    this.kind = kind;
    this.plural = `${kind.toLowerCase()}s`;
    this.self = `${DEFINITIONS}/${this.plural}.${GROUP}`;
  }

  definition(versions: readonly Json[], spec: Json = {}, metadata: Json = {}): Json {
    return {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `${this.plural}.${GROUP}`, ...metadata },
      spec: { group: GROUP, scope: 'Cluster', names: { plural: this.plural, kind: this.kind }, versions, ...spec },
    };
  }

  path(rest = '', name = 'v1'): string {
    return `/apis/${GROUP}/${name}/${this.plural}${rest}`;
  }

  object(name: string, { metadata, ...fields }: Json = {}, at = 'v1'): Json {
    return { apiVersion: `${GROUP}/${at}`, kind: this.kind, metadata: { name, ...(metadata as Json) }, ...fields };
  }

  ask(name: string, method: CorpusRequest['method'], path: string, more: More = {}): CorpusRequest {
    return { name: `crd ${this.plural}: ${name}`, method, path, ...more };
  }

  /** Creates the CRD and waits until it is served. */
  install(versions: readonly Json[], spec: Json = {}, metadata: Json = {}): CorpusRequest[] {
    return [
      this.ask('create the CRD', 'POST', DEFINITIONS, { body: this.definition(versions, spec, metadata) }),
      this.ask('the CRD is served', 'GET', this.path(), { until: ({ status }) => status === 200 }),
    ];
  }

  /** Replaces the CRD's versions, and waits until a printer column named after the change shows that they are served. */
  revise(change: string, versions: readonly Json[]): CorpusRequest[] {
    const additionalPrinterColumns = [{ name: change, type: 'string', jsonPath: '.none' }];
    const body = { spec: { versions: versions.map((each) => ({ ...each, additionalPrinterColumns })) } };
    return [
      this.ask(change, 'PATCH', this.self, { type: MERGE, body, part: ['spec'] }),
      this.ask(`${change}, served`, 'GET', this.path('?labelSelector=none'), {
        headers: AS_TABLE,
        until: contains(change),
      }),
    ];
  }

  create(name: string, fields: Json = {}, at = 'v1'): CorpusRequest {
    return this.ask(`create ${name}`, 'POST', this.path('', at), { body: this.object(name, fields, at) });
  }

  /** One dry-run create for each entry. */
  tryCreate(cases: Readonly<Record<string, Json>>, query = ''): CorpusRequest[] {
    return Object.entries(cases).map(([name, fields]) =>
      this.ask(`create with ${name}`, 'POST', this.path(`?dryRun=All${query}`), { body: this.object('dry', fields) }),
    );
  }

  patch(name: string, rest: string, body: unknown, more: More = {}): CorpusRequest {
    return this.ask(name, 'PATCH', this.path(rest), { type: MERGE, body, ...more });
  }

  /** One dry-run merge patch for each entry. */
  tryPatch(rest: string, cases: Readonly<Record<string, Json>>): CorpusRequest[] {
    return Object.entries(cases).map(([name, body]) => this.patch(name, `${rest}?dryRun=All`, body));
  }

  apply(name: string, target: string, fields: Json, query = 'fieldManager=ann'): CorpusRequest {
    const [objectName = ''] = target.split('/');
    return this.patch(name, `/${target}?${query}`, this.object(objectName, fields), { type: APPLY });
  }
}
