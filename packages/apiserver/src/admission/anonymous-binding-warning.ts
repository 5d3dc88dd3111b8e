import type { Model } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

const GROUP = 'rbac.authorization.k8s.io';
const anonymousSubjects = new Set(['Group/system:unauthenticated', 'User/system:anonymous']);

function anonymousSubjectsOf(binding: unknown): string[] {
  const { subjects = [] } = (binding ?? {}) as Partial<Model<'V1RoleBinding'>>;
  return subjects.filter(({ kind, name }) => anonymousSubjects.has(`${kind}/${name}`)).map(({ name }) => name);
}

/** Not an upstream plugin. Kubernetes authorizes anonymous requests by default, and manifests such as Vault's rely on that. */
export const anonymousBindingWarning: AdmissionPlugin = {
  name: 'AnonymousBindingWarning',
  handles: (operation, resource) =>
    (operation === 'CREATE' || operation === 'UPDATE') &&
    (isResource(resource, GROUP, 'rolebindings') || isResource(resource, GROUP, 'clusterrolebindings')),
  validate({ object, oldObject, warn }) {
    const before = anonymousSubjectsOf(oldObject);
    for (const name of anonymousSubjectsOf(object).filter((each) => !before.includes(each)))
      warn(
        `the binding to ${name} applies only to health checks, /version and cluster-info, because other requests without credentials get 401; to authorize them as Kubernetes does, run \`naru up --extra-config apiserver.anonymous-auth=true\``,
      );
  },
};
