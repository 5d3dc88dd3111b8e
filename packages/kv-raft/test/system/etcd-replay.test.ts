// Compares kv-raft with recorded answers of etcd 3.4. After a change to a corpus, run long/record-etcd.test.ts.
import { readFile } from 'node:fs/promises';
import t from '@naru/testkit/tap';
import { compareWithEtcd, RECORDING, type StoreAnswers } from '../server/store-answers.ts';

await compareWithEtcd(t, JSON.parse(await readFile(RECORDING, 'utf8')) as StoreAnswers);
