/** The options of writes (metav1.CreateOptions, UpdateOptions, PatchOptions and DeleteOptions), read and checked as upstream does. */
import {
  booleanParameter,
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  fieldTooLong,
  integerParameter,
  newBadRequest,
  newInvalid,
  pushAll,
  validateSchema,
  type DeleteOptions,
  type FieldError,
  type FieldValidation,
} from '@naru/api';
import { FIELD_MANAGER_BYTES_MAX } from '@naru/api/rules';
import { dryRunErrors, validateDeleteOptions } from '../registry/deletion.ts';
import { UNSAFE_DELETE_OPTION } from '../registry/unsafe-deletion.ts';
import { parseBody } from './negotiation/object-body.ts';
import type { RequestBody } from './negotiation/request-body.ts';

export interface WriteOptions {
  readonly dryRun: boolean;
  readonly fieldValidation: FieldValidation;
  /** Empty if the request names none. */
  readonly fieldManager: string;
}

const optionKinds: Readonly<Record<string, string>> = {
  create: 'CreateOptions',
  update: 'UpdateOptions',
  patch: 'PatchOptions',
};
const fieldValidations = ['', 'Ignore', 'Strict', 'Warn'];

/** The options of a create, update or patch. Other verbs ignore these parameters. @throws StatusError Invalid. */
export function writeOptionsOf(
  query: URLSearchParams,
  { verb, applies }: { readonly verb: string; readonly applies: boolean },
): WriteOptions {
  const kind = optionKinds[verb];
  if (kind === undefined) return { dryRun: false, fieldValidation: 'Warn', fieldManager: '' };
  const dryRun = query.getAll('dryRun');
  const fieldManager = query.get('fieldManager') ?? '';
  const fieldValidation = query.get('fieldValidation') ?? '';
  const errors: FieldError[] = [];
  if (applies && fieldManager === '') errors.push(fieldRequired('fieldManager', 'is required for apply patch'));
  if (verb === 'patch' && !applies && query.has('force'))
    errors.push(fieldForbidden('force', 'may not be specified for non-apply patch'));
  pushAll(errors, [...fieldManagerErrors(fieldManager), ...dryRunErrors(dryRun)]);
  if (!fieldValidations.includes(fieldValidation))
    errors.push(fieldNotSupported('fieldValidation', fieldValidation, fieldValidations));
  if (errors.length > 0) throw newInvalid({ group: 'meta.k8s.io', kind }, '', errors);
  return { dryRun: dryRun.length > 0, fieldValidation: (fieldValidation || 'Warn') as FieldValidation, fieldManager };
}

function fieldManagerErrors(name: string): FieldError[] {
  const errors: FieldError[] = [];
  if (Buffer.byteLength(name) > FIELD_MANAGER_BYTES_MAX)
    errors.push(fieldTooLong('fieldManager', FIELD_MANAGER_BYTES_MAX));
  if (/\p{C}/u.test(name)) errors.push(fieldInvalid('fieldManager', name, 'should only contain printable characters'));
  return errors;
}

/**
 * Reads DeleteOptions from the body or, without a body, from the query. `dryRun` in the query also counts beside a body, where
 * upstream ignores it and deletes the object. @throws StatusError.
 */
export function deleteOptionsOf(query: URLSearchParams, body: RequestBody | undefined): DeleteOptions {
  const options = body === undefined || body.bytes.length === 0 ? queryDeleteOptions(query) : bodyDeleteOptions(body);
  if (query.has('dryRun')) options.dryRun = [...(options.dryRun ?? []), ...query.getAll('dryRun')];
  validateDeleteOptions(options);
  return options;
}

/** Source location of upstream's scheme for options, which its "no kind is registered" error quotes. */
const OPTIONS_SCHEME = 'k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme/register.go:27';

function bodyDeleteOptions(body: RequestBody): DeleteOptions {
  const { value } = parseBody(body, 'DeleteOptions');
  const { error } = validateSchema('V1DeleteOptions', value);
  if (error !== undefined) throw newBadRequest(error);
  const options: DeleteOptions = value;
  const { kind = '', apiVersion = '' } = options;
  if (kind !== '' && kind !== 'DeleteOptions')
    throw newBadRequest(
      kind.endsWith('Options')
        ? `converting (v1.${kind}) to (v1.DeleteOptions): unknown conversion`
        : `no kind ${JSON.stringify(kind)} is registered for version ${JSON.stringify(apiVersion)} in scheme "${OPTIONS_SCHEME}"`,
    );
  return options;
}

function queryDeleteOptions(query: URLSearchParams): DeleteOptions {
  const gracePeriodSeconds = integerParameter(query, 'gracePeriodSeconds');
  const orphanDependents = booleanParameter(query, 'orphanDependents');
  const propagationPolicy = query.get('propagationPolicy');
  const [uid, resourceVersion] = [query.get('uid') ?? '', query.get('resourceVersion') ?? ''];
  const preconditions = { ...(uid === '' ? {} : { uid }), ...(resourceVersion === '' ? {} : { resourceVersion }) };
  return {
    ...(booleanParameter(query, UNSAFE_DELETE_OPTION) === true ? { [UNSAFE_DELETE_OPTION]: true } : {}),
    ...(gracePeriodSeconds === undefined ? {} : { gracePeriodSeconds }),
    ...(orphanDependents === undefined ? {} : { orphanDependents }),
    ...(propagationPolicy === null ? {} : { propagationPolicy }),
    ...(uid === '' && resourceVersion === '' ? {} : { preconditions }),
  };
}
