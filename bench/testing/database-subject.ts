import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from '@naru/naru';
import { freePort } from '@naru/testkit';
import { databaseDefinition } from './database-definition.ts';
import type { Subject } from './subject.ts';

const WEBHOOK_RETRY_MS = 20;
const WEBHOOK_ATTEMPTS_MAX = 500;

/** Retries while the webhook is unreachable, because a fault can stop the operator at any time. */
async function applyDatabase(cluster: Cluster, spec: object): Promise<unknown> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await cluster.apply({ apiVersion: 'example.com/v1', kind: 'Database', metadata: { name: 'one' }, spec });
    } catch (error) {
      if (attempt === WEBHOOK_ATTEMPTS_MAX || !String(error).includes('failed calling webhook')) throw error;
      await delay(WEBHOOK_RETRY_MS);
    }
  }
}

const webhookConfiguration = (clientConfig: object): object => ({
  apiVersion: 'admissionregistration.k8s.io/v1',
  kind: 'MutatingWebhookConfiguration',
  metadata: { name: 'databases' },
  webhooks: [
    {
      name: 'databases.example.com',
      clientConfig,
      rules: [
        { apiGroups: ['example.com'], apiVersions: ['v1'], resources: ['databases'], operations: ['CREATE', 'UPDATE'] },
      ],
      admissionReviewVersions: ['v1'],
      sideEffects: 'None',
    },
  ],
});

/** @param program the executable of database-operator/main.go */
export function databaseSubject(program: string, bug = ''): Subject {
  return {
    identity: { serviceAccount: 'default/database-operator' },
    async setUp(cluster) {
      const address = `127.0.0.1:${await freePort()}`;
      const { cert, key, caBundle } = await cluster.webhookCertificate();
      await cluster.apply([
        await databaseDefinition(cluster),
        join(import.meta.dirname, 'database-operator', 'rbac.yaml'),
        webhookConfiguration({ url: `https://${address}/mutate`, caBundle }),
      ]);
      return {
        operator: {
          command: [program, `--webhook-address=${address}`, `--bug=${bug}`],
          env: { TLS_CERT: cert, TLS_KEY: key },
        },
        async scenario() {
          await applyDatabase(cluster, { exposed: true });
          await cluster.settle();
          await applyDatabase(cluster, { exposed: false });
          await cluster.settle();
          await applyDatabase(cluster, { exposed: true, replicas: 2 });
          await cluster.settle();
          await cluster.delete('Database/one');
        },
      };
    },
  };
}
