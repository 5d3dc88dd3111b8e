import t from '@naru/testkit/tap';
import { testSimulatedHistories } from '../linearizability/simulated-histories.ts';

await testSimulatedHistories(t, { correctSeeds: 20, faultySeeds: 12 });
