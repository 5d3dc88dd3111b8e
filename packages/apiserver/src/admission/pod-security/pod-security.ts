/** PodSecurity enforces the Pod Security Standards that a namespace's labels select (k8s.io/pod-security-admission). */
import {
  equalJson,
  fieldInvalid,
  namespaces,
  newInvalid,
  pods,
  type FieldError,
  type Labels,
  type Pod,
} from '@naru/api';
import type { StoredObjects } from '../../cache/stored-objects.ts';
import type { AdmissionAttributes, AdmissionPlugin } from '../../registry/admission.ts';
import { hasPodTemplate, podTemplateOf } from '../pod-templates.ts';
import { isResource, refuse } from '../refusal.ts';
import { baselineChecks, type Check } from './baseline-checks.ts';
import type { PodSpec, Violation } from './containers.ts';
import {
  defaultPodSecurityConfig,
  levels,
  policyVersion,
  type Level,
  type Mode,
  type PodSecurityConfig,
  type Policy,
} from './pod-security-config.ts';
import { restrictedChecks, restrictedSince } from './restricted-checks.ts';

const PREFIX = 'pod-security.kubernetes.io/';

/** Maximum number of existing pods checked when a namespace's enforce level changes. */
const EXISTING_PODS_MAX = 3000;

type PolicyOf = (mode: Mode) => Policy;

export function podSecurity(config = defaultPodSecurityConfig): AdmissionPlugin {
  return {
    name: 'PodSecurity',
    handles: (operation, resource, subresource) =>
      (operation === 'CREATE' || operation === 'UPDATE') &&
      (isResource(resource, '', 'pods')
        ? subresource === '' || subresource === 'ephemeralcontainers'
        : subresource === '' && (isResource(resource, '', 'namespaces') || hasPodTemplate(resource))),
    async validate(attributes, store) {
      const { resource, namespace } = attributes;
      if (isResource(resource, '', 'namespaces')) {
        checkNamespace(attributes, store, config);
        return;
      }
      // A namespace that was just created may not be cached yet.
      const found = store.get(namespaces, '', namespace) ?? (await store.getConsistent(namespaces, '', namespace));
      const isPod = isResource(resource, '', 'pods');
      const spec = podTemplateOf(resource, attributes.object)?.spec;
      const exemption = exemptionOf(attributes, spec, config);
      if (exemption !== undefined) {
        attributes.annotate?.(`${PREFIX}exempt`, exemption);
        return;
      }
      const policyOf = policiesOf(found?.metadata.labels, config);
      if (isPod) checkPod(attributes, policyOf);
      else checkTemplate(attributes, policyOf);
    },
  };
}

/** The kind of exemption that applies to the request, or undefined if it is not exempt. */
function exemptionOf(
  { namespace, user }: AdmissionAttributes,
  spec: PodSpec | undefined,
  { exemptions }: PodSecurityConfig,
): string | undefined {
  if (exemptions.namespaces.includes(namespace)) return 'namespace';
  if (exemptions.usernames.includes(user.name)) return 'user';
  return exemptions.runtimeClasses.includes(spec?.runtimeClassName ?? '') ? 'runtimeClass' : undefined;
}

/** An invalid label, set while this plugin was disabled, enforces the strictest policy. */
function policiesOf(labels: Labels | undefined, { defaults }: PodSecurityConfig): PolicyOf {
  const labelOf = (name: string): string | undefined => labels?.[PREFIX + name];
  const own = (mode: Mode): Policy => {
    const [level = defaults[mode].level, version = defaults[mode].version] = [
      labelOf(mode),
      labelOf(`${mode}-version`),
    ];
    return {
      level: levels.find((each) => each === level) ?? (mode === 'enforce' ? 'restricted' : 'privileged'),
      version: policyVersion.test(version) ? version : 'latest',
    };
  };
  return (mode) => {
    const [policy, enforce] = [own(mode), own('enforce')];
    // Without its own label, `warn` follows a stricter `enforce` label, so that workloads warn of pods that will be rejected.
    const follows = mode === 'warn' && labelOf('warn') === undefined && labelOf('enforce') === enforce.level;
    if (!follows || levels.indexOf(enforce.level) <= levels.indexOf(policy.level)) return policy;
    return labelOf('warn-version') === undefined ? enforce : { ...policy, level: enforce.level };
  };
}

