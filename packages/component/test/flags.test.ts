import t, { containing } from '@naru/testkit/tap';
import {
  backoffMs,
  formatHostPort,
  helpText,
  parseDuration,
  parseFlags,
  parseHostPort,
  UsageError,
  type FlagTable,
} from '@naru/component';

const table = {
  name: { type: 'string', default: 'default', description: 'A name.' },
  mode: { type: 'string', values: ['a', 'b'], description: 'A choice.' },
  count: { type: 'integer', default: 3, min: 1, max: 9, description: 'A number.' },
  verbose: { type: 'boolean', default: false, description: 'A switch.' },
  wait: { type: 'duration', default: 100, description: 'A time.' },
  urls: { type: 'list', default: [], description: 'Several.' },
} as const satisfies FlagTable;

await t.test('flags accept = or a space and one or two dashes, and list flags accumulate', async (t) => {
  const argv = ['--name=x=y', '-count', '5', '--verbose', '--urls=a,b', '--urls', 'c', '--wait=1m30s', '--mode=b'];
  t.same(parseFlags(table, argv), {
    name: 'x=y',
    mode: 'b',
    count: 5,
    verbose: true,
    wait: 90_000,
    urls: ['a', 'b', 'c'],
  });
  t.same(parseFlags(table, []), { name: 'default', mode: undefined, count: 3, verbose: false, wait: 100, urls: [] });
  t.equal(parseFlags(table, ['--verbose', '--verbose=false']).verbose, false, 'the last one wins');
  t.equal(parseFlags(table, ['--wait=250']).wait, 250, 'a bare number is milliseconds');
});

await t.test("flags take the spellings of pflag and of Go's flag package", async (t) => {
  const more = {
    ...table,
    'cert-dir': table.name,
    v: table.count,
    size: { type: 'integer', description: '' },
  } as const;
  const cases: readonly (readonly [readonly string[], object])[] = [
    [['--cert_dir', 'a_b'], { 'cert-dir': 'a_b' }],
    [['--cert-dir=a', '--cert_dir=b'], { 'cert-dir': 'b' }],
    [['-v2'], { v: 2 }],
    [['--name', '--', '--verbose', '--'], { name: '--', verbose: true }],
    [['--size=1_000'], { size: 1000 }],
    [['--size=0xf_f'], { size: 255 }],
    [['--urls="a,""b",c,"",d"e', '--urls="f'], { urls: ['a,"b', 'c', 'd"e', '"f'] }],
    ...['t', 'T', 'True', 'TRUE'].map((each) => [[`--verbose=${each}`], { verbose: true }] as const),
    ...['f', 'F', 'False', 'FALSE'].map((each) => [['--verbose', `--verbose=${each}`], { verbose: false }] as const),
  ];
  for (const [argv, values] of cases)
    t.strictSame(parseFlags(more, argv), { ...parseFlags(more, []), ...values }, argv.join(' '));
  t.throws(() => parseFlags(table, ['--auto_tls'], { unsupported: ['auto-tls'] }), /flag --auto_tls is not supported/u);
});

await t.test('a bad flag is a usage error that names it', async (t) => {
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [['--nope'], /unknown flag: --nope/u],
    [['--toString=1'], /unknown flag: --toString/u],
    [['word'], /unexpected argument: word/u],
    [['--no_pe', 'word'], /unknown flag: --no_pe/u],
    [['--', '--verbose'], /unexpected argument: --verbose/u],
    [['--count=1_'], /"--count" flag: must be an integer/u],
    [['--name'], /flag needs an argument: --name/u],
    [['--count=x'], /invalid argument "x" for "--count" flag: must be an integer/u],
    [['--count='], /"--count" flag: must be an integer/u],
    [['--count=0'], /"--count" flag: must be at least 1/u],
    [['--count=10'], /"--count" flag: must be at most 9/u],
    [['--verbose=maybe'], /"--verbose" flag: must be true or false/u],
    [['--wait=soon'], /"--wait" flag: must be a duration/u],
    [['--mode=c'], /"--mode" flag: must be one of a, b/u],
  ];
  for (const [argv, message] of cases) {
    t.throws(() => parseFlags(table, argv), { message, name: 'UsageError' }, argv.join(' '));
  }
  const required = { kubeconfig: { type: 'string', required: true, description: '' } } as const satisfies FlagTable;
  t.throws(() => parseFlags(required, []), new UsageError('required flag: --kubeconfig'));
});

await t.test("durations use Go's syntax", async (t) => {
  const cases: Readonly<Record<string, number | undefined>> = {
    '0': 0,
    '300ms': 300,
    '1.5s': 1_500,
    '1h2m3s': 3_723_000,
    '-5s': -5_000,
    '10us': 0.01,
    '5': undefined,
    '5x': undefined,
    '': undefined,
    s: undefined,
  };
  for (const [text, expected] of Object.entries(cases)) t.equal(parseDuration(text), expected, text);
});

await t.test('help lists every flag with its default', async (t) => {
  const help = helpText('thing', 'A thing.', table);
  for (const name of Object.keys(table)) t.match(help, containing(`--${name} `));
  t.match(help, containing('A number. (default 3)'));
  t.match(help, containing('Usage: thing [flags]'));
  for (const [ms, shown] of [
    [0, '0s'],
    [1500, '1500ms'],
    [90_000, '90s'],
    [120_000, '2m'],
    [86_400_000, '24h'],
  ] as const)
    t.match(helpText('thing', '', { wait: { ...table.wait, default: ms } }), containing(`A time. (default ${shown})`));
  t.equal(helpText('thing', 'A thing.', {}), 'A thing.\n\nUsage: thing [flags]\n');
});

await t.test('backoff grows by its factor up to its limit, and jitter only adds', async (t) => {
  const options = { baseMs: 100, maxMs: 1_000 };
  t.same(
    [0, 1, 2, 3, 4, 50].map((failures) => backoffMs(failures, options)),
    [100, 200, 400, 800, 1_000, 1_000],
  );
  t.equal(backoffMs(1, { ...options, jitter: 0.5, random: () => 1 }), 300);
});

await t.test('HOST:PORT is parsed and formatted', (t) => {
  for (const text of ['127.0.0.1:80', 'localhost:0', '[::1]:65535'])
    t.equal(formatHostPort(parseHostPort('a', text)), text);
  t.same(parseHostPort('a', ':80'), { host: '0.0.0.0', port: 80 });
  for (const text of ['', '80', '::1:80', '127.0.0.1', '127.0.0.1:65536', '127.0.0.1:x'])
    t.throws(() => parseHostPort('a', text), { message: /"--a" flag: must be HOST:PORT/u });
  for (const host of ['127.0.0.1', '::1', 'fd00::7'])
    t.same(parseHostPort('a', host, { defaultPort: 53 }), { host, port: 53 });
  t.same(parseHostPort('a', '[::1]:5353', { defaultPort: 53 }), { host: '::1', port: 5353 });
  t.end();
});
