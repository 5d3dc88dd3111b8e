// With `export *`, a named import of a package without its build would fail before library.cjs can say why.
import library from './library.cjs';

export const { ClusterError, startCluster } = library;
