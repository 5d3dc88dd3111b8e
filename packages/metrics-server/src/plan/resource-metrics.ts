/** Parses the kubelet's /metrics/resource response. */

export interface Sample {
  /** Time of the CPU sample, in milliseconds since the epoch. */
  readonly timestamp: number;
  readonly cpuSeconds: number;
  readonly memoryBytes: number;
  /** Start time in milliseconds since the epoch; undefined if the kubelet does not report it. */
  readonly startedAt?: number | undefined;
}

interface ContainerSample extends Sample {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
}

export interface NodeSamples {
  readonly node: Sample | undefined;
  readonly containers: readonly ContainerSample[];
}

const line =
  /^(node|container)_(cpu_usage_seconds_total|memory_working_set_bytes|start_time_seconds)(\{.*\})? (\S+)(?: (\d+))?$/u;
const label = /\W*(\w+)="((?:[^"\\]|\\.)*)"/guy;

type Partial = { -readonly [K in keyof ContainerSample]?: ContainerSample[K] };

/** Extracts CPU and memory samples from Prometheus text format. Samples without a timestamp get `nowMs`. */
export function parseResourceMetrics(text: string, nowMs: number): NodeSamples {
  const node: Partial = {};
  const containers = new Map<string, Partial>();
  for (const each of text.split('\n')) {
    const [, of, metric, labels = '', value, timestamp] = line.exec(each) ?? [];
    if (metric === undefined) continue;
    let sample = node;
    if (of === 'container') {
      sample = containers.get(labels) ?? {};
      containers.set(labels, sample);
    }
    const amount = Number(value);
    if (metric === 'start_time_seconds') sample.startedAt = amount * 1000;
    else if (metric === 'memory_working_set_bytes') sample.memoryBytes = amount;
    else {
      sample.cpuSeconds = amount;
      sample.timestamp = timestamp === undefined ? nowMs : Number(timestamp);
    }
  }
  return {
    node: isComplete(node) ? node : undefined,
    containers: [...containers].flatMap(([labels, sample]) => {
      const found = Object.fromEntries([...labels.matchAll(label)].map(([, name = '', text = '']) => [name, text]));
      const { namespace = '', pod = '', container = '' } = found;
      return isComplete(sample) ? [{ ...sample, namespace, pod, container }] : [];
    }),
  };
}

function isComplete(sample: Partial): sample is Partial & Sample {
  const { timestamp, cpuSeconds, memoryBytes } = sample;
  return [timestamp, cpuSeconds, memoryBytes].every((each) => each !== undefined && Number.isFinite(each));
}
