import {
  fieldDuplicate,
  fieldInvalid,
  fieldRequired,
  pushAll,
  type FieldError,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import { dnsSubdomain, optionalOneOf, validateLabelSelector } from '@naru/api/rules';
import { clientConfigErrors } from './webhook-client-config.ts';
import { reviewVersionErrors, webhookRuleErrors } from './webhook-rules.ts';
import type { Strategy } from '../../strategy.ts';
import { validateMatchConditions, webhookVariables } from './expressions.ts';
import { withReservedNames } from './reserved-names.ts';

const WEBHOOK_TIMEOUT_SECONDS = 10;

type Webhook = Unvalidated<'V1MutatingWebhook'>;

const webhooksOf = (object: UnstructuredObject): Webhook[] => (object['webhooks'] ?? []) as Webhook[];

function webhookStrategy(isMutating: boolean): Strategy {
  return {
    allowUnconditionalUpdate: false,
    applyDefaults(object) {
      for (const webhook of webhooksOf(object)) {
        webhook.failurePolicy ??= 'Fail';
        webhook.matchPolicy ??= 'Equivalent';
        webhook.namespaceSelector ??= {};
        webhook.objectSelector ??= {};
        webhook.timeoutSeconds ??= WEBHOOK_TIMEOUT_SECONDS;
        if (isMutating) webhook.reinvocationPolicy ??= 'Never';
        if (webhook.clientConfig?.service !== undefined) webhook.clientConfig.service.port ??= 443;
        for (const rule of webhook.rules ?? []) rule.scope ??= '*';
      }
    },
    validate: (object) => {
      const names = new Set<string>();
      return webhooksOf(object).flatMap((webhook, i) => {
        const path = `webhooks[${i}]`;
        const errors = validateWebhook(path, webhook);
        const name = webhook.name ?? '';
        if (name !== '' && names.has(name)) errors.push(fieldDuplicate(`${path}.name`, name));
        names.add(name);
        return errors;
      });
    },
  };
}

function validateWebhook(path: string, webhook: Webhook): FieldError[] {
  const {
    name = '',
    sideEffects,
    timeoutSeconds = WEBHOOK_TIMEOUT_SECONDS,
    clientConfig,
    admissionReviewVersions = [],
  } = webhook;
  const errors: FieldError[] = [];
  if (name === '') errors.push(fieldRequired(`${path}.name`));
  else {
    pushAll(errors, dnsSubdomain(`${path}.name`, name));
    if (name.split('.').length < 3)
      errors.push(
        fieldInvalid(`${path}.name`, name, 'should be a domain with at least three segments separated by dots'),
      );
  }
  pushAll(errors, [
    ...reviewVersionErrors(`${path}.admissionReviewVersions`, admissionReviewVersions),
    ...(webhook.rules ?? []).flatMap((rule, i) => webhookRuleErrors(`${path}.rules[${i}]`, rule)),
  ]);
  if (sideEffects === undefined)
    errors.push(fieldRequired(`${path}.sideEffects`, 'must specify one of None, NoneOnDryRun'));
  else pushAll(errors, optionalOneOf(`${path}.sideEffects`, sideEffects, ['None', 'NoneOnDryRun']));
  pushAll(errors, [
    ...optionalOneOf(`${path}.failurePolicy`, webhook.failurePolicy, ['Fail', 'Ignore']),
    ...optionalOneOf(`${path}.matchPolicy`, webhook.matchPolicy, ['Equivalent', 'Exact']),
    ...optionalOneOf(`${path}.reinvocationPolicy`, webhook.reinvocationPolicy, ['IfNeeded', 'Never']),
  ]);
  if (timeoutSeconds < 1 || timeoutSeconds > 30)
    errors.push(
      fieldInvalid(`${path}.timeoutSeconds`, timeoutSeconds, 'the timeout value must be between 1 and 30 seconds'),
    );
  return [
    ...errors,
    ...validateLabelSelector(`${path}.namespaceSelector`, webhook.namespaceSelector),
    ...validateLabelSelector(`${path}.objectSelector`, webhook.objectSelector),
    ...clientConfigErrors(`${path}.clientConfig`, clientConfig ?? {}),
    ...validateMatchConditions(`${path}.matchConditions`, webhook.matchConditions, webhookVariables),
  ];
}

export const mutatingWebhookStrategy = withReservedNames(webhookStrategy(true));

export const validatingWebhookStrategy = withReservedNames(webhookStrategy(false));
