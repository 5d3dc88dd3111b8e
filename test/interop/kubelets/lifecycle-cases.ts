// Pods that are rejected, fail to start or lose their sandbox, for the kubelet differential test.
import type { Container } from '@naru/api';
import type { KubeletCase } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

const STAY = 'echo ready; exec sleep 1000';

const container = (script: string, more: Partial<Container> = {}): Container => ({
  name: 'c',
  image: IMAGE,
  command: ['sh', '-c', script],
  ...more,
});

export const lifecycleCases: readonly KubeletCase[] = [
  {
    name: 'a running pod',
    steps: [
      {
        pod: 'running',
        spec: { containers: [container(STAY)] },
        until: 'runs',
        details: ['qosClass', 'conditions', 'podIP'],
      },
      { events: 'running', reasons: ['Pulled', 'Created', 'Started'] },
      { exec: 'running', command: ['sh', '-c', 'hostname; exit 3'] },
    ],
    expected: /qosClass BestEffort.*Ready True.*has a pod IP.*Started container c.*exec: running.*exit code 3/su,
  },
];
