// Spark in cluster mode, on container nodes of the installed package. spark-submit and the driver both use fabric8.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, reservePortBase, runProgram } from '@naru/testkit';
import { imageArchitecture } from '../../packages/naru/src/host/images/built-in-images.ts';
import { imageArchive } from '../../packages/naru/src/host/images/oci-archive.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { env, pack } from '../e2e/tarball.ts';
import { compileJava, jars, jdk, quickStart, skip } from './clients/java.ts';

const TIMEOUT_MS = 400_000;
const IMAGE = 'naru.test/spark:1';
/** The modules that Spark's own launcher opens. */
const opens = ['java.lang', 'java.lang.invoke', 'java.net', 'java.nio', 'java.util', 'sun.nio.ch'];
const jvmOptions = [...quickStart, ...opens.map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`)];

/** Spark starts a container with the argument `driver` or `executor`, and passes the rest as arguments or variables. */
const entrypoint = `
role=$1; shift
java="/opt/jdk/bin/java ${jvmOptions.join(' ')} -Xmx400m -cp /opt/jars/*"
set -f
[ "$role" = executor ] ||
  exec $java org.apache.spark.deploy.SparkSubmit --deploy-mode client --conf "spark.driver.bindAddress=$SPARK_DRIVER_BIND_ADDRESS" "$@"
exec $java $(env | sed -n 's/^SPARK_JAVA_OPT_[0-9]*=-D/-D/p') org.apache.spark.scheduler.cluster.k8s.KubernetesExecutorBackend \\
  --driver-url "$SPARK_DRIVER_URL" --executor-id "$SPARK_EXECUTOR_ID" --cores 1 --app-id "$SPARK_APPLICATION_ID" \\
  --hostname "$SPARK_EXECUTOR_POD_IP" --resourceProfileId "$SPARK_RESOURCE_PROFILE_ID" --podName "$SPARK_EXECUTOR_POD_NAME"
`;

/** The pods take Java, its C library and Spark from the host, which saves loading 1 GB into each node. */
const hostPaths = { '/opt/jdk': jdk, '/opt/jars': jars, '/usr/lib': '/usr/lib', '/lib': '/lib', '/lib64': '/lib64' };

const { busybox } = await requireContainerd(t);

await t.test('spark-submit runs a job with two executors', { skip }, async (t) => {
  await using stack = new AsyncDisposableStack();
  const dir = await mkdtemp(join(tmpdir(), 'naru-spark-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const options = {
    cwd: dir,
    env: { ...env, KUBECONFIG: join(dir, 'data', 'admin.kubeconfig') },
    timeoutMs: TIMEOUT_MS,
  };
  const run = async (program: string, ...args: readonly string[]): Promise<string> =>
    (await runProgram(program, args, options)).stdout;
  const naru = async (...args: readonly string[]): Promise<string> =>
    await run(join(dir, 'bin', 'naru'), ...args, '--data-dir=data');
  await run('npm', 'install', '--global', '--no-audit', `--prefix=${dir}`, await pack(dir));

  await compileJava('Sum.java', join(dir, 'classes'), [join(jars, '*')]);
  await run(join(jdk, 'bin', 'jar'), '--create', '--file=sum.jar', '-C', 'classes', '.');
  const files = [
    { name: 'bin/busybox', data: await readFile(busybox), mode: 0o755 },
    ...['sh', 'env', 'sed', 'chmod', 'rm'].map((each) => ({ name: `bin/${each}`, link: 'busybox', mode: 0o777 })),
    { name: 'etc/passwd', data: Buffer.from('root:x:0:0::/:/bin/sh\n') },
    { name: 'opt/sum.jar', data: await readFile(join(dir, 'sum.jar')) },
    { name: 'tmp/.keep' },
  ];
  const config = { Env: ['PATH=/bin'], WorkingDir: '/tmp', Entrypoint: ['sh', '-c', entrypoint, 'entrypoint'] };
  await writeFile(
    join(dir, 'image.tar'),
    await imageArchive({ name: IMAGE, architecture: imageArchitecture(), config, files }),
  );

  const { portBase } = stack.use(await reservePortBase());
  stack.defer(async () => {
    await naru('reset');
  });
  await naru('up', '--detach', '--runtime=containerd', '--nodes=2', `--port-base=${portBase}`);
  await naru('load', 'image.tar');
  await run('kubectl', 'create', 'serviceaccount', 'spark');
  await run('kubectl', 'create', 'rolebinding', 'spark', '--clusterrole=edit', '--serviceaccount=default:spark');

  const settings = [
    `kubernetes.container.image=${IMAGE}`,
    'kubernetes.authenticate.driver.serviceAccountName=spark',
    'kubernetes.driver.pod.name=driver',
    'executor.instances=2',
    'scheduler.minRegisteredResourcesRatio=1',
    'scheduler.maxRegisteredResourcesWaitingTime=300s',
    'testing.reservedMemory=0',
    ...['driver', 'executor'].flatMap((role) => [
      `${role}.memory=512m`,
      `kubernetes.${role}.request.cores=100m`,
      ...Object.entries(hostPaths).flatMap(([mountPath, path], i) =>
        [`mount.path=${mountPath}`, 'mount.readOnly=true', `options.path=${path}`].map(
          (setting) => `kubernetes.${role}.volumes.hostPath.host-${i}.${setting}`,
        ),
      ),
    ]),
  ];
  const server = await run('kubectl', 'config', 'view', '--minify', '--output=jsonpath={.clusters[0].cluster.server}');
  const submit = `org.apache.spark.deploy.SparkSubmit --master k8s://${server} --deploy-mode cluster --class Sum`;
  const args = [...submit.split(' '), ...settings.flatMap((each) => ['--conf', `spark.${each}`])];
  // It returns when its watch has shown the end of the driver.
  await run(join(jdk, 'bin', 'java'), ...jvmOptions, '-cp', join(jars, '*'), ...args, 'local:///opt/sum.jar');
  const log = await run('kubectl', 'logs', 'driver');
  t.match(log, /^sums: \{even=250500, odd=250000\}$/mu);
  t.equal(log.match(/Registered executor /gu)?.length, 2);
  t.equal(await run('kubectl', 'get', 'pod', 'driver', '--output=jsonpath={.status.phase}'), 'Succeeded');
  await t.resolves(
    eventually(async () => (await run('kubectl', 'get', 'pods', '--output=name')) === 'pod/driver\n'),
    'the driver has deleted its executors',
  );
});
