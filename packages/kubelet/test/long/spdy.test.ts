// The default suite's properties, with more runs.
process.env['RUNS'] ??= '100';
await import('../spdy.test.ts');
