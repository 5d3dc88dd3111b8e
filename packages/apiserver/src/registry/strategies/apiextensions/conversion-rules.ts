/**
 * Validates a CRD's `spec.conversion` (k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation). Errors use the field
 * paths of upstream's internal type.
 */
import {
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  type CustomResourceDefinition,
  type FieldError,
} from '@naru/api';
import { pemBlocks, validCertificatesOf } from '@naru/component';
import { clientConfigErrors } from '../admissionregistration/webhook-client-config.ts';
import { reviewVersionErrors } from '../admissionregistration/webhook-rules.ts';

type Conversion = NonNullable<CustomResourceDefinition['spec']['conversion']>;

export function conversionErrors(conversion: Conversion | undefined): FieldError[] {
  const { strategy = '', webhook } = (conversion ?? {}) as Partial<Conversion>;
  const path = 'spec.conversion';
  if (strategy === '') return [fieldRequired(`${path}.strategy`)];
  if (strategy !== 'None' && strategy !== 'Webhook')
    return [fieldNotSupported(`${path}.strategy`, strategy, ['None', 'Webhook'])];
  if (strategy === 'Webhook') {
    const { clientConfig, conversionReviewVersions = [] } = webhook ?? {};
    const versionsPath = `${path}.conversionReviewVersions`;
    return [
      ...(clientConfig === undefined
        ? [fieldRequired(`${path}.webhookClientConfig`, 'required when strategy is set to Webhook')]
        : clientConfigErrors(`${path}.webhookClientConfig`, clientConfig)),
      ...(conversionReviewVersions.length === 0
        ? [fieldRequired(versionsPath)]
        : reviewVersionErrors(versionsPath, conversionReviewVersions)),
    ];
  }
  if (webhook === undefined) return [];
  const why = 'should not be set when strategy is not set to Webhook';
  return [
    ...(webhook.clientConfig === undefined ? [] : [fieldForbidden(`${path}.webhookClientConfig`, why)]),
    ...((webhook.conversionReviewVersions ?? []).length === 0
      ? []
      : [fieldForbidden(`${path}.conversionReviewVersions`, why)]),
  ];
}

/** A conversion webhook's `caBundle`, if there is one, must hold at least one PEM certificate. */
export function caBundleErrors(conversion: Conversion | undefined): FieldError[] {
  const caBundle = conversion?.webhook?.clientConfig?.caBundle ?? '';
  const pem = Buffer.from(caBundle, 'base64').toString();
  if (caBundle === '' || validCertificatesOf(pem).length > 0) return [];
  const problem =
    pemBlocks(pem).length === 0 ? 'unable to parse bytes as PEM block' : 'no valid certificate authority data seen';
  return [
    fieldInvalid(
      'spec.conversion.webhookClientConfig.caBundle',
      caBundle,
      `unable to load root certificates: ${problem}`,
    ),
  ];
}