/** The pod's policy violations as one message, or undefined if there are none. */
function violations(
  { level, version }: Policy,
  spec: PodSpec,
  annotations: Readonly<Record<string, string>> = {},
): string | undefined {
  if (level === 'privileged') return undefined;
  // A version newer than any known one behaves like `latest`.
  const minor = version === 'latest' ? Infinity : Number(version.slice('v1.'.length));
  const found = checksOf(level, minor)
    .map((check) => check(spec, annotations, minor))
    .filter((each): each is Violation => each !== undefined);
  if (found.length === 0) return undefined;
  return found.map(({ reason, detail }) => (detail === '' ? reason : `${reason} (${detail})`)).join(', ');
}

function checksOf(level: Level, minor: number): readonly Check[] {
  if (level === 'baseline') return Object.values(baselineChecks);
  const restricted = Object.entries(restrictedChecks).filter(([name]) => (restrictedSince[name] ?? 0) <= minor);
  const replaced = new Set(restricted.map(([name]) => name));
  const others = Object.entries(baselineChecks).filter(([name]) => !replaced.has(name));
  return [...others, ...restricted].map(([, check]) => check);
}

function checkPod(attributes: AdmissionAttributes, policyOf: PolicyOf): void {
  const pod = attributes.object as Pod | undefined;
  const old = attributes.oldObject as Pod | undefined;
  if (pod?.spec === undefined || (old !== undefined && !isSignificant(pod, old))) return;
  const { annotations } = pod.metadata;
  const enforce = policyOf('enforce');
  attributes.annotate?.(`${PREFIX}enforce-policy`, `${enforce.level}:${enforce.version}`);
  const problem = violations(enforce, pod.spec, annotations);
  // A rejected pod is audited, but its warning would only repeat the error.
  warnAndAudit(problem === undefined ? attributes : { ...attributes, warn: () => {} }, policyOf, pod.spec, annotations);
  if (problem !== undefined)
    throw refuse(attributes, `violates PodSecurity "${enforce.level}:${enforce.version}": ${problem}`);
}

function checkTemplate(attributes: AdmissionAttributes, policyOf: PolicyOf): void {
  const template = podTemplateOf(attributes.resource, attributes.object);
  if (template?.spec !== undefined) warnAndAudit(attributes, policyOf, template.spec, template.metadata?.annotations);
}

/** Reports violations of the `warn` policy as warnings, and of the `audit` policy as audit annotations. */
function warnAndAudit(
  attributes: AdmissionAttributes,
  policyOf: PolicyOf,
  spec: PodSpec,
  annotations: Readonly<Record<string, string>> | undefined,
): void {
  for (const mode of ['audit', 'warn'] as const) {
    const policy = policyOf(mode);
    const problem = violations(policy, spec, annotations);
    if (problem === undefined) continue;
    const text = `would violate PodSecurity "${policy.level}:${policy.version}": ${problem}`;
    if (mode === 'warn') attributes.warn(text);
    else attributes.annotate?.(`${PREFIX}audit-violations`, text);
  }
}

/** Whether an update changes images or ephemeral containers. The pod's other security-relevant fields are immutable. */
function isSignificant(pod: Pod, old: Pod): boolean {
  const relevant = ({ spec }: Pod): unknown => [
    spec?.containers.map(({ image }) => image),
    spec?.initContainers?.map(({ image }) => image),
    spec?.ephemeralContainers,
  ];
  return !equalJson(relevant(pod), relevant(old));
}

