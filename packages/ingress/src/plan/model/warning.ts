/** A problem with an Ingress, which is reported as a Warning event. */
export interface Warning {
  readonly reason:
    | 'CanaryIgnored'
    | 'IngressClassNotFound'
    | 'InvalidAnnotation'
    | 'InvalidAuthSecret'
    | 'InvalidAuthURL'
    | 'InvalidBackendSecret'
    | 'InvalidEndpoints'
    | 'InvalidIngress'
    | 'InvalidLoadBalancer'
    | 'InvalidPath'
    | 'PathConflict'
    | 'UnsupportedAnnotation'
    | 'UnsupportedBackend'
    | 'UnsupportedProtection';
  readonly message: string;
}

const QUOTED_LENGTH_MAX = 200;

/** Quotes and shortens a user's text for a message. */
export const quote = (text: string): string =>
  JSON.stringify(text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}…` : text);
