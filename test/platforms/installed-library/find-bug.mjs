// Explores the operator in this directory until a trial fails, replays that trial, and prints both reports.
// The argument is JSON: the names of the scenario's steps, and further options of explore().
import { KubeConfig } from '@kubernetes/client-node';
import { startCluster } from 'naru';
import { startController } from './src/controller.ts';

const { steps, ...rest } = JSON.parse(process.argv[2]);
await using cluster = await startCluster();
await cluster.apply(['crds/*.yaml', 'rbac.yaml']);
const actions = {
  create: async () => await cluster.apply('ferry.yaml'),
  delete: async () => await cluster.delete('Ferry/one'),
};
const options = {
  identity: { serviceAccount: 'ferry-system/ferry-operator' },
  async operator({ kubeconfig }) {
    const config = new KubeConfig();
    config.loadFromString(kubeconfig);
    return await startController(config, () => {});
  },
  async scenario() {
    for (const [index, step] of steps.entries()) {
      if (index > 0) await cluster.settle();
      await actions[step]();
    }
  },
  ...rest,
};
const found = await cluster.explore(options);
const replay = found.failures[0]?.replay;
console.log(JSON.stringify({ found, replayed: replay && (await cluster.explore({ ...options, replay })) }));
