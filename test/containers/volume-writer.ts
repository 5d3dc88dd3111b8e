/** A pod that shows whether hostPath volumes and a provisioned volume keep their data. */
import { quote } from '../e2e/shell-session.ts';

interface VolumeWriter {
  /** Runs a shell command whose kubectl reaches the cluster. */
  readonly type: (command: string) => Promise<string>;
  readonly image: string;
  readonly shell: string;
  readonly hostPaths: readonly string[];
}

/** Appends `word` to a file in each hostPath of node-1, and then in a claim. @returns the words in each of those files */
export async function appendToVolumes(
  { type, image, shell, hostPaths }: VolumeWriter,
  word: string,
): Promise<readonly string[]> {
  const volumes = [
    ...hostPaths.map((path) => ({ hostPath: { path, type: 'DirectoryOrCreate' } })),
    { persistentVolumeClaim: { claimName: 'writer' } },
  ].map((source, i) => ({ name: `v${i}`, ...source }));
  const script = `for dir in "$NARU_ROOT"/volumes/*; do printf '${word} ' >> $dir/words; read -r all < $dir/words; echo $all; done`;
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/volumes/${name}` }));
  const items = [
    {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: 'writer' },
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
    },
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'writer' },
      spec: {
        restartPolicy: 'Never',
        nodeSelector: { 'kubernetes.io/hostname': 'node-1' },
        containers: [{ name: 'main', image, command: [shell, '-c', script], volumeMounts }],
        volumes,
      },
    },
  ];
  await type(`printf %s ${quote(JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))} | kubectl apply -f -`);
  await type("kubectl wait --for=jsonpath='{.status.phase}'=Succeeded --timeout=5m pod/writer");
  const log = await type('kubectl logs writer');
  await type('kubectl delete pod writer');
  return log.trim().split('\n');
}
