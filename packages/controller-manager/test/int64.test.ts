import {
  apiVersionOf,
  controllerRevisions,
  daemonSets,
  deployments,
  parseJson,
  replicaSets,
  statefulSets,
  type KubeObject,
  type Resource,
} from '@naru/api';
import t from '@naru/testkit/tap';
import { settle } from '@naru/testkit';
import { DaemonSetController } from '../src/daemonset/daemon-set-controller.ts';
import { DeploymentController } from '../src/deployment/deployment-controller.ts';
import { StatefulSetController } from '../src/statefulset/stateful-set-controller.ts';
import { Running } from './running.ts';

const namespace = 'default';
const labels = { app: 'a' };
const workloads = [
  [deployments, replicaSets, DeploymentController],
  [statefulSets, controllerRevisions, StatefulSetController],
  [daemonSets, controllerRevisions, DaemonSetController],
] as const;

for (const [workload, revision, Controller] of workloads)
  await t.test(
    `a ${workload.kind} copies an int64 exactly, and a change in its last digit is a new revision`,
    async (t) => {
      await using running = await Running.start((context) => [new Controller(context)]);
      const { client } = running;
      const templateOf = (seconds: string): object => ({
        metadata: { labels },
        spec: { containers: [{ name: 'c', image: 'i' }], terminationGracePeriodSeconds: parseJson(seconds) },
      });
      const periodsIn = async (resource: Resource): Promise<string[]> => {
        const text = JSON.stringify(await client.list(resource, { namespace }));
        return (text.match(/(?<="terminationGracePeriodSeconds":)\d+/gu) ?? []).toSorted();
      };
      const [first, second] = ['9223372036854775806', '9223372036854775807'];
      const object = {
        apiVersion: apiVersionOf(workload),
        kind: workload.kind,
        metadata: { name: 'a', namespace },
        spec: { replicas: 0, selector: { matchLabels: labels }, template: templateOf(first) },
      };
      await client.create<KubeObject>(workload, object);
      await settle();
      t.equal((await periodsIn(revision)).length, 1);
      await client.patch<KubeObject>(workload, 'a', 'merge', { spec: { template: templateOf(second) } }, { namespace });
      await settle();
      t.strictSame(await periodsIn(revision), [first, second]);
      t.strictSame(await periodsIn(workload), [second]);
    },
  );
