// Records the answers that system/etcd-replay.test.ts replays. Commit the recording if it changes.
import { writeFile } from 'node:fs/promises';
import t from '@naru/testkit/tap';
import { collectAnswers, compareWithEtcd, RECORDING } from '../server/store-answers.ts';

const answers = await collectAnswers('etcd');
await writeFile(RECORDING, `${JSON.stringify(answers, undefined, 2)}\n`);
await compareWithEtcd(t, answers);
