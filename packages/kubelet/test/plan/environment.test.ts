import type { ConfigMap, Container, PodSpec, Secret, Service, Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import { StartError } from '../../src/errors.ts';
import { expandCommand, makeEnvironment } from '../../src/plan/environment.ts';
import { newPod } from './fixtures.ts';

await t.test('the environment combines Service links, envFrom and env, and reports missing references', async (t) => {
  const service = (name: string, namespace: string, clusterIP: string): Stored<Service> => ({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace, uid: name },
    spec: { clusterIP, ports: [{ name: 'web-ui', port: 80, protocol: 'TCP' }] },
  });
  const configMap: ConfigMap = {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'cm' },
    data: { K: 'v', 'x=y': 'z' },
  };
  const secret: Secret = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 's' },
    data: { PASS: Buffer.from('pw').toString('base64') },
  };
  const make = (container: Partial<Container>, spec: Partial<PodSpec> = {}): Record<string, string> => {
    const facts = {
      pod: newPod(spec),
      podIPs: ['127.2.0.1'],
      hostIPs: ['127.0.0.1'],
      allocatable: { cpu: '2', memory: '1Gi' },
      services: [
        service('kubernetes', 'default', '10.0.0.1'),
        service('my-web', 'ns', '10.0.0.2'),
        service('none', 'ns', 'None'),
      ],
      configMap: (name: string) => (name === 'cm' ? configMap : undefined),
      secret: (name: string) => (name === 's' ? secret : undefined),
      fileValue: ({ path }: { readonly path: string }) => (path === 'env' ? 'from a file' : undefined),
    };
    return Object.fromEntries(
      makeEnvironment(facts, { name: 'main', ...container }).map(({ key, value }) => [key, value]),
    );
  };
  const links = make({});
  t.match(links, {
    KUBERNETES_SERVICE_HOST: '10.0.0.1',
    MY_WEB_SERVICE_HOST: '10.0.0.2',
    MY_WEB_SERVICE_PORT: '80',
    MY_WEB_SERVICE_PORT_WEB_UI: '80',
    MY_WEB_PORT: 'tcp://10.0.0.2:80',
    MY_WEB_PORT_80_TCP: 'tcp://10.0.0.2:80',
    MY_WEB_PORT_80_TCP_PROTO: 'tcp',
    MY_WEB_PORT_80_TCP_PORT: '80',
    MY_WEB_PORT_80_TCP_ADDR: '10.0.0.2',
  });
  t.notOk('NONE_SERVICE_HOST' in links);
  t.notOk('MY_WEB_SERVICE_HOST' in make({}, { enableServiceLinks: false }));
  t.equal(make({}, { enableServiceLinks: false })['KUBERNETES_SERVICE_HOST'], '10.0.0.1');
  const env = make({
    envFrom: [
      { prefix: 'P_', configMapRef: { name: 'cm' } },
      { secretRef: { name: 's' } },
      { secretRef: { name: 'no', optional: true } },
    ],
    env: [
      { name: 'URL', value: 'http://$(MY_WEB_SERVICE_HOST)/$(P_K)/$(NOPE)' },
      { name: 'MY_WEB_PORT', value: 'mine' },
      { name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } },
      { name: 'CPU', valueFrom: { resourceFieldRef: { resource: 'limits.cpu' } } },
      { name: 'A', valueFrom: { fileKeyRef: { volumeName: 'out', path: 'env', key: 'A' } } },
      { name: 'NO_FILE', valueFrom: { fileKeyRef: { volumeName: 'out', path: 'no', key: 'A', optional: true } } },
      { name: 'OPTIONAL', valueFrom: { configMapKeyRef: { name: 'cm', key: 'no', optional: true } } },
    ],
  });
  t.match(env, {
    P_K: 'v',
    PASS: 'pw',
    URL: 'http://10.0.0.2/v/$(NOPE)',
    MY_WEB_PORT: 'mine',
    IP: '127.2.0.1',
    CPU: '2',
    A: 'from a file',
  });
  t.notOk('NO_FILE' in env);
  t.notOk('OPTIONAL' in env || 'P_x=y' in env);
  t.same(expandCommand(['-x=$(A)'], [{ key: 'A', value: '1' }]), ['-x=1']);
  const refused = (source: NonNullable<NonNullable<Container['env']>[number]['valueFrom']>, message: string): void => {
    t.throws(
      () => make({ env: [{ name: 'X', valueFrom: source }] }),
      new StartError('CreateContainerConfigError', message),
    );
  };
  refused({ configMapKeyRef: { name: 'no', key: 'k' } }, 'configmap "no" not found');
  refused({ configMapKeyRef: { name: 'cm', key: 'k' } }, "couldn't find key k in ConfigMap ns/cm");
  refused({ secretKeyRef: { name: 'no', key: 'k' } }, 'secret "no" not found');
  refused({ secretKeyRef: { name: 's', key: 'k' } }, "couldn't find key k in Secret ns/s");
});
