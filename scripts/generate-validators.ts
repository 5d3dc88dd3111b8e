// Compiles the schemas of the configuration files and the dashboard's routes with ajv into standalone code, so that no process loads ajv or compiles at run time.
import { Ajv } from 'ajv';
import standalone from 'ajv/dist/standalone/index.js';
import { durationPattern } from '../packages/api/src/go-duration.ts';
import type { NamedSchema } from '../packages/component/src/configuration/json-schema.ts';
import * as admission from '../packages/apiserver/src/admission/admission-config-schema.ts';
import * as podSecurity from '../packages/apiserver/src/admission/pod-security/pod-security-config-schema.ts';
import * as audit from '../packages/apiserver/src/audit/audit-policy-schema.ts';
import * as authentication from '../packages/apiserver/src/authentication/authentication-config-schema.ts';
import * as authorization from '../packages/apiserver/src/authorization/authorization-config-schema.ts';
import * as encryption from '../packages/apiserver/src/storage/encryption/encryption-config-schema.ts';
import * as kubeconfig from '../packages/component/src/configuration/kubeconfig-schema.ts';
import * as dashboard from '../packages/dashboard/src/route-schema.ts';
import * as kubeProxy from '../packages/kube-proxy/src/config-schema.ts';
import * as kubelet from '../packages/kubelet/src/config-schema.ts';
import * as naru from '../packages/naru/src/state/options-file-schema.ts';
import * as scheduler from '../packages/scheduler/src/config/config-schema.ts';

const modules: readonly object[] = [
  admission,
  podSecurity,
  audit,
  authentication,
  authorization,
  encryption,
  kubeconfig,
  dashboard,
  kubeProxy,
  kubelet,
  naru,
  scheduler,
];

/** A CommonJS module for each named schema that the modules export, by file name. */
export function compileValidators(): Record<string, string> {
  // Errors carry their data and schema (`verbose`), from which validate.ts words them.
  const ajv = new Ajv({
    code: { source: true },
    allErrors: true,
    verbose: true,
    strictTypes: true,
    formats: { duration: durationPattern },
  });
  const schemas = modules
    .flatMap((each) => Object.values(each) as object[])
    .filter((each): each is NamedSchema => '$id' in each);
  return Object.fromEntries(
    schemas.map((schema) => {
      const code = standalone.default(ajv, ajv.compile(schema));
      if (code.includes('require('))
        throw new Error(`${schema.$id}: a keyword needs ajv at run time, which the package does not ship`);
      return [`${schema.$id}.cjs`, code];
    }),
  );
}
