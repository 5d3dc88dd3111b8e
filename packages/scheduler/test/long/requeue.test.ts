// The default suite's histories, with more seeds.
process.env['NARU_TEST_SEEDS'] ??= '16';
await import('../requeue.test.ts');
