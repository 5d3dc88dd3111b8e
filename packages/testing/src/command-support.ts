/** The parts of the library that `naru explore` uses beside its public interface. */
export { describeFailure, describeTotals, section, UNCONFIRMED_LABEL } from './explore/summary.ts';
export { arrayOf, boolean, integer, record, text, texts, type Rule } from './option-rules.ts';
export { killTree, spawnTree } from './process-tree.ts';
export { findWindowsProgram, windowsVariable } from './windows-command.ts';
export { Discovery } from './worker/discovery.ts';
export { decodeDocuments } from './worker/manifests.ts';
export { checkFault, faultTypes } from './worker/faults/fault.ts';
export { isUnreachable, WEBHOOK_DOWN } from './worker/stand-in/retry.ts';
