/** Decodes a request body for the audit log, which has it as JSON with its defaults, whatever the client's encoding. */
import { isStatusError, parseJson, type UnstructuredObject } from '@naru/api';
import type { AuditEntry } from '../../audit/auditor.ts';
import type { ApiRequest } from '../api-request.ts';
import { decodeObjectBody, parseBody } from '../negotiation/object-body.ts';
import type { RequestBody } from '../negotiation/request-body.ts';
import { bodyKindOf } from './request-checks.ts';
import type { ServedResource } from './served-resource.ts';

/** Records nothing of a body that cannot be decoded. The handler rejects it. */
export function auditRequestBody(request: ApiRequest, served: ServedResource): void {
  const { audit, body } = request;
  if (audit === undefined || body === undefined || body.bytes.length === 0) return;
  try {
    record(audit, { ...request, body }, served);
  } catch (error) {
    if (!isStatusError(error) && !(error instanceof SyntaxError)) throw error;
  }
}

function record(audit: AuditEntry, { info, body }: ApiRequest & { body: RequestBody }, served: ServedResource): void {
  const { resource, registry, view } = served;
  if (info.verb === 'patch') {
    const { yaml, bytes } = body;
    audit.setRequestObject(() => parseJson(yaml !== undefined && 'json' in yaml ? yaml.json : bytes.toString()));
  } else if (info.verb === 'delete' || info.verb === 'deletecollection') {
    // Upstream logs this version, whichever the client has sent.
    const typeMeta = { kind: 'DeleteOptions', apiVersion: 'meta.k8s.io/__internal' };
    audit.setRequestObject(() => ({ ...parseBody(body, typeMeta.kind).value, ...typeMeta }));
  } else if (info.verb === 'create' || info.verb === 'update') {
    const kind = bodyKindOf(resource, info.subresource);
    const object: UnstructuredObject = decodeObjectBody(body, kind, { fieldValidation: 'Ignore', warn: () => {} });
    audit.setObjectMeta(object.metadata);
    audit.setRequestObject(() => {
      if (kind === resource && view === undefined) registry?.strategy.applyDefaults?.(object);
      served.virtualSubresources.get(info.subresource)?.applyDefaults(object);
      return object;
    });
  }
}
