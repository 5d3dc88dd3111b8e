/** The Kubernetes authorizer library: `authorizer.group('apps').resource('deployments').check('create').allowed()`. */
import type { Environment } from '@marcbachmann/cel-js';
import { isDns1123Label, isDns1123Subdomain } from '@naru/api';

/** The attributes of an authorization check: a non-resource path or a resource. Selectors are unparsed strings. */
export interface AccessCheck {
  readonly path?: string;
  readonly group?: string;
  readonly resource?: string;
  readonly subresource?: string;
  readonly namespace?: string;
  readonly name?: string;
  readonly fieldSelector?: string;
  readonly labelSelector?: string;
}

interface Review {
  readonly allowed: boolean;
  readonly reason: string;
  /** Set if an authorizer could not decide. */
  readonly error?: string | undefined;
}

/** Makes authorization decisions for one user. */
export interface AccessReviewer {
  review(verb: string, check: AccessCheck): Review;
  /** Returns a reviewer for the given ServiceAccount. */
  forServiceAccount(namespace: string, name: string): AccessReviewer;
}

/** The value of the `authorizer` variable. */
export class AuthorizerValue {
  readonly reviewer: AccessReviewer;
  readonly #request: AccessCheck | undefined;

  /** `request` holds the resource attributes of the request under admission. */
  constructor(reviewer: AccessReviewer, request?: AccessCheck) {
    this.reviewer = reviewer;
    this.#request = request;
  }

  /** A check preconfigured with the resource of the request under admission. */
  get requestResource(): AuthorizerValue {
    if (this.#request === undefined) throw new Error('no such key: requestResource');
    return new ResourceCheck(this, this.#request);
  }
}

class PathCheck extends AuthorizerValue {
  readonly path: string;
  constructor(from: AuthorizerValue, path: string) {
    super(from.reviewer);
    this.path = path;
  }
}

class GroupCheck extends AuthorizerValue {
  readonly group: string;
  constructor(from: AuthorizerValue, group: string) {
    super(from.reviewer);
    this.group = group;
  }
}

/** The result of `authorizer.group(…).resource(…)`. */
class ResourceCheck extends AuthorizerValue {
  readonly check: AccessCheck;
  constructor(from: AuthorizerValue, check: AccessCheck) {
    super(from.reviewer);
    this.check = check;
  }
}

class Decision {
  readonly review: Review;
  constructor(review: Review) {
    this.review = review;
  }
}

function decisionOf({ reviewer }: AuthorizerValue, verb: string, check: AccessCheck): Decision {
  return new Decision(reviewer.review(verb, check));
}

function serviceAccount({ reviewer }: AuthorizerValue, namespace: string, name: string): AuthorizerValue {
  const problems = [...isDns1123Label(namespace), ...isDns1123Subdomain(name)];
  if (problems.length > 0) throw new Error(`Invalid service account: ${problems.join('; ')}`);
  return new AuthorizerValue(reviewer.forServiceAccount(namespace, name));
}

export function registerAuthorizerFunctions(environment: Environment): void {
  const prefix = 'kubernetes.authorization';
  const refine =
    (field: keyof AccessCheck) =>
    (check: ResourceCheck, value: string): ResourceCheck =>
      new ResourceCheck(check, { ...check.check, [field]: value });
  environment
    .registerType(`${prefix}.ResourceCheck`, { ctor: ResourceCheck, fields: {} })
    .registerType(`${prefix}.Authorizer`, {
      ctor: AuthorizerValue,
      fields: { requestResource: `${prefix}.ResourceCheck` },
    })
    .registerType(`${prefix}.PathCheck`, { ctor: PathCheck, fields: {} })
    .registerType(`${prefix}.GroupCheck`, { ctor: GroupCheck, fields: {} })
    .registerType(`${prefix}.Decision`, { ctor: Decision, fields: {} })
    .registerFunction(
      `${prefix}.Authorizer.path(string): ${prefix}.PathCheck`,
      (from: AuthorizerValue, path: string) => new PathCheck(from, path),
    )
    .registerFunction(
      `${prefix}.Authorizer.group(string): ${prefix}.GroupCheck`,
      (from: AuthorizerValue, group: string) => new GroupCheck(from, group),
    )
    .registerFunction(
      `${prefix}.GroupCheck.resource(string): ${prefix}.ResourceCheck`,
      (from: GroupCheck, resource: string) => new ResourceCheck(from, { group: from.group, resource }),
    );
  environment.registerFunction(
    `${prefix}.Authorizer.serviceAccount(string, string): ${prefix}.Authorizer`,
    serviceAccount,
  );
  for (const field of ['subresource', 'namespace', 'name', 'fieldSelector', 'labelSelector'] as const)
    environment.registerFunction(`${prefix}.ResourceCheck.${field}(string): ${prefix}.ResourceCheck`, refine(field));
  environment
    .registerFunction(`${prefix}.PathCheck.check(string): ${prefix}.Decision`, (from: PathCheck, verb: string) =>
      decisionOf(from, verb, { path: from.path }),
    )
    .registerFunction(
      `${prefix}.ResourceCheck.check(string): ${prefix}.Decision`,
      (from: ResourceCheck, verb: string) => decisionOf(from, verb, from.check),
    )
    .registerFunction(`${prefix}.Decision.allowed(): bool`, ({ review }: Decision) => review.allowed)
    .registerFunction(`${prefix}.Decision.reason(): string`, ({ review }: Decision) => review.reason)
    .registerFunction(`${prefix}.Decision.errored(): bool`, ({ review }: Decision) => review.error !== undefined)
    .registerFunction(`${prefix}.Decision.error(): string`, ({ review }: Decision) => review.error ?? '');
}
