// Records the answers that server/differential.test.ts replays. Commit the recording if it changes.
import { writeFile } from 'node:fs/promises';
import t from '@naru/testkit/tap';
import { startRealEtcd } from '@naru/testkit';
import { collectAnswers, compareWithEtcd, RECORDING } from '../server/store-answers.ts';

const answers = await collectAnswers(async () => {
  const etcd = await startRealEtcd({ args: ['--bcrypt-cost=4'] });
  return { ...etcd, url: etcd.clientUrl };
});
await writeFile(RECORDING, `${JSON.stringify(answers, undefined, 2)}\n`);
await compareWithEtcd(t, answers);
