import { getOrInsert, namespaceOf, type GroupResource, type KubeObject, type Model, type Stored } from '@naru/api';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { ObjectChange, ObjectObserver } from '../cache/object-observer.ts';
import type { AuthorizationAttributes, Authorizer, Decision } from './authorizer.ts';
import { ruleAllows, type PolicyRule } from './rbac-rules.ts';

const group = 'rbac.authorization.k8s.io';

type Subject = Model<'RbacV1Subject'>;
type RoleRef = Model<'V1RoleRef'>;

/** A RoleBinding, or a ClusterRoleBinding if the namespace is ''. */
interface Binding {
  readonly namespace: string;
  readonly name: string;
  readonly roleRef: RoleRef;
  readonly subjects: readonly Subject[];
}

/** A binding as it applies to one of its subjects. */
interface Grant {
  readonly binding: Binding;
  readonly subject: string;
  /** The reason of a decision to allow, once one was made. */
  reason?: string;
}

/**
 * In-memory RBAC authorizer. Bindings are indexed by namespace and subject, so a request costs only the bindings that apply to it.
 */
export class RbacAuthorizer implements Authorizer, ObjectObserver {
  readonly resources: readonly GroupResource[] = ['clusterroles', 'clusterrolebindings', 'roles', 'rolebindings'].map(
    (resource) => ({ group, resource }),
  );
  /** `namespace/name` -> rules; ClusterRoles have the namespace ''. */
  readonly #roles = new Map<string, readonly PolicyRule[]>();
  readonly #bindings = new Map<string, Binding>();
  /** `namespace/subject` -> grants by the key of their binding. ClusterRoleBindings have the namespace ''. */
  readonly #bySubject = new Map<string, Map<string, Grant>>();

  observe({ type, resource, object }: ObjectChange): void {
    const key = `${namespaceOf(object)}/${object.metadata.name}`;
    if (resource.resource === 'roles' || resource.resource === 'clusterroles') {
      if (type === 'DELETED') this.#roles.delete(key);
      else this.#roles.set(key, (object as KubeObject & { rules?: PolicyRule[] | null }).rules ?? []);
      return;
    }
    this.#removeBinding(key);
    if (type !== 'DELETED') this.#addBinding(key, object as Stored & { roleRef: RoleRef; subjects?: Subject[] });
  }

  authorize(attributes: AuthorizationAttributes): { readonly decision: Decision; readonly reason: string } {
    const missing: string[] = [];
    for (const grant of this.#grantsOf(attributes.user, attributes.namespace)) {
      const { binding, subject } = grant;
      const rules = this.#rulesOf(binding);
      if (rules === undefined) {
        missing.push(
          `${binding.roleRef.kind.toLowerCase()}.${group} ${JSON.stringify(binding.roleRef.name)} not found`,
        );
      } else if (rules.some((rule) => ruleAllows(rule, attributes))) {
        return { decision: 'allow', reason: (grant.reason ??= allowedBy(binding, subject)) };
      }
    }
    return {
      decision: 'no-opinion',
      reason: missing.length === 0 ? '' : `RBAC: ${missing.length === 1 ? missing[0] : `[${missing.join(', ')}]`}`,
    };
  }

  /** All rules that apply to a user in a namespace. The namespace '' yields only cluster-wide rules. */
  rulesFor(user: UserInfo, namespace: string): PolicyRule[] {
    return [...this.#grantsOf(user, namespace)].flatMap(({ binding }) => this.#rulesOf(binding) ?? []);
  }

  /** Returns the rules of a role, or undefined if it does not exist. The namespace is ignored for ClusterRoles. */
  rulesOfRole(roleRef: RoleRef, namespace: string): readonly PolicyRule[] | undefined {
    return this.#roles.get(`${roleRef.kind === 'ClusterRole' ? '' : namespace}/${roleRef.name}`);
  }

  *#grantsOf(user: UserInfo, namespace: string): Generator<Grant> {
    const subjects = [`User ${user.name}`, ...user.groups.map((name) => `Group ${name}`)];
    const scopes = namespace === '' ? [''] : ['', namespace];
    for (const scope of scopes)
      for (const subject of subjects)
        for (const grant of this.#bySubject.get(`${scope}/${subject}`)?.values() ?? [])
          // The namespace of a request can contain a slash, and so mimic another key.
          if (grant.binding.namespace === scope) yield grant;
  }

  #rulesOf(binding: Binding): readonly PolicyRule[] | undefined {
    return this.rulesOfRole(binding.roleRef, binding.namespace);
  }

  #addBinding(key: string, object: Stored & { roleRef: RoleRef; subjects?: Subject[] }): void {
    const binding: Binding = {
      namespace: namespaceOf(object),
      name: object.metadata.name,
      roleRef: object.roleRef,
      subjects: object.subjects ?? [],
    };
    this.#bindings.set(key, binding);
    for (const each of binding.subjects) {
      const subject = subjectKey(each, binding.namespace);
      const name = `${binding.namespace}/${subject}`;
      getOrInsert(this.#bySubject, name, () => new Map<string, Grant>()).set(key, { binding, subject });
    }
  }

  #removeBinding(key: string): void {
    const binding = this.#bindings.get(key);
    if (binding === undefined) return;
    this.#bindings.delete(key);
    for (const subject of binding.subjects) {
      const name = `${binding.namespace}/${subjectKey(subject, binding.namespace)}`;
      const known = this.#bySubject.get(name);
      known?.delete(key);
      if (known?.size === 0) this.#bySubject.delete(name);
    }
  }
}

function subjectKey(subject: Subject, bindingNamespace: string): string {
  if (subject.kind !== 'ServiceAccount') return `${subject.kind} ${subject.name}`;
  return `User system:serviceaccount:${subject.namespace ?? bindingNamespace}:${subject.name}`;
}

function allowedBy(binding: Binding, subject: string): string {
  const by =
    binding.namespace === ''
      ? `ClusterRoleBinding ${JSON.stringify(binding.name)}`
      : `RoleBinding ${JSON.stringify(`${binding.name}/${binding.namespace}`)}`;
  const space = subject.indexOf(' ');
  const account = /^User system:serviceaccount:([^:]+):([^:]+)$/u.exec(subject);
  const to =
    account === null
      ? `${subject.slice(0, space)} ${JSON.stringify(subject.slice(space + 1))}`
      : `ServiceAccount ${JSON.stringify(`${account[2]}/${account[1]}`)}`;
  return `RBAC: allowed by ${by} of ${binding.roleRef.kind} ${JSON.stringify(binding.roleRef.name)} to ${to}`;
}
