/** The calls from the caller's thread to the worker, and the validation of their arguments. */
export { OptionError } from './cluster-error.ts';
export { KubeconfigFile } from './kubeconfig-file.ts';
export {
  plainError,
  type Callback,
  type Failure,
  type FromWorker,
  type Invoke,
  type Reply,
  type ToWorker,
} from './messages.ts';
export {
  arrayOf,
  boolean,
  callable,
  checkedLater,
  checkOptions,
  checkValue,
  integer,
  oneOf,
  record,
  text,
  texts,
  textsByName,
  type Rule,
} from './option-rules.ts';
export { WorkerConnection, type Connection } from './worker-connection.ts';
