/** The subset of the Gateway API types that this proxy reads and writes. Users install the CRDs themselves. */
import {
  addonNames,
  defineResource,
  statusSubresource,
  type ConditionLike,
  type KubeObject,
  type LabelSelector,
  type Resource,
} from '@naru/api';
import type { HeaderFilter, Redirect, UrlRewrite } from '../model/route.ts';

export const GATEWAY_GROUP = 'gateway.networking.k8s.io';

/** The `spec.controllerName` of the GatewayClasses that this controller implements. */
export const gatewayController: string = addonNames.gateway.controller;

/** A reference to an object, possibly in another namespace. */
export interface ObjectReference {
  readonly group?: string;
  readonly kind?: string;
  readonly namespace?: string;
  readonly name: string;
}

export interface GatewayClass extends KubeObject {
  spec: { controllerName: string; parametersRef?: object };
  status?: { conditions?: readonly ConditionLike[] };
}

export interface Listener {
  readonly name: string;
  readonly hostname?: string;
  readonly port: number;
  readonly protocol: string;
  readonly tls?: {
    readonly mode?: string;
    readonly certificateRefs?: readonly ObjectReference[];
    readonly frontendValidation?: object;
    readonly options?: object;
  };
  readonly allowedRoutes?: {
    readonly namespaces?: { readonly from?: string; readonly selector?: LabelSelector };
    readonly kinds?: readonly { readonly group?: string; readonly kind: string }[];
  };
}

interface ListenerStatus {
  readonly name: string;
  readonly supportedKinds: readonly { readonly group: string; readonly kind: string }[];
  readonly attachedRoutes: number;
  readonly conditions: readonly ConditionLike[];
}

export interface Gateway extends KubeObject {
  spec: {
    gatewayClassName: string;
    listeners: readonly Listener[];
    addresses?: readonly { readonly type?: string; readonly value?: string }[];
    infrastructure?: {
      readonly labels?: Readonly<Record<string, string>>;
      readonly annotations?: Readonly<Record<string, string>>;
      readonly parametersRef?: object;
    };
    tls?: { readonly backend?: object };
  };
  status?: {
    addresses?: readonly { readonly type: string; readonly value: string }[];
    conditions?: readonly ConditionLike[];
    listeners?: readonly ListenerStatus[];
  };
}

export interface ParentReference extends ObjectReference {
  readonly sectionName?: string;
  readonly port?: number;
}

interface ValueMatch {
  readonly type?: string;
  readonly name: string;
  readonly value: string;
}

export interface HTTPRouteMatch {
  readonly path?: { readonly type?: string; readonly value?: string };
  readonly headers?: readonly ValueMatch[];
  readonly queryParams?: readonly ValueMatch[];
  readonly method?: string;
}

export interface GRPCRouteMatch {
  readonly method?: { readonly type?: string; readonly service?: string; readonly method?: string };
  readonly headers?: readonly ValueMatch[];
}

export interface RouteFilter {
  readonly type: string;
  readonly requestHeaderModifier?: HeaderFilter;
  readonly responseHeaderModifier?: HeaderFilter;
  readonly requestRedirect?: Redirect;
  readonly urlRewrite?: UrlRewrite;
}

export interface BackendRef extends ObjectReference {
  readonly port?: number;
  readonly weight?: number;
  readonly filters?: readonly RouteFilter[];
}

export interface RouteRule {
  readonly matches?: readonly (HTTPRouteMatch | GRPCRouteMatch)[];
  readonly filters?: readonly RouteFilter[];
  readonly backendRefs?: readonly BackendRef[];
  readonly timeouts?: { readonly request?: string; readonly backendRequest?: string };
  readonly retry?: object;
  readonly sessionPersistence?: object;
}

interface RouteParentStatus {
  readonly parentRef: ParentReference;
  readonly controllerName: string;
  readonly conditions: readonly ConditionLike[];
}

export type RouteKind = 'HTTPRoute' | 'GRPCRoute';

/** An HTTPRoute or a GRPCRoute. They differ in their matches, and only an HTTPRoute has timeouts, rewrites and redirects. */
export interface GatewayRoute extends KubeObject {
  spec: {
    parentRefs?: readonly ParentReference[];
    hostnames?: readonly string[];
    rules?: readonly RouteRule[];
  };
  status?: { parents: readonly RouteParentStatus[] };
}

/** Allows objects in other namespaces to reference objects in the grant's namespace. */
export interface ReferenceGrant extends KubeObject {
  spec: {
    from: readonly { readonly group: string; readonly kind: string; readonly namespace: string }[];
    to: readonly { readonly group: string; readonly kind: string; readonly name?: string }[];
  };
}

interface PolicyAncestorStatus {
  readonly ancestorRef: ParentReference;
  readonly controllerName: string;
  readonly conditions: readonly ConditionLike[];
}

/** Demands verified TLS for the connections from Gateways to a Service. */
export interface BackendTLSPolicy extends KubeObject {
  spec: {
    targetRefs: readonly (ObjectReference & { readonly sectionName?: string })[];
    validation: {
      readonly hostname: string;
      readonly caCertificateRefs?: readonly ObjectReference[];
      readonly wellKnownCACertificates?: string;
      readonly subjectAltNames?: readonly {
        readonly type: string;
        readonly hostname?: string;
        readonly uri?: string;
      }[];
    };
    options?: object;
  };
  status?: { ancestors: readonly PolicyAncestorStatus[] };
}

const common = { group: GATEWAY_GROUP, subresources: [statusSubresource] };

export const gatewayClasses = defineResource<GatewayClass>({
  ...common,
  resource: 'gatewayclasses',
  kind: 'GatewayClass',
  model: 'GatewayClass',
  namespaced: false,
});
export const gateways = defineResource<Gateway>({
  ...common,
  resource: 'gateways',
  kind: 'Gateway',
  model: 'Gateway',
  namespaced: true,
});
export const httpRoutes = defineResource<GatewayRoute>({
  ...common,
  resource: 'httproutes',
  kind: 'HTTPRoute',
  model: 'HTTPRoute',
  namespaced: true,
});
export const grpcRoutes = defineResource<GatewayRoute>({
  ...common,
  resource: 'grpcroutes',
  kind: 'GRPCRoute',
  model: 'GRPCRoute',
  namespaced: true,
});
export const routeResources = { HTTPRoute: httpRoutes, GRPCRoute: grpcRoutes } as const satisfies Record<
  RouteKind,
  unknown
>;
export const backendTlsPolicies = defineResource<BackendTLSPolicy>({
  ...common,
  resource: 'backendtlspolicies',
  kind: 'BackendTLSPolicy',
  model: 'BackendTLSPolicy',
  namespaced: true,
});
/** The preferred version first. Gateway API 1.1 to 1.3 has the same fields in v1alpha3. */
export const backendTlsPolicyVersions: readonly Resource<BackendTLSPolicy>[] = [
  backendTlsPolicies,
  { ...backendTlsPolicies, version: 'v1alpha3' },
];
export const referenceGrants = defineResource<ReferenceGrant>({
  group: GATEWAY_GROUP,
  version: 'v1beta1',
  resource: 'referencegrants',
  kind: 'ReferenceGrant',
  model: 'ReferenceGrant',
  namespaced: true,
});
