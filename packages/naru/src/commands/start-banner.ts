/** The lines that `naru up` prints when the cluster is ready, whatever its runtime. */
import { join } from 'node:path';
import { root } from '../base/installation.ts';
import { pathWord } from '../base/shell.ts';
import { files } from '../spec/data-dir-layout.ts';

interface ReadyCluster {
  readonly dataDir: string;
  readonly server: string;
  /** How long the start took. */
  readonly seconds: number | undefined;
  /** A naru command to try. */
  readonly last: string;
}

export function exampleCommands({ dataDir, server, seconds, last }: ReadyCluster): readonly string[] {
  const pem = pathWord(join(dataDir, files.adminPem));
  const kubeconfig = join(dataDir, files.adminKubeconfig);
  return [
    `ready in ${seconds?.toFixed(1)} s. In another terminal:`,
    '',
    `  curl --cacert ${pem} --cert ${pem} ${server}/api/v1/nodes`,
    process.platform === 'win32'
      ? `  $env:KUBECONFIG = '${kubeconfig.replaceAll("'", "''")}'`
      : `  export KUBECONFIG=${pathWord(kubeconfig)}`,
    `  kubectl apply -f ${pathWord(join(root, 'examples', 'hello.yaml'))}`,
    `  ${last}`,
    '',
  ];
}

export function backgroundLines(commandLine: (command: string) => string): readonly string[] {
  return [
    'The cluster is running in the background.',
    `  To watch the store: ${commandLine('watch')}`,
    `  To stop the cluster: ${commandLine('down')}`,
  ];
}
