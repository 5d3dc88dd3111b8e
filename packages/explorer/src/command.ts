/** What `naru explore` imports. None of it may load the cluster. */
export { whyNotRunnable } from './steps/commands.ts';
export type { Settings } from './suite/explore-test.ts';
export { exitStatusOf, jsonReport, junitReport, type TestResult } from './suite/results.ts';
export { runSuite, type SuiteOptions } from './suite/run-suite.ts';
export { checkFault, faultTypes } from './worker/faults/fault.ts';
export { OUTSIDE_SERVICE_SYNTAX, parseOutsideService } from './outside-service.ts';
export { splitWords } from './kuttl/command-words.ts';
export { KUSTOMIZATION_FILES } from './test-files/paths.ts';
