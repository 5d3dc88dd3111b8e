/** Resolves references to Secrets and Services, which need a ReferenceGrant to cross namespaces. */
import { namespaceOf } from '@naru/api';
import { no, type Finding } from './finding.ts';
import {
  GATEWAY_GROUP,
  type BackendRef,
  type Gateway,
  type Listener,
  type ObjectReference,
  type ReferenceGrant,
} from './objects.ts';

/** The objects that Gateways and routes may refer to. */
export interface Referents {
  readonly grantsIn: (namespace: string) => readonly ReferenceGrant[];
  readonly hasCertificate: (namespace: string, secret: string) => boolean;
  readonly servicePort: (
    namespace: string,
    service: string,
    numberOrName: number | string,
  ) => { readonly name?: string; readonly appProtocol?: string } | undefined;
}

export interface Referrer {
  readonly kind: string;
  readonly namespace: string;
}

/** Returns the listener's TLS Secret as NAMESPACE/NAME, or a ResolvedRefs=False condition. */
export function findCertificate(gateway: Gateway, { tls }: Listener, referents: Referents): string | Finding {
  const invalid = (message: string): Finding => no('ResolvedRefs', 'InvalidCertificateRef', message);
  const [ref, ...more] = tls?.certificateRefs ?? [];
  if (ref === undefined) return invalid('an HTTPS listener requires tls.certificateRefs');
  if (more.length > 0) return invalid('tls.certificateRefs must have exactly one entry');
  const from = { kind: 'Gateway', namespace: namespaceOf(gateway) };
  const { group = '', kind = 'Secret', namespace = from.namespace, name } = ref;
  if (group !== '' || kind !== 'Secret') return invalid(`certificate kind ${kind} is not supported; use a core Secret`);
  const refusal = grantProblem(from, { kind, namespace, name }, referents);
  if (refusal !== undefined) return refusal;
  return referents.hasCertificate(namespace, name)
    ? `${namespace}/${name}`
    : invalid(
        `Secret ${namespace}/${name} is missing, is not of type kubernetes.io/tls, or has an invalid certificate or key`,
      );
}

/** The ResolvedRefs=False condition of an invalid backendRef; undefined if it is valid. */
export function backendProblem(from: Referrer, backend: BackendRef, referents: Referents): Finding | undefined {
  const { group = '', kind = 'Service', namespace = from.namespace, name, port } = backend;
  if (group !== '' || kind !== 'Service')
    return no('ResolvedRefs', 'InvalidKind', `backend kind ${kind} is not supported; use a core Service`);
  const refusal = grantProblem(from, { kind, namespace, name }, referents);
  if (refusal !== undefined) return refusal;
  if (typeof port !== 'number' || referents.servicePort(namespace, name, port) === undefined)
    return no('ResolvedRefs', 'BackendNotFound', `Service ${namespace}/${name} does not exist or has no port ${port}`);
  return undefined;
}

type Target = Required<Omit<ObjectReference, 'group'>>;

function grantProblem(from: Referrer, to: Target, { grantsIn }: Referents): Finding | undefined {
  if (to.namespace === from.namespace || grantsIn(to.namespace).some((each) => permits(each, from, to)))
    return undefined;
  const message = `no ReferenceGrant in namespace ${to.namespace} allows this ${from.kind} to reference ${to.kind} ${to.name}`;
  return no('ResolvedRefs', 'RefNotPermitted', message);
}

function permits({ spec }: ReferenceGrant, from: Referrer, to: Target): boolean {
  try {
    return (
      spec.from.some(
        ({ group, kind, namespace }) => group === GATEWAY_GROUP && kind === from.kind && namespace === from.namespace,
      ) && spec.to.some(({ group, kind, name = to.name }) => group === '' && kind === to.kind && name === to.name)
    );
  } catch {
    // A malformed grant permits nothing, and does not affect the others.
    return false;
  }
}