function labelErrors(labels: Labels = {}): FieldError[] {
  return Object.entries(labels).flatMap(([key, value]) => {
    const mode = /^pod-security\.kubernetes\.io\/(?:enforce|audit|warn)(-version)?$/u.exec(key);
    if (mode === null) return [];
    const field = `metadata.labels[${key}]`;
    if (mode[1] === undefined)
      return levels.some((each) => each === value)
        ? []
        : [fieldInvalid(field, value, `must be one of ${levels.join(', ')}`)];
    return policyVersion.test(value) ? [] : [fieldInvalid(field, value, 'must be "latest" or "v1.x"')];
  });
}

function checkNamespace(attributes: AdmissionAttributes, store: StoredObjects, config: PodSecurityConfig): void {
  const { object, oldObject, resource } = attributes;
  const labels = object?.metadata.labels ?? {};
  const errors = labelErrors(labels);
  // Invalid labels are tolerated if the update does not change them.
  if (errors.length > 0 && !equalJson(errors, labelErrors(oldObject?.metadata.labels)))
    throw newInvalid({ group: resource.group, kind: resource.kind }, object?.metadata.name ?? '', errors);
  const now = policiesOf(labels, config)('enforce');
  if (oldObject !== undefined) {
    const before = policiesOf(oldObject.metadata.labels, config)('enforce');
    const isStricter = levels.indexOf(now.level) > levels.indexOf(before.level);
    if (now.level === 'privileged' || (!isStricter && now.version === before.version)) return;
  }
  if (config.exemptions.namespaces.includes(object?.metadata.name ?? ''))
    warnAboutExemption(attributes, labels, config);
  else if (oldObject !== undefined) warnAboutExistingPods(attributes, store, now, config);
}

/** Warns that the labels of an exempt namespace have no effect, unless they only repeat the defaults. */
function warnAboutExemption(attributes: AdmissionAttributes, labels: Labels, config: PodSecurityConfig): void {
  const policyOf = policiesOf(labels, config);
  const textOf = ({ level, version }: Policy): string => (level === 'privileged' ? '' : `${level}:${version}`);
  const modes = ['enforce', 'audit', 'warn'] as const;
  const restricting = modes.filter((mode) => policyOf(mode).level !== 'privileged');
  if (restricting.length === 0 || modes.every((mode) => textOf(policyOf(mode)) === textOf(config.defaults[mode])))
    return;
  const ignored = restricting
    .filter((mode) => (labels[PREFIX + mode] ?? labels[`${PREFIX}${mode}-version`]) !== undefined)
    .map((mode) => `${mode}=${textOf(policyOf(mode))}`);
  attributes.warn(
    `namespace "${attributes.object?.metadata.name}" is exempt from Pod Security, and the policy (${ignored.join(', ')}) will be ignored`,
  );
}

function warnAboutExistingPods(
  attributes: AdmissionAttributes,
  store: StoredObjects,
  policy: Policy,
  { exemptions }: PodSecurityConfig,
): void {
  const name = attributes.object?.metadata.name ?? '';
  const byProblem = new Map<string, string[]>();
  for (const pod of store.list(pods, name).slice(0, EXISTING_PODS_MAX)) {
    if (pod.spec === undefined || exemptions.runtimeClasses.includes(pod.spec.runtimeClassName ?? '')) continue;
    const problem = violations(policy, pod.spec, pod.metadata.annotations);
    if (problem === undefined) continue;
    // Group pods by reason only, because the details differ from pod to pod.
    const reasons = problem.replaceAll(/ \([^()]*\)/gu, '');
    byProblem.set(reasons, [...(byProblem.get(reasons) ?? []), pod.metadata.name]);
  }
  if (byProblem.size === 0) return;
  attributes.warn(
    `existing pods in namespace ${JSON.stringify(name)} violate the new PodSecurity enforce level "${policy.level}:${policy.version}"`,
  );
  for (const [reasons, [first = '', ...others]] of byProblem) {
    const more = others.length === 0 ? '' : ` (and ${others.length} other pod${others.length === 1 ? '' : 's'})`;
    attributes.warn(`${first}${more}: ${reasons}`);
  }
}
